"""Generate HTML pages, plots and machine-readable files from a finished run directory."""

from harness._compat import install

install(__name__)

"""Generate HTML pages, plots and machine-readable files from a finished run directory."""

from harness.moved import keep_old_paths

keep_old_paths()

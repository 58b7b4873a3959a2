"""The files of a run: recorded rows, results, figures, and the store of run directories."""

from harness.moved import names_of

__getattr__ = names_of("harness.record.rows")

"""The files of a run: recorded rows, results, figures, and the store of run directories."""

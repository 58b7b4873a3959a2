"""The clients of a run: they generate the load, and record each operation."""

"""The machine that the harness runs on: its files, processes and system calls."""

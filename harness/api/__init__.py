"""The public functions. Import them from ``harness``; the command line and the pytest plugin are layers over them."""

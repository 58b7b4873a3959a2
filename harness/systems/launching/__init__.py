"""What each node runs, on which machine, and when it is started again. The backends carry that out."""

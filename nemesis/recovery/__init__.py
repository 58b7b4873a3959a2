"""Whether the system works again after faults: which nodes must serve, and by when."""

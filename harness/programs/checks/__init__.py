"""Black-box checkers: they see the client history, the faults and the logs, and need no knowledge of the protocol."""

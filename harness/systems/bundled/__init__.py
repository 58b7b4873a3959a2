"""The systems that ``--system NAME`` selects, and the clients that they share. Each is an ordinary system file."""

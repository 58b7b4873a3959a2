"""A node and a client over TCP, with or without TLS."""

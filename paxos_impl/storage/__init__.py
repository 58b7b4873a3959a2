"""Stable storage: the write-ahead log, and the send barrier that holds a message until its records are durable."""

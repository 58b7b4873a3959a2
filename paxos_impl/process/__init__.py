"""Runs one agent in a process: its event loop, its files and its queues."""

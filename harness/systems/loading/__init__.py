"""Finds a system by its name or its file, reads its members, and stores it in a plan."""

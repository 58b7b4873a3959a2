"""Tests any Linux program: its two backends, its clients and its checks."""

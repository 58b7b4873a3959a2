"""Scores `torture bisect` on generated histories of a tiny store."""

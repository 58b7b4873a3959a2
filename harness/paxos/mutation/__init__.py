"""Planted bugs: which are found, how soon, and by what."""

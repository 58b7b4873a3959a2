"""Faults and steps in plain words, as they were planned and as they happened."""

"""Finds the mistakes in a system's class and settings, and words the refusal, the warning or the hint."""

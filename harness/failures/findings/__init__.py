"""Findings: failures grouped by symptom and cause, and the file of those that are already known."""

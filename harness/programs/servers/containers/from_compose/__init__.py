"""Translates a Compose project into a system file. ``system_file.py`` puts the parts together."""

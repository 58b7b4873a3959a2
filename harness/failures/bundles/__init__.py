"""Writes bundles: one file with all that another person needs to replay a run. ``runs/bundle_file.py`` reads them."""

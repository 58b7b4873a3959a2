"""Generate the reference pages and tables in docs/. ``python -m harness.documents`` updates all of them."""

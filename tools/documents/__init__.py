"""Generate the reference pages and tables in docs/. ``python -m tools.documents`` updates all of them."""

"""Generate the reference pages and tables in docs/. ``python -m harness.devtools.documents`` updates all of them."""

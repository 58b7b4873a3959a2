"""What happens to a failure: it is reproduced and shrunk, explained, and bundled."""

"""What happens to a failure: it is grouped into a finding, reproduced and shrunk, explained, and bundled."""

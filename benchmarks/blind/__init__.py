"""Real bugs that were chosen before the search was run on them."""

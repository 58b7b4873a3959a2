"""Search for plans that break a rule: campaigns of many runs, and shrinking what they find."""

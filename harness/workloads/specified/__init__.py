"""What a user declares in a specification, and how a record holds its calls."""

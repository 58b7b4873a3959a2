"""What a campaign remembers of its search, and stores with its results."""

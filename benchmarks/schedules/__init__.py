"""A model of clusters, on which a design of the search can be tried in seconds instead of hours."""

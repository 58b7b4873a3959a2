"""The gate for a user's system: its costs, its recovery from faults, and a search that prefers the change."""

"""The regression gate: measures two versions, and decides whether the newer one is worse."""

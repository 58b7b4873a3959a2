"""Oracles: checks that see every step of a simulated run as it happens. ``all_oracles`` combines them."""

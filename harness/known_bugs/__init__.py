"""Known bugs and weak promises of real systems, found again from outside. A new one is some lines of ``rows.toml``."""

"""The variables of a system file, which follow the rules of Compose."""

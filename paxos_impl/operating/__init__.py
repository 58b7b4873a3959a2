"""What a node offers an operator: its status, and the contents of a backup. ``process/admin`` asks for them."""

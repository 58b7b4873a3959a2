"""When the roles send their messages, and how long they wait."""

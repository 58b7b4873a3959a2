"""Optional features for servers with clients: storms, crash images, specifications, containers and applications."""

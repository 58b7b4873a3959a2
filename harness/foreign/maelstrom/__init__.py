"""The Maelstrom protocol: messages, services and settings. ``harness/foreign/maelstrom/backend`` runs the processes."""

"""The Maelstrom protocol: messages, services and settings. ``harness/backends/maelstrom`` runs the processes."""

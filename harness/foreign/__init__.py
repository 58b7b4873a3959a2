"""Optional features for the files and programs of other tools: their histories, and Maelstrom's nodes."""

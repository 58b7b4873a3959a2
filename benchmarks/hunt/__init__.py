"""The system files and plans of docs/hunt.md."""

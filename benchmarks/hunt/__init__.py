"""The system files and findings of docs/hunt.md."""

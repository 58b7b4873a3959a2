"""The system files and findings of benchmarks/hunt/README.md."""

"""How every layer writes lists and times, and reads terminal codes. This package depends on nothing else."""

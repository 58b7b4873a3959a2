"""What a system claims to survive. Generated faults stay within these limits."""

"""What the clients do: the bundled workloads, and the base class of your own."""

"""The avoidable outage of the built-in Paxos in the plans of `make torture`, simulated: `python -m benchmarks.outages`."""

"""Whether the service of the built-in Paxos returns to its earlier level after a short fault.

About 2 % of the plans of `torture simulate` test this.
`python -m benchmarks.recovery` is stricter: every window must reach 95 % of the throughput, and stay within
1.5 times the earlier p90 (with `--tcp`, plus a heartbeat interval).
"""

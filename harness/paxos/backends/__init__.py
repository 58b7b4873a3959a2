"""The backends of the built-in Paxos: real processes, the simulator, and processes in lockstep with the simulator."""

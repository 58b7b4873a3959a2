"""The parts of the reports that need the steps of the built-in Paxos."""

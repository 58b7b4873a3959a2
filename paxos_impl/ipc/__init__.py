"""Queues between processes, and the frames that they carry. They know nothing of Paxos; the harness uses them too."""

"""Checks that faults in real time have their effect. They inject nothing, and take no injector's word for it.

A busy machine may delay an effect, but must never make an observer report a contradiction.

* `kill`, `pause`, `stutter`, `hog`: The kernel shows the process dead, stopped, or sharing its processor with a busy
  loop. A `stutter` begins with its first stop.
* link faults: Messages are lost, copied or held back, and none leaves the proxy early.
* disk and clock faults of the built-in Paxos: The files change, a call fails or waits, or the node's clock differs as
  planned.
"""

"""The names of the costs that several scenarios measure, or that a ``Service`` provides."""

LOST = "operations lost"
MEAN = "mean latency"
LAG = "lag of the learners"
AT_ENTRY = "latency at the entry node"
SLOWEST = "lag of the slowest learner"

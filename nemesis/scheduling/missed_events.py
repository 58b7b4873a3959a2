"""The evidence that a fault has ended although its ``until`` event has not come."""

MISSED_UNTIL = "missed_until"
"""The key in the evidence of the fault's end. Its value is one of the three reasons below."""
LIMIT_REACHED = "its limit was reached"
LOAD_ENDED = "the load ended"
OTHERS_WENT_ON = "the others went on to newer instances"

"""The same program, checked only by what its learners print."""

import system


class LearnersOnly(system.OnQueues):
    promised = ""
    accepted = ""
    acceptors = 0

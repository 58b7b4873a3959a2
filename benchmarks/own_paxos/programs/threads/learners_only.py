"""The same program, checked only by what its learners print."""

import system


class LearnersOnly(system.OnThreads):
    promised = ""
    accepted = ""

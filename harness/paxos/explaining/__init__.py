"""`torture explain` for the built-in Paxos.

The run's trace shows the protocol steps. An exact replay in the simulator adds what no run records: the source line of
each step, the messages and log records, and the agents' memory. Ordinary runs pay nothing for this.

    explain.py         the steps from a run to its explanation
    account.py         a part of an explanation: sentences and events
    replayed.py        picks the violation and the moment that a replay looks at
    broken_step.py     the step that broke a rule, and what led to it
    stall.py           a lack of progress: where the request stopped, and why nothing resumes it
    waits.py           what an agent waits for, read from its memory
    recorded_steps.py  what the trace alone shows of a broken rule
    recorded_stall.py  what the trace alone shows of a lack of progress
    recorded_calls.py  what the history shows of a client's own mistake
    recorded_crash.py  the traceback in the log of a real process

These observe and describe a replay:

    replay.py          runs the simulator with probes on the agents
    journal.py         what the probes have seen
    branches.py        the conditions that a handler evaluated, with their values
    source.py          stacks, and the text of source lines
    phrases.py         messages, records and conditions as text
"""

from harness.paxos.explaining.explain import explain_paxos

__all__ = ["explain_paxos"]

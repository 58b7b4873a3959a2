"""Where an agent on a real process crashed, from the traceback in its log."""

from harness.failures.findings.python_tracebacks import last_raised
from harness.paxos.explaining.account import Account
from harness.paxos.explaining.source import frame_in, place
from harness.record.explanation import Event
from harness.record.results import Violation
from reports.model import RunModel, run_time


def recorded_crash(model: RunModel, violation: Violation) -> Account:
    """Empty unless the agent has logged a traceback."""
    if not violation.rule.startswith("crash/") or not violation.agents:
        return Account()
    agent = violation.agents[0]
    time_ns = run_time(model, violation.time_ns)
    incarnations = (step.incarnation for step in model.protocol.between(time_ns, time_ns) if step.agent == agent)
    try:
        log = (model.directory / "logs" / f"{agent}.{next(incarnations, 1)}.log").read_text(errors="replace")
    except OSError:
        return Account()
    raised = last_raised(log.splitlines())
    if raised is None:
        return Account()
    frames = [frame_in(frame.file, frame.line, frame.function) for frame in raised.frames]
    stack = tuple(frame for frame in reversed(frames) if frame is not None)
    if not stack:
        return Account()
    event = Event(time_ns, agent, "raised the exception", stack=stack, is_key=True)
    return Account([f"The exception was raised at {place(stack[0])}"], [event])

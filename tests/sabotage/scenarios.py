"""The shortest run that brings out each harm at each moment.

Errors, exits and false acknowledgements strike once, so the program has to know the moment. Its wall clock tells it:

* The clock jumps ahead when the faults begin, and back when the recovery does.
* The trial is the only run that has values in its first seconds, if the other run begins with a pause of all nodes.

The other harms are always in the program, and only a fault brings them out.
"""

from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from tests.sabotage.combinations import Harm, Moment, Shape
from tests.sabotage.shapes import PROGRAMS

START = datetime(2026, 1, 1, tzinfo=UTC)
LATE_START = START + timedelta(seconds=6)
JUMPED_CLOCK = START + timedelta(days=1)
RECOVERY_S = 6
SEARCH_S = 2

_LATE_START = {"kind": "pause", "target": "all", "at": "0s", "duration": "6s", "while_forming": True}
_CLOCK_JUMP = {"kind": "clock_jump", "target": "all", "at": "1s", "duration": "forever", "params": {"offset": "2d"}}
_SLOW_QUEUES = {"kind": "delay", "target": "all", "params": {"way": "within", "delay": "5ms"}}


class Scenario(NamedTuple):
    faults: list[dict[str, Any]] | None
    """None: the search generates them. Only the trial of a search has faults."""
    duration_s: float
    declarations: dict[str, Any]
    """Further attributes of the system class."""


def scenario_of(combination):
    shape, harm, moment = combination
    program = PROGRAMS[shape]
    match harm:
        case Harm.HANG_AFTER_RESTART:
            return _restart(program.voter, moment)
        case Harm.NO_FAILOVER if shape is Shape.QUEUES and moment is Moment.TRIAL:
            return Scenario(None, 2 * SEARCH_S, {})  # only the kill for good shows it, which follows an episode
        case Harm.NO_FAILOVER:
            return _absence(program.leader, moment)
        case Harm.STOP_WITHOUT_MINORITY:
            return _absence(program.voter, moment)
        case Harm.FALSE_ACKNOWLEDGEMENT if shape is not Shape.SERVICE:
            return _with_clock(shape, moment, {"received": r"acknowledged (?P<value>\w+)"})
    return _with_clock(shape, moment, {})


def _with_clock(shape, moment, declarations):
    if shape in (Shape.QUEUES, Shape.THREADS):
        fault = _SLOW_QUEUES | {"at": "1s", "duration": "1s"}
    else:
        fault = {"kind": "kill", "at": "1s", "duration": "500ms"} | PROGRAMS[shape].voter
    signal = _LATE_START if moment is Moment.TRIAL else _CLOCK_JUMP
    return Scenario([signal, fault], 2.5, declarations)


def _restart(agent, moment):
    if moment is Moment.TRIAL:  # it kills a node only if it may not take it away otherwise
        return Scenario(None, SEARCH_S, {"excluded_faults": ("power", "partition", "pause")})
    kill = {"kind": "kill", "at": "500ms"} | agent
    if moment is Moment.RECOVERY:
        return Scenario([kill | {"duration": "forever"}], 1.5, {})
    slow_links = {"kind": "delay", "target": "all", "at": "500ms", "duration": "forever", "params": {"delay": "5ms"}}
    return Scenario([kill | {"duration": "500ms"}, slow_links], 2, {})


def _absence(agent, moment):
    if moment is Moment.TRIAL:
        return Scenario(None, SEARCH_S, {})
    if moment is Moment.FAULTS:
        pause = {"kind": "pause", "at": "500ms", "duration": f"{RECOVERY_S + 3}s", "must_serve": True}
        return Scenario([pause | agent], RECOVERY_S + 4, {})
    kill = {"kind": "kill", "at": "1s", "duration": "forever"}
    return Scenario([kill | agent], 3.5, {"restarts": ()})

"""Writes the episodes that fail an application's requests to other services, such as its ``INSERT`` into a database.

In each of them the usual load rests, and one *solo* client calls operations until the application sends that request
(``harness/programs/clients/duels.py``). ``application.py`` plays them.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from harness.programs.servers.storm.episode import AIMED, LOAD, Episode, Opening
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.table.filler import PAIRS, SURVEY, TABLE, Move
from harness.programs.servers.storm.table.order import is_in_lane
from harness.programs.servers.storm.table.request_rows import Watch, is_frequent
from harness.programs.servers.storm.table.tracker import Visit
from nemesis.faults import Fault, Parameter
from nemesis.faults.clients import EVERY_OPERATION
from nemesis.plan import MILLISECOND, SECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.table.cells import REQUESTS, Entry, State
from nemesis.search_memory.table.first_pass import due_kills
from nemesis.triggers import FAULT, ordinal
from nemesis.triggers.request_steps import ANY, BACKGROUND, RequestStep
from nemesis.triggers.single_call import BRIEF_HOLD, BRIEF_HOLD_NS, FREEZE, LONG_HOLD, SIGTERM, WAYS, Cell, aimed
from nemesis.triggers.sites import BEFORE

WITH_RIVAL = (BRIEF_HOLD, LONG_HOLD, FREEZE)
SOLO_NS = 3 * SECOND
SOLO_RATE = 7
"""For each operation."""
WATCH_NS = 65 * SECOND
"""Long enough for work that comes once a minute."""
BRIEF_WATCH_NS = 5 * SECOND
ARMED_NS = 29 * MILLISECOND
"""Just before the solo client's first call."""
AFTER_HOLD_NS = 100 * MILLISECOND
"""The time for a released operation to end, before its key is read."""


def warm_up(scene: Scene) -> Move:
    """Lets the workers finish their start, which the survey would take for their usual work."""
    return _without_faults("warm-up of workers", _trickle(scene, SOLO_NS))


def survey(scene: Scene, watch: Watch) -> Move:
    """Calls every operation on new and on used keys, and then waits for periodic work."""
    faults = [_solo(scene, EVERY_OPERATION, SOLO_NS)]
    if watch != Watch.NONE:
        length_ns = WATCH_NS if watch == Watch.FULL else BRIEF_WATCH_NS
        faults.append(replace(_trickle(scene, length_ns), at_ns=SOLO_NS))
    episode = Episode((SURVEY, REQUESTS), Opening(0, 0), tuple(faults), scenario=TABLE, traits=(Trait.SURVEYS,))
    return Move(episode, Visit({}))


def roll_call(scene: Scene, role: str, name: str) -> Move:
    """Gives the workers jobs until one of this role sends the request."""
    solo = _trickle(scene, max(WATCH_NS, scene.offer.longest_timeout_ns))
    sent = f"{_who(role)} {BEFORE}{RequestStep(BACKGROUND, ANY, name).site}".strip()
    return _without_faults("roll call of workers", _until(sent, solo))


def most_urgent(scene: Scene, cells: Sequence[Entry]) -> Entry | None:
    """After the first pass, ways and steps take turns, the cheap and promising ones more often.

    None if this run can add nothing.
    """
    lane = scene.knowledge.known.table.lane
    tried = {(trial.context, trial.cell) for trial in scene.knowledge.learned.table.trials}
    strikes: Counter[str] = Counter()
    for entry in cells:
        strikes.update(dict.fromkeys(entry.cell, entry.counts.strikes))

    def rank(entry: Entry) -> tuple[bool, int, float]:
        turns = 1 + strikes[entry.cell.way] + strikes[entry.cell.step] + entry.counts.earlier
        tries = entry.misses + entry.counts.strikes
        return not is_in_lane(entry, lane), tries, _cost(scene, entry) * turns * scene.dice.uniform(1, 1.2)

    due = [entry for entry in cells if entry.is_due and (entry.context, entry.cell) not in tried]
    kills = [entry for entry in due_kills(due) if is_in_lane(entry, lane)]
    return min(kills or due, key=rank, default=None)


def _cost(scene: Scene, entry: Entry) -> float:
    """Operations tend to break when a rival comes between their steps, and workers when they are interrupted."""
    offer = scene.offer
    promising = (SIGTERM,) if is_background(entry) else (BRIEF_HOLD, FREEZE)
    drawbacks = [entry.cell.way not in promising and WAYS[entry.cell.way].kind != "reset"]
    if is_background(entry):
        is_housekeeping = any(offer.roles[node] == entry.context.role for node in offer.client_nodes)
        drawbacks += [is_housekeeping, not is_frequent(entry)]
    else:
        is_rare = entry.counts.calls <= entry.counts.seen  # a timer's request may have fallen into the operation
        drawbacks += [_operation(entry) not in offer.changes, is_rare and not entry.context.causes]
    drawbacks.append(bool(entry.context.causes))
    is_slow = entry.cell.way in (SIGTERM, FREEZE)
    return (1 + is_slow) * 5.0 ** sum(drawbacks)


def episodes_for(scene: Scene, entry: Entry) -> list[Move]:
    moves = [_strike(scene, entry, rival) for rival in _rivals(scene, entry)]
    if entry.cell.way == SIGTERM and is_background(entry) and is_frequent(entry) and not entry.context.causes:
        moves.append(_delayed(_strike(scene, entry, rival="")))
    return moves


def _delayed(move: Move) -> Move:
    """A signal that comes with the reply finds the job not yet begun. A little later, it interrupts the job."""
    signal, *load = move.episode.faults
    faults = (replace(signal, after_ns=AFTER_HOLD_NS), *load)
    return Move(replace(move.episode, faults=faults), move.visit)


def pair(scene: Scene, cells: Sequence[Entry]) -> Move | None:
    """A broken connection, and then a second fault in the same operation, such as at its retry."""
    passed = [one for one in cells if one.state == State.PASSED and not one.context.causes]
    firsts = [one for one in passed if WAYS[one.cell.way].kind == "reset"]
    if not firsts:
        return None
    first = scene.dice.pick(firsts)
    neighbours = [one for one in passed if one.context == first.context and _operation(one) == _operation(first)]
    second = scene.dice.pick(neighbours)
    # The first fault changes what precedes the second request.
    anywhere = RequestStep.parse(second.cell.step)._replace(previous=ANY)
    second = second._replace(cell=Cell(anywhere.site, second.cell.way))
    episode = _strike(scene, second, scene.dice.pick(_rivals(scene, second)), (first.cell,)).episode
    cause, fault, *load = episode.faults
    episode = replace(
        episode,
        parts=(PAIRS, REQUESTS),
        scenario=PAIRS,
        faults=(cause, *load),
        after_first_cell=(replace(fault, wait_ns=0),),
    )
    return Move(episode, Visit({}, aims=[first, second], is_pair=True))


def _strike(scene: Scene, entry: Entry, rival: str, causes: tuple[Cell, ...] = ()) -> Move:
    who = _who(entry.context.role)
    cells = (*entry.context.causes, *causes, entry.cell)
    faults = [aimed(*cell, who, name=AIMED, wait_ns=ARMED_NS, duration_ns=_length_ns(scene, cell)) for cell in cells]
    if entry.context.causes and cells[0].way == SIGTERM:  # no trigger fires while the end of a fault awaits an exit
        faults[0] = replace(faults[0], duration_ns=SOLO_NS)
    struck = f"{ordinal(len(cells))} {FAULT}{AIMED}"
    faults += _calls_until(scene, entry, struck)
    if rival:
        idle_ns = 0 if entry.cell.way == BRIEF_HOLD else scene.offer.longest_timeout_ns
        length_ns = _length_ns(scene, entry.cell) + AFTER_HOLD_NS
        params: dict[str, Parameter] = {"rival": rival, "idle_ns": idle_ns}
        faults.append(
            Fault("surge", faults[-1].target, trigger=struck, duration_ns=length_ns, params=params, name=LOAD)
        )
    parts = (TABLE, entry.context._replace(causes=()).name)
    episode = Episode(parts, Opening(0, 0), tuple(faults), scenario=TABLE, traits=(Trait.FILLS_TABLE,))
    return Move(episode, Visit({}, aims=[entry]))


def _calls_until(scene: Scene, entry: Entry, struck: str) -> list[Fault]:
    """The solo calls that lead to the cell's step. A reaction to a cause must come within the time for recovery."""
    role, causes = entry.context.role, entry.context.causes
    if not needs_patience(entry):
        return [_until(struck, _solo(scene, _operation(entry), 2 * SOLO_NS, role))]
    if not causes:
        return [_until(struck, _patient_solo(scene, EVERY_OPERATION, WATCH_NS, role))]
    operation = RequestStep.parse(causes[0].step).operation
    next_strike = FAULT + AIMED
    before = _until(next_strike, _patient_solo(scene, operation.replace(BACKGROUND, EVERY_OPERATION), WATCH_NS, role))
    after = replace(
        before,
        at_ns=None,
        trigger=next_strike,
        duration_ns=_length_ns(scene, causes[0]) + scene.offer.longest_timeout_ns,
        params={**before.params, "solo": EVERY_OPERATION},
    )
    return [before, after]


def _until(event: str, solo: Fault) -> Fault:
    return replace(solo, until=event, linger_ns=MILLISECOND)


def _without_faults(name: str, solo: Fault) -> Move:
    return Move(Episode((name,), Opening(0, 0), (solo,)), Visit({}))


def _solo(scene: Scene, operation: str, length_ns: int, role: str = "") -> Fault:
    offer = scene.offer
    node = scene.dice.pick([node for node in offer.client_nodes if offer.roles[node] == role] or offer.client_nodes)
    rate = SOLO_RATE * max(2, len(offer.operations))
    params: dict[str, Parameter] = {"solo": operation, "per_second": min(rate, scene.knowledge.capacity or rate)}
    return Fault("surge", f"agent:{node}", at_ns=0, duration_ns=length_ns, params=params, name=LOAD)


def _patient_solo(scene: Scene, operation: str, length_ns: int, role: str = "") -> Fault:
    """Its calls get rarer, so that a long wait costs little and leaves no backlog."""
    solo = _solo(scene, operation, length_ns, role)
    rate = min(SOLO_RATE, int(solo.params["per_second"]))
    return replace(solo, params={**solo.params, "per_second": rate, "idle_ns": SOLO_NS})


def _trickle(scene: Scene, length_ns: int) -> Fault:
    """Keeps the workers in use. It shares the keys of the usual load, because each key makes the final reads longer."""
    solo = _patient_solo(scene, EVERY_OPERATION, length_ns)
    return replace(solo, params={**solo.params, "shares_keys": 1})


def _who(role: str) -> str:
    return f"role {role}" if role else ""


def _rivals(scene: Scene, entry: Entry) -> list[str]:
    """The rival operation of each episode that the cell needs, or "". A brief hold meets every kind of change."""
    changes = sorted(scene.offer.changes, key=lambda name: name != _operation(entry)) or [EVERY_OPERATION]
    if entry.cell.way == BRIEF_HOLD:
        return changes
    return changes[:1] if entry.cell.way in WITH_RIVAL else [""]


def _length_ns(scene: Scene, cell: Cell) -> int:
    """The rival of a frozen sender gets some seconds, because it may first have to find out that the sender is silent."""
    timeout_ns = scene.offer.longest_timeout_ns
    lengths_ns = {BRIEF_HOLD: BRIEF_HOLD_NS, LONG_HOLD: timeout_ns + BRIEF_HOLD_NS, FREEZE: timeout_ns + 2 * SOLO_NS}
    return lengths_ns.get(cell.way, tuning.DOWN_NS)


def _operation(entry: Entry) -> str:
    return RequestStep.parse(entry.cell.step).operation


def is_background(entry: Entry) -> bool:
    return _operation(entry) == BACKGROUND


def needs_patience(entry: Entry) -> bool:
    """Whether the step comes with time, rather than with more calls."""
    return is_background(entry) or bool(entry.context.causes)

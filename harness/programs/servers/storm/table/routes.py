"""Makes the nodes do the work whose steps the table tests.

To test a disk error during start-up, we must first restart a node. A *route* is such a preparation, and the start-up is
the *context* that it leads to. Other routes shut a node down, send a surge of writes or call an operator action. Every
event in ``catalogue.py``, such as an election, can serve as a route too.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.servers.storm import sizes
from harness.programs.servers.storm.catalogue import stimuli_for
from harness.programs.servers.storm.composer import alone
from harness.programs.servers.storm.effects import success_rate
from harness.programs.servers.storm.episode import AIMED, STIMULUS, Episode, Opening
from harness.programs.servers.storm.scenario import Stimulus
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script, group
from nemesis.plan import SECOND
from nemesis.recovery.removed_nodes import REMOVES_NODE
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, CRASHES
from nemesis.search_memory.memory import ELECTION, JOIN, QUIET, STEADY, SURGE, TRANSFER
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.table.cells import FIRST_REQUESTS, LARGE_VALUES, REPLACED_VALUES, SHUTDOWN, START
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT, ordinal

SURVIVES_POWER_CUT = "a start after a power cut"
"""An effect (``effects.py``)."""
ON_SUBJECT = (TRANSFER, JOIN)
"""These concern one node."""
SURVEYED_STIMULI = (SURGE, QUIET, ELECTION, *ON_SUBJECT)
SLOW = (SURGE, QUIET, LARGE_VALUES, REPLACED_VALUES, *ON_SUBJECT)
"""These wait for the first pass."""


class Route(NamedTuple):
    build: Callable[[Scene, Sequence[str]], Episode]
    """It is given the aliases of the nodes."""
    surveys: int = 2
    """How often to play it without a fault, to learn its steps."""
    chooses_nodes: bool = False
    """Whether it ignores the given nodes."""


def routes_for(scene: Scene) -> dict[str, Route]:
    """The routes that are possible now, roughly the cheapest first. An action may cost anything."""
    routes = {STEADY: Route(partial(_written, _steady_load))}
    if scene.has(*CRASHES):
        routes[START] = Route(partial(_written, _start), surveys=1 if Trait.APPLICATION in scene.traits else 2)
        if len(scene.cluster.nodes) == 1 and scene.has("client_partition"):
            routes[FIRST_REQUESTS] = Route(partial(_written, _first_requests), surveys=1)
    if scene.has("terminate"):
        routes[SHUTDOWN] = Route(partial(_written, _shutdown), surveys=1)
    offer = scene.offer
    for action in scene.actions():
        if not (offer.is_undo(action) or offer.has_undo(action) or REMOVES_NODE.search(action)):
            routes[f"{ACTION} {action}"] = Route(partial(_written, partial(_action, action)))
    if scene.has("surge") and Trait.APPLICATION not in scene.traits:
        routes[SURGE] = Route(partial(_written, _surge), surveys=1)
        if sizes.may_span_pages(scene):
            routes[LARGE_VALUES] = Route(partial(_written, _large_values))
        if len(scene.cluster.nodes) == 1 and sizes.spans_pages(scene):  # a cluster has the scenario "large batch"
            routes[REPLACED_VALUES] = Route(partial(_written, _replaced_values))
    for name, stimulus in stimuli_for(scene).items():
        if name not in routes and stimulus.untested(scene) and not is_spared(scene, name):
            surveys = int(name in SURVEYED_STIMULI)
            routes[name] = Route(partial(_played_alone, stimulus), surveys=surveys, chooses_nodes=True)
    return dict(sorted(routes.items(), key=lambda item: is_action(item[0])))


def is_spared(scene: Scene, route: str) -> bool:
    """The commands of ``prepare()`` need not survive a fault, and their steps look like those of the program."""
    return route == JOIN and scene.offer.prepares_nodes


def is_action(route: str) -> bool:
    return route.startswith(f"{ACTION} ")


def depends_on_leadership(route: str) -> bool:
    return route in (STEADY, SURGE, LARGE_VALUES) or is_action(route)


def restart(script: Script, nodes: Sequence[str]) -> None:
    """A power cut shows more than a kill. But if it often ends the run by itself, it would hide all other results."""
    scene = script.scene
    chance = success_rate(scene.knowledge, SURVIVES_POWER_CUT) ** tuning.SHARPNESS
    kind = scene.prefer("power", chance, "kill") or scene.crash_kind()
    script.add(kind, group(nodes), tuning.DOWN_NS, params={"unsynced": "lost"} if kind == "power" else None)


def patient_load(scene: Scene, nodes: Sequence[str]) -> Episode:
    """It lasts until a rare request comes, and is so light that no other write follows that at once."""
    script = Script(scene.having(Trait.UNDISTURBED), STIMULUS)
    length_ns = tuning.FULL_SURGE_NS * tuning.SURGE_RATE // tuning.LIGHT_WRITES["per_second"]
    script.surge(LEADER, length_ns, params={**tuning.LIGHT_WRITES}, until=_all_struck(nodes))
    return Episode((), script.opening(), tuple(script.faults))


def _written(write: Callable[[Script, Sequence[str]], Opening], scene: Scene, nodes: Sequence[str]) -> Episode:
    script = Script(scene.having(Trait.UNDISTURBED), STIMULUS)
    opening = write(script, nodes)
    return Episode((), opening, tuple(script.faults))


def _played_alone(stimulus: Stimulus, scene: Scene, nodes: Sequence[str]) -> Episode:
    episode = alone(stimulus, scene.having(Trait.UNDISTURBED, Trait.SWEPT, Trait.PLAIN))
    return Episode((), replace(episode.opening, attempt=None), episode.faults, after_recovery=episode.after_recovery)


def _all_struck(nodes: Sequence[str]) -> str:
    return f"{ordinal(len(nodes))} {FAULT}{AIMED}"


def _steady_load(script: Script, nodes: Sequence[str]) -> Opening:
    script.light_writes(LEADER, script.dice.short_ns, until=_all_struck(nodes))
    return script.opening(grace_ns=script.dice.short_ns)


def _large_values(script: Script, nodes: Sequence[str]) -> Opening:
    """The next append repairs a page whose sync has failed, unless the value has filled that page."""
    size = tuning.PAGE_SPANNING_BYTES
    if sizes.spans_pages(script.scene):
        load = {**tuning.ONE_WRITER, "value_bytes": size}  # so fast that a fault rarely meets a small value instead
        script.surge(LEADER, tuning.IN_FLIGHT_NS, params=load, until=_all_struck(nodes))
    else:
        largest = [script.scene.offer.max_value_bytes] if len(script.cluster.nodes) == 1 else []
        for tried in dict.fromkeys([tuning.TRIAL_BYTES[0], size, *largest]):
            script.surge("all", script.dice.failover_ns, params={"value_bytes": tried, "trial": 1})
    return script.opening()


def _replaced_values(script: Script, nodes: Sequence[str]) -> Opening:
    """The largest values replace each other, and then small ones replace them. So space is freed, reused and returned."""
    size = sizes.value_bytes(script.scene, tuning.REPLACED_WRITES, tuning.BATCH_BYTES[-1])
    load = {**tuning.REPLACING_WRITES, "value_bytes": size}
    length_ns = tuning.REPLACED_WRITES * SECOND // load["per_second"]
    script.surge(LEADER, length_ns, params=load)
    script.surge(LEADER, length_ns, params={**tuning.REPLACING_WRITES}, at_ns=length_ns)
    return script.opening()


def _surge(script: Script, nodes: Sequence[str]) -> Opening:
    script.pile_up(script.full_surge_ns(), until=_all_struck(nodes))
    return script.opening()


def _start(script: Script, nodes: Sequence[str]) -> Opening:
    restart(script, nodes)
    return script.opening(strike_ns=tuning.DOWN_NS // 2)


def _first_requests(script: Script, nodes: Sequence[str]) -> Opening:
    """The clients stay away until the recovery is over, which may take the same steps as their requests."""
    started_ns = script.dice.short_ns + script.scene.knowledge.recovery_ns
    script.add("client_partition", "all", started_ns)
    restart(script, nodes)
    return script.opening(strike_ns=started_ns)


def _action(name: str, script: Script, nodes: Sequence[str]) -> Opening:
    _give_work(script)
    if len(script.cluster.nodes) > 1:  # the action should meet entries that are applied, and not yet stored
        script.writes_in_flight()
    script.act(name, group(nodes))
    return script.opening()


def _shutdown(script: Script, nodes: Sequence[str]) -> Opening:
    _give_work(script)
    script.add("terminate", group(nodes), script.dice.short_ns)
    return script.opening()


def _give_work(script: Script) -> None:
    """A checkpoint does nothing unless something has changed."""
    lead_ns = 2 * script.dice.moment_ns
    script.light_writes(LEADER, lead_ns, at_ns=-lead_ns - tuning.IN_FLIGHT_NS)

"""Episodes in which an application's trusted services, such as its database, slow down, are cut off or restart.

They come last in a run. If one leaves a worker hanging, only the final reads show that, and a later restart of the
worker would cure it. The exception is a campaign's first run, which begins with a restart of each service.
"""

from collections.abc import Iterator

from harness.programs.servers.storm.episode import STIMULUS, Episode
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script
from nemesis.plan import SECOND
from nemesis.search_memory import tuning

DOWN_NS = SECOND
RESTARTS_WITH_WORKERS = 5
"""A worker reconnects from whatever state it is in, and may go wrong only now and then."""
_LENGTHS_NS = {"pause": tuning.NO_QUORUM_NS, "partition": tuning.NO_QUORUM_NS, "delay": SECOND}


def dependency_episodes(scene: Scene, *, has_workers: bool) -> Iterator[Episode]:
    """The kinds of disturbance take turns between runs, and so do the services."""
    services = _services(scene)
    node, program = services[scene.choose("dependency", services)]
    kinds = [kind for kind in _LENGTHS_NS if scene.has(kind) and (kind == "pause" or not program)]
    if kinds:
        kind = scene.choose(f"disturbance of {node} {program}", kinds)
        script = Script(scene, STIMULUS)
        params = ISOLATE if kind == "partition" else None
        script.add(kind, f"agent:{node}", _LENGTHS_NS[kind], params=params, process=program)
        yield Episode(("slow dependency",), script.opening(grace_ns=0), tuple(script.faults))
    if scene.has("terminate"):
        yield from [_restart(scene, node, program)] * (RESTARTS_WITH_WORKERS if has_workers else 1)


def restart_of_each(scene: Scene) -> list[Episode]:
    if not scene.has("terminate"):
        return []
    return [_restart(scene, node, program) for node, program in _services(scene).values()]


def _services(scene: Scene) -> dict[str, tuple[str, str]]:
    trusts = scene.offer.trust.items()
    return {f"{node} {program}": (node, program) for node, trust in trusts for program in trust.trusted}


def _restart(scene: Scene, node: str, program: str) -> Episode:
    script = Script(scene, STIMULUS)
    script.add("terminate", f"agent:{node}", DOWN_NS, process=program)
    return Episode(("dependency restart",), script.opening(grace_ns=0), tuple(script.faults))

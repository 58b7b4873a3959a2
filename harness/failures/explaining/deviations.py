"""What a node whose digest differs has done unlike the others, since the digests last agreed."""

from collections import defaultdict
from itertools import permutations

from harness.failures.explaining.clues import CERTAIN, DIRECT, STRONG, Clues, State
from harness.failures.explaining.jump_lines import NEARBY_NS, JumpLines
from harness.failures.explaining.jumps import Jump, Jumps
from harness.failures.explaining.logs import kind_of_line
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.snapshot_data import first_difference
from harness.failures.explaining.snapshots import Snapshot, Snapshots
from harness.record.log_lines import LogLine
from harness.record.observations import Lifecycle
from harness.text.lists import joined
from harness.text.times import instant

MAX_JUMPS = 2
MAX_LINES = 3


def compare_learning(scene: Scene) -> Clues:
    """How each node has got its state. The walk does not go on from these clues."""
    subject = scene.subject
    clues = Clues()
    odd_nodes = subject.digests.odd_nodes
    jumps = Jumps(scene)
    by_node = {node: jumps.of(node, subject.digests.agreed_ns, subject.until_ns) for node in subject.run.nodes}
    behind = [node for node in odd_nodes if _add_missing_end(scene, node, by_node[node], clues)]
    # The larger side is the wrong one if it has copied one bad snapshot.
    suspects = [jump for node in odd_nodes for jump in by_node[node]]
    if not suspects and not behind:
        suspects = [jump for own in by_node.values() for jump in own]
    suspects = [jump for jump in suspects if scene.learning.learned or not isinstance(jump.cause, Lifecycle)]
    differed_ns, difference = _first_unequal_snapshots(scene, jumps.snapshots) or (subject.until_ns, "")
    in_order = sorted((jump for jump in suspects if jump.time_ns <= differed_ns), key=lambda jump: jump.time_ns)
    for lines in _likeliest([JumpLines(scene, jumps.snapshots, jump) for jump in in_order]):
        clues.summary.append(lines.sentence())
        clues.lines += lines.clues()
    if difference:
        clues.summary.append(difference)
    steady = [node for node, own in by_node.items() if not own and _has_learned_all(scene, node)]
    if steady:
        since = f" since the digests last agreed at {instant(subject.digests.agreed_ns)}" * (
            subject.digests.agreed_ns > 0
        )
        clues.summary.append(
            f"{joined(steady)} learned every instance{since}, without a restart or another's snapshot."
        )
    if len(steady) == len(by_node):
        last = (scene.learning.around(node, subject.until_ns)[0] for node in odd_nodes[:1])
        clues.lines += [scene.with_stack(CERTAIN, entry.line) for entry in last if entry]
    clues.has_mechanism = bool(in_order and scene.learning.learned) and not behind
    return clues


def _likeliest(jumps: list[JumpLines]) -> list[JumpLines]:
    """The first whose snapshot contradicts the log, or else the last ones, which have replaced the earlier states."""
    flawed = [jump for jump in jumps if jump.audit.contradictions] or [jump for jump in jumps if jump.audit.findings]
    return flawed[:1] or jumps[-MAX_JUMPS:]


def _first_unequal_snapshots(scene: Scene, snapshots: Snapshots) -> tuple[int, str] | None:
    """When a node first wrote other data than another one after the same instance, and a sentence about that."""
    subject = scene.subject
    own = [one for node in subject.run.nodes for one in snapshots.of(node, subject.digests.agreed_ns, subject.until_ns)]
    by_instance: dict[int, list[Snapshot]] = defaultdict(list)
    for snapshot in own:
        position = snapshots.position(snapshot)
        is_fresh = position is not None and snapshot.time_ns - position.line.time_ns <= NEARBY_NS
        if position and is_fresh and not snapshots.message_of(snapshot):
            by_instance[position.number].append(snapshot)
    for number, same in sorted(by_instance.items()):
        for odd, other in permutations(same, 2):
            is_pair = odd.node in subject.digests.odd_nodes and odd.node != other.node
            if is_pair and (difference := first_difference(scene, odd, other)):
                sentence = f"After instance {number}, {odd.node} wrote a snapshot with {difference.own} "
                return odd.time_ns, f"{sentence}where that of {other.node} has {difference.other}."
    return None


def _has_learned_all(scene: Scene, node: str) -> bool:
    learning = scene.learning
    last, _ = learning.around(node, scene.subject.until_ns)
    agreed_ns = scene.subject.digests.agreed_ns
    return last is not None and all(gap.after and gap.after.line.time_ns <= agreed_ns for gap in learning.gaps(node))


def _add_missing_end(scene: Scene, node: str, jumps: list[Jump], clues: Clues) -> bool:
    """Returns whether the node lacks the last instances, and has got no snapshot instead."""
    gap = next((gap for gap in scene.learning.gaps(node) if gap.after is None), None)
    if gap is None or gap.before is None:
        return False
    stopped = gap.before.line
    if any(jump.time_ns > stopped.time_ns and not isinstance(jump.cause, Lifecycle) for jump in jumps):
        return False
    clues.summary.append(f"Another node has printed {gap}, but {node} has not.")
    later = scene.logs.between(node, stopped.time_ns + 1, scene.subject.until_ns)
    changes = [line for line in later if scene.logs.is_change(line)][-MAX_LINES:]
    clues.lines += [scene.with_stack(DIRECT, line) for line in (stopped, *changes)]
    clues.absences.append(State(STRONG, node, stopped.time_ns))
    return True


def add_own_lines(scene: Scene, clues: Clues) -> None:
    for node in scene.subject.digests.odd_nodes:
        clues.lines += [scene.with_stack(STRONG, line) for line in _own_lines(scene, node)]


def _own_lines(scene: Scene, node: str) -> list[LogLine]:
    """The first line of each kind that no node with another digest has printed. This needs no pattern."""
    subject = scene.subject

    def lines_of(name: str) -> list[LogLine]:
        return scene.logs.between(name, subject.digests.agreed_ns, subject.until_ns)

    others = [name for name in subject.run.nodes if name not in subject.digests.odd_nodes]
    usual = {kind_of_line(line) for name in others for line in lines_of(name)}
    firsts: dict[str, LogLine] = {}
    for line in lines_of(node) if others else ():
        if kind_of_line(line) not in usual and scene.logs.is_notable(line):
            firsts.setdefault(kind_of_line(line), line)
    return list(firsts.values())[:MAX_LINES]

"""What has replaced the state of an agent between its step in the instance and a later one that contradicts it."""

from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.explaining.clues import Clue
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.jump_lines import JumpLines
from harness.failures.explaining.jumps import Jumps
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.stacks import Taken, without_transport
from harness.failures.explaining.subject import Subject
from harness.programs.consensus.explaining.dispute import Dispute, Print
from harness.record.explanation import Event
from harness.record.observations import Message


class Setbacks:
    """Only snapshots from other nodes count. Restarts are told with the faults and the disks."""

    def __init__(self, subject: Subject, evidence: Evidence, dispute: Dispute) -> None:
        self.sentences: list[str] = []
        self.clues: list[Clue] = []
        self._agents = {one.step.line.node: one.step.agent for one in dispute.prints}
        if dispute.is_one_program or not dispute.instance.isdecimal() or not evidence.messages:
            return
        self._scene = Scene(subject, evidence)
        jumps = Jumps(self._scene)
        for step, until_ns in _steps_to_remember(dispute):
            for jump in jumps.of(step.step.line.node, step.time_ns, until_ns):
                is_older = jump.covered is not None and jump.covered < int(dispute.instance)
                if isinstance(jump.cause, Message) and is_older:
                    self._add(step, JumpLines(self._scene, jumps.snapshots, jump))
                    return

    def _add(self, step: Print, lines: JumpLines) -> None:
        did = "learned" if step.verb == "learned" else "voted in"
        remark = f"That snapshot ends before instance {step.step.instance}, which {step.step.agent} had already {did}."
        self.sentences.append(f"{lines.origin()} {remark}")
        self.clues += lines.arrival_clues()

    def events(self, taken: Taken) -> list[Event]:
        if not self.clues:
            return []
        clues = without_transport(list(map(taken.attach, self.clues)), taken, self._scene.payloads)
        return [self._in_lanes(clue.event) for clue in clues]

    def _in_lanes(self, event: Event) -> Event:
        agents = self._agents
        return replace(event, node=agents.get(event.node, event.node), peer=agents.get(event.peer, event.peer))


def _steps_to_remember(dispute: Dispute) -> Iterator[tuple[Print, int]]:
    """Each agent's last vote or decision for the first disputed value, and when another value then appeared."""
    steps = [one for one in dispute.prints if one.verb != "promised"]
    for first in [one for one in steps if one in dispute.proof][:1]:
        value = first.step.value
        rivals = (one for one in steps if one.time_ns > first.time_ns and one.step.value != value)
        until_ns = next(rivals, dispute.proof[-1]).time_ns
        own = [one for one in steps if one.step.value == value and one.time_ns < until_ns]
        yield from ((step, until_ns) for step in {one.step.agent: one for one in own}.values())

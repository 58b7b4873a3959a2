"""What a node sent when it read a request, and which message it read just before it answered.

A busy node reads its messages long after they arrive, so this goes by the moments of reading.
"""

from collections.abc import Iterator
from itertools import pairwise

from msgspec.structs import replace

from harness.checkers.recording import Op
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.replies import sent_reply
from harness.failures.explaining.scene import Scene
from harness.record.observations import Message
from harness.workloads.specified.calls import operation_name


def permission_clues(scene: Scene, op: Op) -> Iterator[Clue]:
    reply = sent_reply(scene, op)
    if reply is None:
        return
    node = reply.node
    arrived = {one.number: one for one in scene.traffic.arrived_at(node, 0, reply.time_ns)}
    receipts = (one for one in scene.evidence.receipts if one.number < reply.number and one.message in arrived)
    read = [(one.number, arrived[one.message]) for one in receipts if one.time_ns >= op.start_ns]
    if not read or read[-1][1].node == CLIENTS:
        return
    name = operation_name(op.f)
    yield _key_clue(scene, read[-1][1], f", which read it last before it answered the {name}")
    attempts = {one.number for one in Placing(scene).attempts(op)}
    sent = [one for one in scene.traffic.sent_by(node, op.start_ns, reply.time_ns) if one.peer != CLIENTS]
    for (number, message), (next_number, _) in pairwise(read):
        reactions = [one for one in sent if number < one.number < next_number] if message.number in attempts else []
        if reactions:
            yield _key_clue(scene, reactions[0], f", just after it had got the {name}")
            return


def _key_clue(scene: Scene, message: Message, remark: str) -> Clue:
    clue = scene.clue(CERTAIN, message, remark)
    return clue._replace(event=replace(clue.event, is_key=True))

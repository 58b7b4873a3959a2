"""The previews in the record of messages."""

import json
from types import SimpleNamespace

import pytest

from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.network.links import LONG_PREVIEW_BYTES, PREVIEW_BYTES, Link, Network
from harness.record.redaction.masking import Mask
from harness.record.wire import WIRE
from nemesis.faults.messages import CLIENTS
from nemesis.tolerance.fault_model import TCP

SECRET = "Zq8vK2mXw9Lr4TbN"
NODE = SimpleNamespace(number=0, name="n1", is_node=True)
CLIENT = SimpleNamespace(number=CLIENTS, name="clients", is_node=False)


def previews(directory, messages, target=NODE):
    (directory / WIRE).parent.mkdir(exist_ok=True)
    network = Network(Scheduler(seed=1), directory)
    network.mask = Mask({SECRET: "TOKEN"})
    network.has_long_previews = True
    network.record_sync(0, NODE, "log")
    for data in messages:
        Link(network, NODE, target).record(1, 2, data, TCP)
    network.flush()
    network._wire_file.close()  # a run leaves that to the end of its process
    _, *rows = map(json.loads, (directory / WIRE).read_text().splitlines())
    return [row[6:] for row in rows]


def test_only_long_messages_between_nodes_have_a_second_preview(tmp_path):
    messages = [b"a\nb", b"x" * 2000]
    assert previews(tmp_path, messages) == [["a.b"], ["x" * PREVIEW_BYTES, "x" * LONG_PREVIEW_BYTES]]
    assert previews(tmp_path, messages, CLIENT) == [["a.b"], ["x" * PREVIEW_BYTES]]


@pytest.mark.parametrize(("index", "size"), [(0, PREVIEW_BYTES), (1, LONG_PREVIEW_BYTES)])
def test_secret_at_the_end_of_a_preview_is_masked(tmp_path, index, size):
    padding = " " * (size - 3)
    plain, masked = previews(tmp_path, [b"plain", (padding + SECRET).encode()])
    assert plain == ["plain"]
    assert masked[index] == padding + "${secret:TOKEN}"

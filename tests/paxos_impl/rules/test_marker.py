"""What the marker's name and lines mean after a restart."""

import pytest

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl.storage.marker import FIRST_MARKER, MAX_LINES, Marker, is_marker


def opened(*names, content=b""):
    disk = SimulatedDisk()
    for name in names:
        disk.create(name)
        disk.append(name, content)
    marker = Marker(disk, incarnation=20)
    marker.open()
    return marker


def facts(marker):
    """(since, votes from, abstains, durable offset), which must be the same after a restart."""
    restarted = Marker(marker.files, marker.incarnation + 1)
    restarted.open()
    now, later = [(one.since, one.votes_from, bool(one.forgot), one.durable) for one in (marker, restarted)]
    assert now == later
    return now


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ("", (20, 0, True, 0)),
        ("other", (20, 0, True, 0)),
        ("other log-00000000", (0, 0, False, 0)),
        ("checkpoint-00000001", (0, 0, False, 0)),
        ("marker-0", (0, 0, False, 0)),
        ("marker-0 marker-7", (7, 0, True, 0)),
        ("marker-7 marker-7-90", (7, 90, False, 0)),
        ("marker-7-90 marker-10", (10, 0, True, 0)),
    ],
)
def test_newest_name_decides_whether_the_node_votes(names, expected):
    marker = opened(*names.split())
    assert facts(marker) == expected
    assert marker.name in filter(is_marker, marker.files.names())


def test_loss_resets_the_offset_and_readmission_keeps_it():
    marker = opened("marker-7-90", content=b"50 50\n")
    marker.compare(51)
    marker.compare(50)
    assert facts(marker) == (7, 90, False, 50)
    marker.compare(49)
    assert facts(marker) == (20, 0, True, 0)
    marker.note(30)
    marker.rejoin(95)
    assert facts(marker) == (20, 95, False, 30)


@pytest.mark.parametrize(("tail", "separator"), [(b"", b""), (b"66 6", b"\n")])
def test_each_higher_offset_gets_a_line_of_its_own(tail, separator):
    content = b"4 4\n5 5\n" + tail
    marker = opened(FIRST_MARKER, content=content)
    for durable in (4, 5, 6, 6, 7):
        marker.note(durable)
    assert marker.files.read(FIRST_MARKER) == content + separator + b"6 6\n7 7\n"


def test_line_that_a_full_disk_has_torn_does_not_spoil_the_next():
    marker = opened(FIRST_MARKER)
    marker.files.full = True
    marker.note(10)
    marker.files.full = False
    marker.note(11)
    assert facts(marker) == (0, 0, False, 11)


def test_long_file_starts_over():
    marker = opened(FIRST_MARKER, content=b"1 1\n" * (MAX_LINES - 3))
    for durable in (2, 3, 4, 5):
        marker.note(durable)
    assert marker.files.read(FIRST_MARKER) == b"4 4\n5 5\n"

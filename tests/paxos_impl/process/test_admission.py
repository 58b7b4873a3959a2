"""Which directories the peers refuse, and which node then stops. The nodes greet each other without sockets."""

import shutil

import msgspec
import pytest

from paxos_impl import SetupError
from paxos_impl.library.identity import begin_incarnation, open_identity
from paxos_impl.library.local_directories import begin_incarnations
from paxos_impl.library.tcp.addresses import Address
from paxos_impl.library.tcp.admission import Admission, DirectoryRefused
from paxos_impl.library.tcp.wire import LogPosition, Refusal

NAMES = ["r0", "r1", "r2"]


def start(node, directory, rejoin_at=0, log_end=0, host="a", classes=()):
    identity = open_identity(directory, "paxos", NAMES[node], NAMES, rejoin=bool(rejoin_at))
    identity.incarnation = rejoin_at or identity.incarnation
    begin_incarnation(directory, identity)
    admission = Admission(node, [Address(host, port) for port in (1, 2, 3)], identity, directory, classes)
    admission.position_at_start = LogPosition(0, log_end)
    return admission


def handshake(caller, called):
    """Returns "accepted", "refused", or the node that stops."""
    for sender, receiver in ((caller, called), (called, caller)):
        try:
            problem = receiver.problem_with(sender.hello_for(receiver.node))
        except DirectoryRefused:
            return receiver
        if problem:
            try:
                sender.on_refusal(receiver.node, Refusal(problem, receiver.hello_for(sender.node)))
            except DirectoryRefused:
                return sender
            return "refused"
    return "accepted"


@pytest.fixture(params=["calling", "called"])
def meet(request):
    return handshake if request.param == "calling" else lambda one, other: handshake(other, one)


def found(root, host="a"):
    nodes = [start(node, root / name, host=host) for node, name in enumerate(NAMES)]
    assert {handshake(nodes[one], nodes[other]) for one, other in ((0, 1), (0, 2), (1, 2))} == {"accepted"}
    return nodes


def test_copy_from_before_a_restart_stops_however_often_it_is_started(tmp_path, meet):
    witness, *_ = found(tmp_path)
    shutil.copytree(tmp_path / "r2", tmp_path / "copy")
    assert meet(start(2, tmp_path / "r2"), witness) == "accepted"
    for _ in range(3):
        copy = start(2, tmp_path / "copy")
    assert meet(copy, witness) is copy
    with pytest.raises(SetupError, match="old copy"):
        start(2, tmp_path / "copy")
    assert meet(start(2, tmp_path / "r2"), witness) == "accepted"


def test_copy_of_a_running_node_stops_if_its_log_is_shorter(tmp_path, meet):
    witness, _, running = found(tmp_path)
    shutil.copytree(tmp_path / "r2", tmp_path / "copy")
    witness.on_position(2, LogPosition(0, 500))
    assert meet(running, witness) == "accepted"
    copy = start(2, tmp_path / "copy", log_end=499)
    assert meet(copy, witness) is copy
    assert meet(start(2, tmp_path / "r2", log_end=500), witness) == "accepted"


def test_replaced_directory_cannot_return(tmp_path, meet):
    witness, *_ = found(tmp_path)
    assert meet(start(2, tmp_path / "second", rejoin_at=100), witness) == "accepted"
    assert meet(start(2, tmp_path / "third", rejoin_at=200), witness) == "accepted"
    for name in ("r2", "second"):
        earlier = start(2, tmp_path / name)
        assert meet(earlier, witness) is earlier


@pytest.mark.parametrize("has_rejoined", [False, True])
def test_foreign_directory_stops_only_its_own_node_and_stays_valid_at_home(tmp_path, meet, has_rejoined):
    ours = found(tmp_path / "ours")
    home, *_ = found(tmp_path / "theirs")
    directory = tmp_path / "theirs/r2"
    if has_rejoined:
        shutil.rmtree(directory)
        assert meet(start(2, directory, rejoin_at=100), home) == "accepted"
    foreigner = start(2, directory)
    assert [meet(foreigner, node) for node in ours[:2]] == ["refused", foreigner]
    assert meet(start(2, directory), home) == "accepted"


def test_directory_from_other_addresses_does_not_stop_a_new_cluster(tmp_path, meet):
    found(tmp_path / "theirs", host="b")
    assert meet(start(2, tmp_path / "theirs/r2"), start(0, tmp_path / "new")) == "refused"


def test_whole_cluster_can_move_to_other_addresses(tmp_path):
    found(tmp_path)
    assert not any(node.hello.has_moved for node in found(tmp_path, host="b"))


def test_peer_needs_a_class_name_in_common(tmp_path, meet):
    ledger = start(0, tmp_path / "r0", classes=("Ledger",))
    assert meet(ledger, start(1, tmp_path / "r1", classes=("Book",))) == "refused"
    assert meet(ledger, start(1, tmp_path / "r1", classes=("Book", "Ledger"))) == "accepted"


def test_peer_of_a_release_before_the_last_stop_is_refused(tmp_path):
    hello = msgspec.structs.replace(start(0, tmp_path / "r0").hello, founders=0)
    assert "stop all nodes" in start(1, tmp_path / "r1").problem_with(hello)


@pytest.mark.parametrize(("source", "reason"), [("copy", "r1 is an old copy"), ("other", "r1 belongs to another")])
def test_local_cluster_refuses_a_wrong_directory(tmp_path, source, reason):
    own = tmp_path / "own"
    for root in (own, tmp_path / "other"):
        for name in NAMES:
            open_identity(root / name, "local", name, NAMES, rejoin=False)
        begin_incarnations(root, NAMES, NAMES)
    shutil.copytree(own, tmp_path / "copy")
    begin_incarnations(own, NAMES, NAMES)
    shutil.rmtree(own / "r1")
    shutil.copytree(tmp_path / source / "r1", own / "r1")
    with pytest.raises(SetupError, match=reason):
        begin_incarnations(own, NAMES, NAMES)
    incarnations = []
    for _ in range(2):
        shutil.rmtree(own / "r1")
        incarnations.append(begin_incarnations(own, NAMES, ["r1"])["r1"])
    assert incarnations[0] < incarnations[1]

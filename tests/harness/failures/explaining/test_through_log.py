"""A wrong result or a divergence is followed through the log and the snapshots, in services of any wording."""

import pytest

from harness.checkers.recording import Op
from harness.failures.explaining.deviations import compare_learning
from harness.failures.explaining.placing import Placing
from harness.failures.explaining.through_log import follow_through_log
from tests.harness.failures.explaining.made_up_service import Service

pytestmark = pytest.mark.sampled
MAJORITY = ("n1", "n2")


@pytest.fixture(params=range(3))
def service(request, tmp_path):
    made = Service(tmp_path, request.param)
    made.load()
    return made


def summary(clues):
    return " ".join(clues.summary)


def with_stacks(clues):
    return {(clue.event.node, clue.event.text.partition(":")[0]) for clue in clues.lines if clue.stack_at}


def test_stale_read_names_the_instance_that_the_node_had_reached(service):
    old = service.write("r1")
    reached = len(service.log)
    service.write("r1", MAJORITY)
    service.read("n3", "r1", old)
    clues = follow_through_log(service.scene())
    assert f"When n3 answered, it had learned only up to instance {reached}." in summary(clues)
    assert ("n3", "sent to a client, in reply to the read") in with_stacks(clues)
    assert not clues.has_mechanism


@pytest.mark.parametrize("is_stored", [True, False])
@pytest.mark.parametrize("is_complete", [True, False])
def test_lost_value_leads_to_the_snapshot_that_replaced_its_instance(service, is_stored, is_complete):
    old = service.write("r1")
    lost = service.write("r1", MAJORITY)
    state = service.state()
    if not is_complete:
        del state[service.table]["r1"]
    service.store("n1", state)
    service.transfer("n1", "n3", state, is_stored=is_stored)
    service.write("r2")
    service.read("n3", "r1", old)
    clues = follow_through_log(service.scene())
    assert "n3 installed a snapshot from n1" in summary(clues)
    assert f"That snapshot {'has' if is_complete else 'lacks'} {lost}" in summary(clues)
    assert ("n3", f"logged `{service.report}`") in with_stacks(clues)
    assert any(node == "n1" and f"snapshot to `{service.file}`" in text for node, text in with_stacks(clues))


def test_own_snapshot_after_a_batch_of_entries_is_no_transfer(service):
    old = service.write("r1")
    service.write("r1", MAJORITY)
    service.send("n1", "n3", {"entries": service.log})
    service.learn("n3", len(service.log))
    service.store("n3", service.state())
    service.read("n3", "r1", old)
    assert "n3 learned it itself, and then neither restarted nor installed" in summary(
        follow_through_log(service.scene())
    )


def test_file_of_a_single_record_is_no_transfer(service):
    old = service.write("r1")
    record = {"r1": service.write("r1", MAJORITY)}
    service.transfer("n1", "n3", record)
    service.learn("n3", len(service.log))
    service.read("n3", "r1", old)
    assert "installed a snapshot from" not in summary(follow_through_log(service.scene()))


def test_wrong_snapshot_is_followed_to_the_restart_of_its_maker(service):
    old = service.write("r1")
    older_state = service.state()
    service.store("n2", older_state)
    service.write("r1", MAJORITY)
    service.restart("n2", older_state)
    service.write("r2", MAJORITY)
    state = service.state()
    state[service.table]["r1"] = old
    service.store("n2", state)
    service.transfer("n2", "n3", state)
    service.read("n3", "r1", old)
    _, restart, transfer = follow_through_log(service.scene()).summary
    assert f"n2 started again from `{service.file}`" in restart
    assert "n3 installed a snapshot from n2" in transfer


def test_old_value_that_is_learned_again_is_followed_instead_of_the_newer(service):
    old = service.write("r1")
    first = len(service.log)
    service.write("r1")
    service.decide("r1", old)
    service.read("n2", "r1", old)
    clues = follow_through_log(service.scene())
    assert f"{old} was in the instances {first} " in summary(clues)
    assert ("n2", f"logged `{service.verb} {first + 2} r1 {old}`") in with_stacks(clues)


def test_acknowledgement_without_an_instance_is_named(service):
    old = service.write("r1")
    lost = service.write("r1", learners=())
    service.read("n2", "r1", old)
    text = summary(follow_through_log(service.scene()))
    assert f"n1 answered the call with {lost}" in text
    assert "when no node had learned it" in text


@pytest.mark.parametrize("is_answered", [True, False])
def test_client_is_suspected_only_if_no_reply_can_have_reached_it(service, is_answered):
    old = service.write("r1")
    service.write("r1")
    service.read("n2", "r1", old, is_answered=is_answered)
    assert ("before any reply" in summary(follow_through_log(service.scene()))) != is_answered


def test_call_without_a_unique_value_is_placed_by_its_request(service):
    old = service.write("r1")
    service.write("r1")
    calls = []
    for client in ("a100001", "a100002", "a100003"):  # equal calls at the same time
        started_ns = round(service.now * 1e9) + 1
        service.send("clients", "n1", ["add", "r2", 5, client])
        times_ns = (started_ns, started_ns + 10_000_000)
        calls.append(Op("add()", "r2", {"key": "r2", "by": 5}, 5, "ok", "n1", *times_ns, None, len(calls), 9))
    for client in ("a100002", "a100001", "a100003", "a100002"):
        service.decide("add r2 5", client)
    service.read("n1", "r1", old)
    scene = service.scene()
    scene.subject.run.history += calls
    placed = [{int(one.instance) - len(service.log) for one in Placing(scene).learned(call)} for call in calls]
    assert placed == [{-2}, {-3, 0}, {-1}]


def test_divergence_names_the_value_that_a_snapshot_lacks(service):
    service.load(MAJORITY)
    state = service.state()
    lacking = state[service.table].pop("r2")
    service.store("n1", state)
    service.transfer("n1", "n3", state)
    service.load()
    jump, others = compare_learning(service.scene("n3")).summary
    assert f"That snapshot lacks {lacking} (instance" in jump
    assert others.startswith("n1 and n2 learned every instance")


def test_divergence_names_a_snapshot_that_has_changed_since_it_was_written(service):
    service.load(MAJORITY)
    state = service.state()
    service.store("n1", state)
    state[service.table]["r2"] = early = service.write("r2", MAJORITY)
    service.transfer("n1", "n3", state)
    service.learn("n3", len(service.log))
    text = summary(compare_learning(service.scene("n3")))
    assert f"already has {early}" in text
    assert f"where the file that n1 had written after instance {state['at']} has" in text


def test_divergence_names_a_step_back_and_accuses_no_correct_snapshot(service):
    state = service.state()
    service.store("n1", state)
    service.load()
    service.transfer("n1", "n3", state)
    service.learn("n3", state["at"] + 1)
    text = summary(compare_learning(service.scene("n3")))
    assert f"n3 had been at instance {len(service.log)}, and went back to instance {state['at'] + 1}." in text
    assert "That snapshot" not in text


def test_divergence_names_a_repeat_across_a_restart(service):
    state = service.state()
    service.store("n3", state)
    service.restart("n3", state)
    service.decide(*service.log[0])
    assert "which repeats instance 1 from before that snapshot" in summary(compare_learning(service.scene("n3")))


def test_divergence_without_a_jump_names_the_first_snapshots_that_differ(service):
    state = service.state()
    service.store("n1", state)
    del state[service.table]["r3"]
    service.store("n3", state)
    difference, steady = compare_learning(service.scene("n3")).summary
    assert difference.startswith(f"After instance {state['at']}, n3 wrote a snapshot with nothing where that of n1 has")
    assert steady.startswith("n1, n2 and n3 learned every instance")

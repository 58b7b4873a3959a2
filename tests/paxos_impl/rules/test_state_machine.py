"""The default behaviour of a user's class, and the declarations that it needs."""

import pytest

from paxos_impl.errors import SetupError
from paxos_impl.library.methods import READ_ONLY_MARK
from paxos_impl.state_machine import StateMachine, check_declarations, read_only


def count(self) -> int:
    return len(self.items)


STATE = {"__annotations__": {"items": list[int]}, "items": []}
COMMAND = {"count": count}
APPLY = {"apply": lambda self, operation: None}
SNAPSHOT = {"snapshot": lambda self: None}
RESTORE = {"restore": lambda self, snapshot: None}


def class_with(body):
    return type("Machine", (StateMachine,), {"__module__": __name__, **body})


@pytest.mark.parametrize("body", [COMMAND, APPLY, COMMAND | SNAPSHOT | RESTORE])
def test_instances_share_no_defaults(body):
    kind = class_with(STATE | body)
    kind().items.append(1)
    assert kind().items == []


def test_commands_see_the_restored_state():
    kind = class_with(STATE | COMMAND)
    original, copy = kind(), kind()
    original.items.append(7)
    copy.restore(original.snapshot())
    assert copy.apply("count") == 1
    with pytest.raises(ValueError, match="missing"):
        copy.apply("missing")


def test_read_only_marks_the_method():
    assert getattr(read_only(lambda self: None), READ_ONLY_MARK)


@pytest.mark.parametrize(
    ("body", "problem", "remedy"),
    [
        ({}, "no commands", COMMAND),
        (APPLY, "annotated attributes", STATE),
        (APPLY | SNAPSHOT, "own restore", RESTORE),
        (COMMAND | {"__init__": lambda self: setattr(self, "items", [])}, "items", STATE),
    ],
)
def test_incomplete_class_is_refused(body, problem, remedy):
    with pytest.raises(SetupError, match=problem):
        check_declarations(class_with(body)())
    check_declarations(class_with(body | remedy)())

"""What commands change outside the annotated attributes is state too."""

import itertools
import sys
from pathlib import Path
from types import ModuleType

import pytest

from paxos_impl import StateMachine
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.faithful import Examiner
from tests.paxos_impl.library.safety.nodes import Till, edited

SERIALS = itertools.count()


class Receipt:
    issued = 0

    def __init__(self):
        Receipt.issued += 1


def next_serial():
    return next(SERIALS)


def fault_after_a_command(machine):
    program = Program(machine)
    examiner = Examiner(program(), program)
    assert examiner.examine().fault == ""
    examiner.store.machine.apply("add")
    return examiner.examine().fault


@pytest.mark.parametrize(
    ("name", "apply"),
    [
        ("seen", lambda self, operation: self.seen.append(operation)),
        ("SERIALS", lambda self, operation: next_serial()),
        ("Receipt.issued", lambda self, operation: Receipt()),
    ],
)
def test_forgotten_variable_is_named_unless_it_is_transient(name, apply):
    machine = edited(Till, seen=[], apply=apply)
    assert f": {name} " in fault_after_a_command(machine)
    assert fault_after_a_command(edited(machine, transient_attributes=(name,))) == ""


@pytest.mark.parametrize(
    "restore", [lambda self, seen: self.seen.extend(seen), lambda self, seen: setattr(self, "seen", seen)]
)
def test_restored_class_attribute_is_faithful_and_not_disturbed(restore):
    machine = edited(Till, seen=[], apply=lambda self, operation: self.seen.append(operation))
    assert fault_after_a_command(edited(machine, snapshot=lambda self: self.seen, restore=restore)) == ""
    assert machine.seen == ["add"]


def test_variable_that_the_constructor_changes_is_not_state():
    assert fault_after_a_command(edited(Till, total=0, __init__=lambda self: Receipt() and None)) == ""


def test_name_does_not_excuse_an_attribute_of_an_annotated_class():
    class Jobs(StateMachine):
        def __init__(self):
            self._cache = []

        def add(self) -> None:
            self._cache.append(1)

    assert "Jobs._cache" in fault_after_a_command(Jobs)


@pytest.mark.parametrize("file", ["/srv/shop/reports.py", "/srv/gift-packages/serials.py"])
def test_name_does_not_excuse_a_module(monkeypatch, file):
    module = ModuleType(Path(file).stem)
    vars(module).update(__file__=file, issued=[])
    monkeypatch.setitem(sys.modules, module.__name__, module)
    assert "issued" in fault_after_a_command(edited(Till, apply=lambda self, operation: module.issued.append(1)))

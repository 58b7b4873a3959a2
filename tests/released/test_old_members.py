"""A renamed class member keeps working under its old name, also when a subclass overrides it."""

import pytest

from harness._compat.class_members import add_old_member


@pytest.fixture
def base():
    class Base:
        def __init__(self):
            self.count = 1

        def run(self):
            return self.new()

        def new(self):
            return ["base"]

    add_old_member(Base, "old", "new")
    add_old_member(Base, "number", "count")
    add_old_member(Base, "copy", "copy:copy")
    return Base


def test_old_names_read_and_write_the_new_members(base):
    one = base()
    one.number += 1
    assert (one.count, one.old(), base.old(one), one.copy().count) == (2, ["base"], ["base"], 2)


def test_overriding_the_old_method_overrides_the_new_one(base):
    class Old(base):
        def old(self):
            return ["old", *super().old()]

    class New(Old):
        def new(self):
            return ["new", *super().new()]

    class Unchanged(New):
        pass

    assert Old().run() == ["old", "base"]
    assert Unchanged().run() == ["new", "old", "base"]
    assert base().run() == ["base"]


def test_a_mixin_can_override_the_old_method(base):
    class Mixin:
        def old(self):
            return ["mixin", *super().old()]

    class Mixed(Mixin, base):
        pass

    assert Mixed().run() == ["mixin", "base"]


@pytest.mark.slow
def test_a_subclass_of_the_released_simulator_can_override_a_fault():
    from harness.worlds.simulated.world import SimulatedWorld
    from nemesis.faults import Fault
    from nemesis.plan import SECOND, Plan

    killed = []

    class Watching(SimulatedWorld):
        def kill(self, agents):
            killed.append(super().kill(agents))
            return killed[-1]

    Watching(Plan(duration_ns=SECOND // 4, faults=(Fault("kill", "one", at_ns=SECOND // 10),))).run()
    assert len(killed) == 1 and killed[0]

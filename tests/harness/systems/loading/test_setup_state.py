"""What ``setup`` stores reaches the other copies of a system."""

import pytest

from harness.systems.loading.setup_state import StateWatcher, restore
from harness.systems.system import System


def make_system():
    class Base(System):
        token = region = port = "base"

    class Store(Base):
        region = "subclass"

    system = Store()
    system.token = "instance"
    return system, Base


@pytest.mark.parametrize("classes", [False, True])
def test_changed_class_attribute_stays_behind_those_that_shadow_it(classes):
    original, base = make_system()
    watcher = StateWatcher(original)
    base.token = base.region = base.port = "changed"

    copy, copied_base = make_system()
    restore(copy, watcher.changes(), classes=classes)

    assert (copy.token, copy.region, copy.port) == ("instance", "subclass", "changed")
    assert copied_base.token == ("changed" if classes else "base")

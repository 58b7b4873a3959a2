"""A client catches its own exception class, wherever the nodes' code defines it."""

import itertools
import sys
from types import ModuleType

import pytest

from paxos_impl.library.failures import error_of, raised

DEFINITION = "class Error(Exception): ..."
LAYOUTS = {
    "inline": {"service": f"{DEFINITION}\nmake = lambda: Error()"},
    "imported": {"problems": DEFINITION, "service": "from problems import Error\nmake = lambda: Error()"},
    "qualified": {"troubles": DEFINITION, "service": "import troubles\nmake = lambda: troubles.Error()"},
}


def load(patch, sources):
    for name, source in sources.items():
        module = ModuleType(name)
        patch.setitem(sys.modules, name, module)
        exec(source, vars(module))
    return module


def is_caught(node, client):
    with pytest.MonkeyPatch.context() as patch:
        service = load(patch, node)
        try:
            raise service.make()
        except Exception as error:
            result = raised("find", error, "service")
    with pytest.MonkeyPatch.context() as patch:
        own = type(load(patch, client).make())
        return isinstance(error_of(result, "service"), own)


@pytest.mark.parametrize(("node", "client"), list(itertools.permutations(LAYOUTS, 2)))
def test_moved_exception_is_caught(node, client):
    assert is_caught(LAYOUTS[node], LAYOUTS[client])


@pytest.mark.parametrize("other", ["billing", "shutil"])
def test_namesake_is_not_caught(other):
    node = {"billing": DEFINITION, "service": f"import {other}\n{DEFINITION}\nmake = lambda: {other}.Error()"}
    assert not is_caught(node, LAYOUTS["inline"])

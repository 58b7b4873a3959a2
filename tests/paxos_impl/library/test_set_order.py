"""A command that depends on the order of a set fails on one machine too."""

# ruff: noqa: RUF012 (each machine gets a copy of its defaults)

import pytest

from paxos_impl import Cluster, NodeFailed, SetupError, StateMachine
from paxos_impl.process.safety.parts import make_parts


class Pool(StateMachine):
    free: set[str] = set("abcdefghijklmnopqrstuvwxyz")

    def tidy(self) -> list[str]:
        for name in list(self.free):
            self.free.discard(name.upper())
        names = set(self.free)
        names = sorted(names)
        names.pop()
        return list(names)


def pops(self) -> str:
    return self.free.pop()


def lists(self, names: list[str]) -> list[str]:
    return list(set(names))


def picks(self, taken: set[str]) -> str:
    left = self.free - taken
    return next(iter(left))


@pytest.mark.parametrize("method", [pops, lists, picks])
def test_plain_use_is_refused_at_the_start(method):
    with pytest.raises(SetupError, match="order of a set"):
        make_parts(type("Careless", (Pool,), {"take": method}))


def test_own_apply_only_gets_a_warning():
    with pytest.warns(RuntimeWarning, match="order of a set"):
        make_parts(type("Careless", (Pool,), {"apply": pops}))


def test_harmless_use_works():
    with Cluster(Pool) as cluster:
        assert cluster.client().call("tidy") == list("abcdefghijklmnopqrstuvwxy")


def test_hidden_use_makes_local_replicas_differ():
    class Hidden(Pool):
        def show(self) -> str:
            return str(self.free)

    def run():
        with Cluster(Hidden) as cluster:
            cluster.client().call("show")
            cluster.processes["r1"].join(30)

    with pytest.raises(NodeFailed, match="show"):
        run()

"""Watchers subscribe at a node only while it lags, and keep their streams until it has caught up."""

from types import SimpleNamespace

from harness.programs.clients.arrivals import MOST_WAITING, Arrivals
from harness.programs.clients.client import NOT_IN_LOAD, Client, Outcome


class Clients:
    running = True

    def __init__(self):
        self.outcome = Outcome("ok", answer=[])
        self.watches = []
        """The client and the version of each request."""

    def stream_client(self, position):
        return Client(NOT_IN_LOAD, len(self.watches), "stream")

    def ask(self, client, request, intended_ns):
        assert not client.replaced
        self.watches.append((client, request.value))
        return self.outcome

    def open_versions(self):
        return [version for client, version in self.watches if not client.replaced]


def at_lagging_node():
    clients = Clients()
    stream = SimpleNamespace(position=1, version=3, is_behind=True)
    return clients, stream, Arrivals(clients, stream)


def test_node_that_keeps_up_gets_no_watchers():
    clients, stream, arrivals = at_lagging_node()
    stream.is_behind = False
    arrivals.subscribe_if_behind(5)
    assert not clients.watches


def test_stream_is_read_again_only_when_the_node_has_reached_its_version():
    clients, stream, arrivals = at_lagging_node()
    for version in (5, 9):
        arrivals.subscribe_if_behind(version)
    first, second = clients.watches

    stream.version = 8
    arrivals.collect()
    assert clients.watches == [first, second, first]
    assert clients.open_versions() == [9]


def test_long_lag_keeps_only_the_latest_watchers():
    clients, _, arrivals = at_lagging_node()
    versions = list(range(10, 40))
    for version in versions:
        arrivals.subscribe_if_behind(version)
    assert clients.open_versions() == versions[-MOST_WAITING:]


def test_watcher_leaves_after_an_error():
    clients, _, arrivals = at_lagging_node()
    clients.outcome = Outcome("info", "reset")
    arrivals.subscribe_if_behind(5)
    assert not clients.open_versions()

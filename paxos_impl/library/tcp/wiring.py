"""Wiring: tells a node's agent and its TCP connections what they need to know about each other."""

from typing import Any

from msgspec.structs import force_setattr

from paxos_impl.errors import SetupError
from paxos_impl.library.admin.desk import ENROL, Desk
from paxos_impl.library.tcp.admission import Admission
from paxos_impl.library.tcp.node_network import NodeNetwork
from paxos_impl.library.tcp.roster import Roster
from paxos_impl.library.tcp.wire import LogPosition
from paxos_impl.messages import MALFORMED, NOT_LEADER, OK, Command
from paxos_impl.runtime.config import Config


def extend_config(config: Config, nodes: int) -> None:
    """Make this many nodes known. All parts of a running agent share the object, so it is changed in place.

    The acceptors remain the founders: only a decree changes who votes.
    """
    force_setattr(config, "names", tuple(f"r{node}" for node in range(nodes)))
    force_setattr(config, "proposers", tuple(range(nodes)))
    force_setattr(config, "learners", tuple(range(nodes)))


class Wiring:
    def __init__(self, admission: Admission) -> None:
        self._admission = admission

    def connect(self, network: NodeNetwork, desk: Desk) -> None:
        """Call it when the agent has been made."""
        self._network = network
        self._desk = desk
        desk.topics[ENROL] = self._enrol
        desk.agent.handlers[LogPosition] = self._admission.on_position
        self._admission.position = lambda: self._position_of(desk.context.log.durable)
        self._admission.on_roster_changed = self._on_roster_changed
        self._admission.on_cluster_identified = network.announce_roster

    def on_ready(self) -> None:
        self._admission.position_at_start = self._position_of(self._desk.context.log.end)

    def _position_of(self, offset: int) -> LogPosition:
        marker = self._desk.context.marker
        return LogPosition(marker.since if marker else 0, offset)

    def _on_roster_changed(self) -> None:
        extend_config(self._desk.config, len(self._admission.addresses))
        self._network.announce_roster()

    def _enrol(self, command: Command) -> tuple[str, Any]:
        """A new address closes the newcomer's connection too, so it gets this answer at its second attempt."""
        if not self._desk.leads():
            return NOT_LEADER, "it is no longer the leader"
        try:
            node = self._admission.enrol(str(command.value))
        except SetupError as error:
            return MALFORMED, str(error)
        admission = self._admission
        is_member = any(node in members for members in self._desk.local.members().since(0))
        return OK, Roster(admission.founders, admission.addresses, has_served=is_member or admission.has_met(node))

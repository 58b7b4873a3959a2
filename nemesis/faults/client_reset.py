"""A client's connection is reset after the node has acted on a request, and before the reply arrives."""

from collections.abc import Mapping, Sequence

from nemesis.backend_interface import AgentView, Evidence, Parameter
from nemesis.draws import Draw
from nemesis.faults.clients import client_host
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import CLIENTS, Link, OnLinks, OnMessages
from nemesis.faults.steps import Active, Nodes
from nemesis.faults.traits import Trait


class ClientReset(OnMessages):
    effect = "dropped"
    stage = 7
    may_reset = True

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        return copies

    def resets_connection(self) -> bool:
        if self.limit_reached() or self.draw() >= self.probability:
            return False
        self.count_effect()
        return True

    @classmethod
    def links(
        cls,
        params: Mapping[str, Parameter],
        agents: Sequence[AgentView],
        targets: Sequence[int],
        *,
        leader: int | None,
        draw: Draw,
        clients: bool,
    ) -> tuple[list[Link], list[list[int]]]:
        return [(node, CLIENTS) for node in targets], []


class _Steps(OnLinks):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        client_host(nodes)  # raises unless the backend has such clients
        return super().inject(active, nodes)


KIND = Kind(
    "client_reset",
    "clients",
    "Resets a client's TCP connection in place of delivering the target's reply, so the client cannot know whether its "
    "request has taken effect. With `--system` only.",
    "reset client connections in place of {probability:.0%} of the replies of {targets}",
    {
        "probability": ParameterSpec(0.5, 0.0, 1.0, about="the fraction of replies that are lost"),
        "limit": ParameterSpec(0, 0, 1_000_000, about="lose only this many replies in total; 0: no limit"),
    },
    on_messages=ClientReset,
    steps=_Steps(ClientReset),
    traits=Trait.RESETS_CLIENTS | Trait.DELAYS_MESSAGES,
    words=Words(
        "replies of {who} were lost to connection resets",
        noun="loss of replies",
        plain_noun="loss of replies to clients",
    ),
)

"""Faults that act through a system's clients.

These are operator actions, surges of load, and clients that stall or are cut off.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol, runtime_checkable

from nemesis.backend_interface import Evidence, LinkRule, NotSupported, Parameter
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import CLIENTS
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.faults.traits import Trait

RUNNING, DONE = "running", "done"
"""Outcomes of an action.

Any other outcome is the error that it raised; its effect is then unknown, as after a timeout.
"""
TRICKLE, HOLD, RELEASE = "trickle", "hold", "release"
"""Commands for the load: send no bursts, send nothing, and go on as usual."""
CODE_ERRORS = ("NameError", "ImportError", "ModuleNotFoundError")
"""Errors that show a mistake in the action's own code."""
MAX_VALUE_BYTES = 1 << 22
MAX_RECENT = 100
READ_BACK = "value_read_back"
"""In the evidence of a surge with ``trial``: whether a value of its size was written and read back."""
EVERY_OPERATION = "*"
PAUSED_LOAD = "paused_load"
UNANSWERED = "unanswered"
"""In the clients' report, if their keys cannot retire: the most changes without an answer that one key has."""


@runtime_checkable
class ClientHost(Protocol):
    """A backend that runs the clients of a system file."""

    def send_to_clients(self, word: str) -> None: ...

    def client_report(self) -> Mapping[str, Any]:
        """The latest report of the process that runs the clients."""


def client_host(nodes: Nodes) -> ClientHost:
    if not isinstance(nodes.backend, ClientHost):
        raise NotSupported("this fault needs the clients of a system file; use --system")
    return nodes.backend


def action_key(fault: int, node: int) -> str:
    """The key of an action's outcome in the clients' report."""
    return f"{fault}/{node}"


class RunAction(Steps):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = client_host(nodes)
        for node in active.targets:
            host.send_to_clients(f"act {action_key(active.index, node)} {active.params['name']} {node}")
        return {}

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if "unsupported" in active.evidence:
            return {}
        reported = client_host(nodes).client_report().get("actions", {})
        outcomes = {
            name: reported.get(action_key(active.index, node), RUNNING)
            for node, name in zip(active.targets, active.names, strict=True)
        }
        failed = {name: outcome for name, outcome in outcomes.items() if outcome not in (RUNNING, DONE)}
        mistakes = {name: error for name, error in failed.items() if error.startswith(CODE_ERRORS)}
        evidence = {"outcomes": outcomes, "raised": failed, "given_up": mistakes}
        return {key: value for key, value in evidence.items() if value}

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return len(evidence.get("given_up", ())) < len(targets)


class PauseClients(Steps):
    effect_key = "clients_paused"

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = client_host(nodes)
        for node in active.targets:
            host.send_to_clients(f"pause {node}")
        return {"paused_before": host.client_report().get("paused", 0)}

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if "paused_before" not in active.evidence:
            return {}
        host = client_host(nodes)
        for node in active.targets:
            host.send_to_clients(f"resume {node}")
        return {"clients_paused": host.client_report().get("paused", 0) - active.evidence["paused_before"]}


class Surge(Steps):
    effect_key = "operations"

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        host = client_host(nodes)
        for node in active.targets:
            host.send_to_clients(_surge_command(active.index, node, active.params))
        return {}

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        if "unsupported" in active.evidence:
            return {}
        host = client_host(nodes)
        host.send_to_clients(f"end_surge {active.index}")
        report = host.client_report()
        evidence = {"operations": report.get("surges", {}).get(str(active.index), 0)}
        if active.params["trial"]:
            evidence[READ_BACK] = str(active.index) in report.get(READ_BACK, ())
        if active.params["solo"] or active.params["rival"] or active.params["recent"]:
            evidence[PAUSED_LOAD] = True
        return evidence

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return PAUSED_LOAD in evidence or super().took_effect(targets, evidence)


def _surge_command(key: int, node: int, params: Mapping[str, Parameter]) -> str:
    if params["trial"]:
        return f"try_size {key} {node} {params['value_bytes']}"
    if params["recent"]:
        return f"read_recent {key} {node} {params['recent']}"
    if params["solo"]:
        command = f"solo {key} {node} {params['per_second']} {params['solo']}"
        return f"{command} {params['idle_ns']} {params['shares_keys']}" if params["idle_ns"] else command
    if params["rival"]:
        return f"rival {key} {params['idle_ns']} {params['rival']}"
    command = "surge {} {} {clients} {per_second} {reads} {together}".format(key, node, **params)
    return f"{command} {params['value_bytes']}" if params["value_bytes"] else command


class CutClients(Steps):
    effect_key = "dropped"

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        client_host(nodes)  # raises unless the backend has such clients
        links = [link for node in active.targets for link in ((CLIENTS, node), (node, CLIENTS))]
        drop_all: dict[str, Parameter] = {"probability": 1.0, "limit": 0}
        return nodes.backend.add_links([LinkRule(active.index, "drop", *link, drop_all, active.key) for link in links])

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.remove_links(active.index)


ACTION = Kind(
    "action",
    "clients",
    "Calls one of the `actions` of the system file for the target. Its outcome is recorded when the fault ends.",
    "{name} {targets}",
    {"name": ParameterSpec("", about="one of the system's `actions`")},
    steps=RunAction(),
    traits=Trait.RUNS_ACTION,
    words=Words("`{action}` was called for {who}", plain_noun="operator action", shows_parameters=False),
)
CLIENT_PAUSE = Kind(
    "client_pause",
    "clients",
    "Each client of the target pauses after its next successful operation, keeping any lock that it holds. "
    "Background threads of its library keep running. With `--system` only.",
    "pause the clients of {targets}",
    steps=PauseClients(),
    traits=Trait.PAUSES_CLIENTS | Trait.ONLY_TIMING | Trait.MILD,
    words=Words("the clients of {who} were paused"),
)
CLIENT_PARTITION = Kind(
    "client_partition",
    "clients",
    "Cuts the target off from all clients, so that their sessions and leases there expire. With `--system` only.",
    "cut the clients off from {targets}",
    steps=CutClients(),
    traits=Trait.CUTS_OFF_CLIENTS | Trait.MILD,
    words=Words("{who} {was} cut off from the clients"),
)
SURGE = Kind(
    "surge",
    "clients",
    "Extra clients send a burst of requests, by default writes, to the target. With `--system` only, and only for "
    "workloads whose clients hold no state.",
    "send {targets} up to {per_second} more requests/s from {clients} clients",
    {
        "clients": ParameterSpec(16, 1, 1000, about="extra clients at each target"),
        "per_second": ParameterSpec(250, 1, 1_000_000, about="operations per second, over all these clients"),
        "reads": ParameterSpec(0.0, 0.0, 1.0, about="the share of them that read recently written keys"),
        "together": ParameterSpec(1, 1, 1000, about="how many of them start at the same moment"),
        "value_bytes": ParameterSpec(0, 0, MAX_VALUE_BYTES, about="pad the values written to registers to this size"),
        "trial": ParameterSpec(0, 0, 1, about="1: only write one such value to a new key, and note if it reads back"),
        "solo": ParameterSpec(
            "", about="pause the load, and let one client call this operation on new keys; `*`: each"
        ),
        "rival": ParameterSpec("", about="pause the load, and call this operation on the key of the last solo call"),
        "idle_ns": ParameterSpec(
            0, 0, 1 << 62, about="the rival's wait before its first call, or the pause that solo calls slow down to, ns"
        ),
        "shares_keys": ParameterSpec(0, 0, 1, about="1: solo calls with `idle_ns` use the keys of the usual load"),
        "recent": ParameterSpec(0, 0, MAX_RECENT, about="pause the load, and read the keys of so many latest changes"),
    },
    steps=Surge(),
    traits=Trait.ADDS_REQUESTS | Trait.ONLY_TIMING | Trait.MILD | Trait.BACKGROUND,
    words=Words("{who} got a surge of requests", plain_noun="load spike", shows_parameters=False),
)

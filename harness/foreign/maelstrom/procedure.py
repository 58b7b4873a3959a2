"""The figures of a Maelstrom run that the Gossip Glomers challenges ask for, and the nodes' protocol mistakes."""

import os
from pathlib import Path

import msgspec

from harness.record.results import Results
from harness.record.rows import FaultEvent, RecordedRun

MISTAKES_SHOWN = 10


class Figures(msgspec.Struct, frozen=True):
    operations: int
    succeeded: float
    """The share of the operations that succeeded, which Maelstrom calls availability."""
    messages_per_operation: float
    """Counts messages between nodes and services, like Maelstrom's ``:net :servers :msgs-per-op``."""
    messages: int
    client_messages: int
    stable_latency_ms: dict[str, float]
    """For sets and broadcasts, by quantile: how long after its acknowledgement an element was missing in some read."""
    own_delay_ms: dict[str, float]
    """The message latency that the harness itself added, by quantile."""
    load: float
    """The machine's one-minute load average at the end of the run."""

    def lines(self) -> list[str]:
        lines = [
            f"messages   {self.messages_per_operation:g} per operation between nodes and services "
            f"({self.messages:,} in all)",
            f"succeeded  {self.succeeded:.2%} of {self.operations:,} operations",
        ]
        if self.stable_latency_ms:
            named = {"0.5": "median", "0.95": "95 %", "0.99": "99 %", "1": "maximum"}
            latencies = ", ".join(f"{name} {self.stable_latency_ms[key]:g} ms" for key, name in named.items())
            lines.append(f"stable     {latencies} after the acknowledgement")
        if delay := self.own_delay_ms:
            lines.append(
                f"host       delayed 99 % of messages by less than {delay['p99']:g} ms (load average {self.load:g})"
            )
        return lines


def notes(run: RecordedRun, kind: str) -> list[FaultEvent]:
    return [row for row in run.faults() if not row.is_planned and row.kind == kind]


def figures_of(directory: Path, results: Results) -> Figures:
    network = next((row.evidence for row in reversed(notes(RecordedRun(directory), "network"))), {})
    counts = network.get("messages", {})
    by_type = results.counts.get("by_type", {})
    operations = sum(by_type.get(kind, 0) for kind in ("ok", "fail", "info"))
    messages = counts.get("between_nodes", 0) + counts.get("with_services", 0)
    stats = next((check.stats for check in results.checks if check.name == "linearizability"), {})
    return Figures(
        operations=operations,
        succeeded=round(by_type.get("ok", 0) / max(1, operations), 5),
        messages_per_operation=round(messages / max(1, operations), 2),
        messages=messages,
        client_messages=counts.get("with_clients", 0),
        stable_latency_ms=stats.get("stable_latency_ms", {}),
        own_delay_ms=network.get("own_delay_ms", {}),
        load=round(os.getloadavg()[0], 1),
    )


def mistakes_of(directory: Path) -> list[str]:
    """The nodes' distinct protocol mistakes: "n0, n1: …"."""
    nodes: dict[str, list[str]] = {}
    for row in notes(RecordedRun(directory), "mistake"):
        nodes.setdefault(row.evidence["text"], []).extend(row.targets)
    return [f"{', '.join(sorted(set(names)))}: {text}" for text, names in nodes.items()][:MISTAKES_SHOWN]

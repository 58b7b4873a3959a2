"""Check that the nodes' states have converged, for the check ``agreement``.

The harness calls the system's ``digest`` on every node in each verification, and after the final reads (``facts.py``).
Each time it polls until the digests agree or its time is up, and records one row with this evidence:

* ``digests`` and ``errors``: what each node returned or raised, by its name.
* ``stable``: whether the digests had stopped changing. Only then does a difference prove divergence.
* ``waited_s``: how long the harness polled.
"""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.checks.damaged_disks import lasting_damage
from harness.programs.checks.facts import notes, verifications
from harness.record.excuses import Excuse, notable
from harness.record.results import Violation
from harness.record.rows import FaultEvent
from harness.text.abridging import shortened
from harness.text.lists import joined
from harness.text.masking import masked
from nemesis.recovery.verification import DEAD_CONNECTIONS

MAX_VALUE_LENGTH = 100
"""Messages shorten longer values."""


class DigestComparison(NamedTuple):
    violation: Violation | None = None
    gap: str = ""
    """Why the digests prove nothing."""
    summary: str = ""
    excused: tuple[Excuse, ...] = ()


def compare_digests(case: Case) -> DigestComparison:
    rows = [_comparison_in(row) for row in verifications(case) if row.evidence.get("digests")]
    rows += notes(case, "digests")
    if not rows:
        return DigestComparison(gap="the run ended before the state digests were compared")
    gap = ""
    compared = 0
    for row in rows:
        nodes_by_digest: dict[str, list[str]] = {}
        for node, digest in row.evidence["digests"].items():
            nodes_by_digest.setdefault(digest, []).append(node)
        if len(nodes_by_digest) > 1 and row.evidence["stable"]:
            return DigestComparison(_states_differ(row, nodes_by_digest))
        if len(nodes_by_digest) > 1 and row is rows[-1]:
            gap = "the state digests kept changing after the load stopped"
            gap += "; exclude timestamps and similar values from digest()"
        compared = max(compared, len(row.evidence["digests"]))
    needed = min(2, len(case.roster.names))
    if compared < needed:
        node, error = next(iter(rows[-1].evidence["errors"].items()), ("", ""))
        gap = f"digest() failed on {node}: {error}" if node else "digest() returned a value for fewer than two nodes"
    excused = tuple(_missing_digests(case, rows))
    summary = f"state digests equal on {compared} of {len(case.roster.names)} nodes"
    return DigestComparison(gap=gap, summary=summary, excused=excused)


def _comparison_in(verification: FaultEvent) -> FaultEvent:
    """The verification's row, with the nested evidence of its digest comparison moved to the top level."""
    cut_off = verification.evidence.get(DEAD_CONNECTIONS, ())
    return replace(verification, evidence=verification.evidence["digests"] | {DEAD_CONNECTIONS: cut_off})


def _missing_digests(case: Case, rows: list[FaultEvent]) -> Iterator[Excuse]:
    """Yield an excuse for each failed call of ``digest()``.

    A failure in the last comparison is notable, because nothing then shows that the node has caught up.
    """
    for row in rows:
        for node, error in row.evidence["errors"].items():
            text = f"digest() failed on {node}: {error}"
            if row is rows[-1] and not lasting_damage(case, node, row.time_ns):
                yield notable("state/not-compared", f"the final state was not compared, because {text}", masked(error))
            else:
                yield Excuse("state/no-digest", text)


def _states_differ(row: FaultEvent, nodes_by_digest: dict[str, list[str]]) -> Violation:
    digests = sorted(nodes_by_digest, key=lambda digest: len(nodes_by_digest[digest]))
    values = tuple(shortened(digest, MAX_VALUE_LENGTH) for digest in digests)
    sides = [nodes_by_digest[digest] for digest in digests]
    described = ", ".join(f"`{value}` on {joined(nodes)}" for value, nodes in zip(values, sides, strict=True))
    after = "the final reads" if row.kind == "digests" else "the load was held, with no fault active"
    if cut_off := row.evidence.get(DEAD_CONNECTIONS):
        after = f"the load was held, with dead connections to {joined(cut_off)}, although new ones worked"
        described += "; check that connections between nodes have a timeout or TCP keepalive"
    text = f"Divergence: the state digests still differ {row.evidence['waited_s']:.0f} s after {after}: {described}"
    minority = tuple(sides[0])
    return Violation("agreement/states-differ", text, row.time_ns, agents=minority, values=values, anomaly="Divergence")

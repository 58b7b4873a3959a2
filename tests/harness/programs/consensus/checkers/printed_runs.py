"""Records what three replicas print, in many styles, through the capture and the masking of a real run."""

import os
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import msgspec

from harness.backends.output import OutputLog
from harness.programs.consensus import system as consensus
from harness.record.redaction.masking import Mask
from harness.record.rows import FaultEvent
from harness.record.store import write_environment, write_plan, write_rows
from harness.record.unmasked_logs import keeping_unmasked_logs
from harness.runs.checking import check_run
from harness.runs.run import scrub
from harness.systems.loading import declared
from harness.systems.loading.find import load
from harness.systems.loading.secret_values import secrets_of
from nemesis.plan import SECOND, Cluster, Plan, SystemUsed

NODES = ("n1", "n2", "n3")
INSTANCES = 4
HEALED_S = 3
ENDED_S = 20
BUGS = ("disagreement", "premature", "rollback", "panic", "assertion", "forbidden")
SYSTEM = r"""
from harness import Consensus

def no_gaps(run):
    for line, match in run.grep(r"skipped slot=(\d+)"):
        yield run.violation(f"{line.node} printed {line.text}", line)

class Replicas(Consensus):
    nodes = 3
    learned = r"learned slot=(?P<instance>\d+) (?P<value>VALUE)"
    promised = r"^promised ballot=(?P<ballot>\d+)$"
    accepted = r"accepted slot=(?P<instance>\d+) ballot=(?P<ballot>\d+) (?P<value>VALUE)"
    agreement = {"entry": r"applied slot=(?P<key>\d+) (?P<value>VALUE)"}
    never_decreases = {"ballot": r"promised ballot=(?P<value>\d+)"}
    checkers = (no_gaps,)

    def command(self, node, cluster): ...
"""


class Print(NamedTuple):
    at_s: float
    node: str
    text: str
    """It has ``{}`` for the instance."""
    instance: int = 0


@dataclass(frozen=True)
class Style:
    encoding: str = "utf-8"
    instance_format: str = "d"
    before: str = ""
    after: str = "\n"
    separator: str | None = None
    """If it is set, the steps of one moment share a line."""
    write_bytes: int = 1 << 20
    noise: bytes = b""
    """It goes to another stream after each write."""
    ends_last_line: bool = True
    lost_bytes: int = 0
    """A kill cuts these from the last line."""


def ballot_of(instance: int) -> int:
    return 7_000_001 + instance // 2


def value_of(instance: int) -> str:
    return f"Müller{1000001 + instance}"


def prints_of(verb: str, bug: str = "", bad_instance: int = 0) -> list[Print]:
    """Each ballot decides two instances. ``verb``: learned for the checks of a Consensus, applied for ``agreement``."""
    prints = []
    for instance in range(INSTANCES):
        at_s, ballot, value = 1 + instance // 2 * 4, ballot_of(instance), value_of(instance)
        is_bad = instance == bad_instance
        for node in NODES:
            if instance % 2 == 0:
                prints.append(Print(at_s, node, f"promised ballot={ballot}"))
            if not (is_bad and bug == "premature" and node != "n1"):
                prints.append(Print(at_s + 1, node, f"accepted slot={{}} ballot={ballot} {value}", instance))
            learned = value.replace("ü", "ö") if is_bad and bug == "disagreement" and node == "n3" else value
            prints.append(Print(at_s + 2, node, f"{verb} slot={{}} {learned}", instance))
            other_verb = "applied" if verb == "learned" else "learned"
            prints.append(Print(at_s + 1.5, node, f"{other_verb} slot={{}} {value}", instance))
    last_words = {
        "rollback": f"promised ballot={ballot_of(0)}",
        "panic": "panic: index out of range",
        "assertion": '{{"antithesis_assert": {{"assert_type": "always", "message": "größer", "condition": false}}}}',
        "forbidden": "skipped slot=1234567",
    }
    if bug in last_words:
        prints.append(Print(6.2, "n3", last_words[bug]))
    return sorted(prints, key=lambda one: one.at_s)


def plain_text(one: Print) -> str:
    return one.text.format(one.instance)


def _lines(prints: list[Print], style: Style) -> list[tuple[float, str]]:
    lines = []
    for at_s, same_moment in groupby(prints, key=lambda one: one.at_s):
        texts = [one.text.format(format(one.instance, style.instance_format)) for one in same_moment]
        if style.separator is not None:
            texts = [style.separator.join(texts)]
        lines += [(at_s, style.before + text + style.after) for text in texts]
    if not style.ends_last_line:
        at_s, text = lines.pop()
        lines.append((at_s, text.rstrip("\r\n")))
    return lines


def _print(log_path: Path, prints: list[Print], style: Style, mask: Mask) -> None:
    now_s = 0.0
    log = OutputLog(log_path, {}, started_ns=0, now_ns=lambda: round(now_s * SECOND), decimals=6)
    log.mask = mask
    byte_order_mark = "".encode(style.encoding)
    lines = _lines(prints, style)
    for position, (now_s, text) in enumerate(lines):  # noqa: B007 (the log's clock reads it)
        data = text.encode(style.encoding)
        if position:
            data = data.removeprefix(byte_order_mark)
        if position == len(lines) - 1:
            data = data[: len(data) - style.lost_bytes]
        for begin in range(0, len(data), style.write_bytes):
            log.take(data[begin : begin + style.write_bytes], stream="stdout")
            log.take(style.noise, stream="stderr")
    now_s = ENDED_S
    log.end()
    log.close()


def _write_notes(directory: Path, used: SystemUsed, killed: dict[str, float]) -> None:
    system = load(used)
    patterns = {name: getattr(system, name) for name in consensus.PATTERNS}
    declaration = consensus.Declaration(dict.fromkeys(NODES, ""), needed={"": 2}, waived=("progress",), **patterns)
    usual = [
        (-1, consensus.NOTE, msgspec.to_builtins(declaration)),
        (-1, declared.NOTE, msgspec.to_builtins(declared.declared_by(system))),
        (0, "load", {"began_ns": record_ns(0)}),
        (HEALED_S, "heal", {}),
        (ENDED_S, "alive", {node: [] for node in NODES if node not in killed}),
        (ENDED_S, "network", {}),
    ]
    rows = [FaultEvent(record_ns(at_s), "note", -1, kind, (), evidence) for at_s, kind, evidence in usual]
    rows += [FaultEvent(record_ns(at_s), "note", -1, "exit", (node,), {"code": -9}) for node, at_s in killed.items()]
    write_rows(directory, [], sorted(rows, key=lambda row: row.time_ns), {})


def record_ns(seconds: float) -> int:
    return round((100 + seconds) * SECOND)


def checked_run(directory, prints, styles=None, value=r"\w+", shell=None, killed=None):
    """The results of ``torture check`` in a shell that lacks the variables ``shell``, which the run has had."""
    (directory / "logs").mkdir(parents=True)
    used = SystemUsed("replicas.py", text=SYSTEM.replace("VALUE", value), plugin="consensus", directory=str(directory))
    plan = Plan(cluster=Cluster("system"), system=used, settle_ns=5 * SECOND)
    write_plan(directory, plan)
    write_environment(directory, {"backend": "virtual"})
    _write_notes(directory, used, killed or {})
    with patch.dict(os.environ, shell or {}, clear=True), keeping_unmasked_logs(directory):
        mask = Mask(secrets_of(plan))
        for node in NODES:
            own = [one for one in prints if one.node == node]
            _print(directory / "logs" / f"{node}.1.log", own, (styles or {}).get(node, Style()), mask)
        scrub(plan, directory, mask)
    with patch.dict(os.environ, clear=True):
        return check_run(directory)

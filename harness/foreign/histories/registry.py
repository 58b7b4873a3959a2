"""The history formats. To add one, write a module and register it here."""

import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from harness.foreign.histories import etcd_report, jepsen_edn, jepsen_log, native, prefixed, table
from harness.foreign.histories.events import Fails
from harness.foreign.histories.json_records import PYTHON_LITERAL
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask


class Format(NamedTuple):
    about: str
    tells: Callable[[str], bool]
    """Given the beginning of a file, returns whether the file has this format. Formats are tried in order."""
    blocks: Callable[[BinaryIO, ReadTask], Iterator[Block]]
    fails: Fails = "did-not-happen"
    """The default meaning of a failed compare-and-set."""
    jepsen: bool = False
    """If true, a nil read means unknown, as in Knossos, and a completion's value overrides the invocation's."""
    joint_blocks: Callable[[Iterable[tuple[Path | str, BinaryIO]], ReadTask], Iterator[Block]] | None = None
    """Replaces ``blocks`` if a history's files must be read together. It gets them with their names."""


_JSON = re.compile(
    r'(?:[\s,\[{]|//[^\n]*\n|#[^\n]*\n)*"(?:[^"\\]|\\.)*"\s*:\s*(?=["\d\[{-]|true|false|null|NaN|-?Infinity|$)',
    re.DOTALL,
)
"""The start of a JSON text: a quoted field name and a colon."""
_EDN = re.compile(r"(?:\s|,|;[^\n]*\n|\^\S+)*(?:#_|#[\w.]+)?\s*[\[({#]")


FORMATS: dict[str, Format] = {
    "etcd-report": Format(
        "reports of etcd's robustness tests: `client-*/operations.json` and `watch.json`",
        etcd_report.matches,
        etcd_report.blocks,
        joint_blocks=etcd_report.joint_blocks,
    ),
    "jepsen-log": Format(
        "Jepsen's logs, also as JSON, and its `history.txt`",
        jepsen_log.matches,
        jepsen_log.blocks,
        "differed",
        jepsen=True,
    ),
    "native": Format(
        "JSON lines or arrays, with one record per event or per operation",
        lambda head: (_JSON.match(head) or PYTHON_LITERAL.match(head)) is not None,
        native.blocks,
    ),
    "table": Format("CSV, TSV and spreadsheet exports", table.matches, table.blocks),
    "log": Format("JSON or EDN records inside the lines of a log", prefixed.matches, prefixed.blocks),
    "edn": Format(
        "`history.edn` of Jepsen, Knossos and Maelstrom",
        lambda head: _EDN.match(head) is not None,
        jepsen_edn.blocks,
        jepsen=True,
    ),
}

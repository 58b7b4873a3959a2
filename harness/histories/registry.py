"""The formats of histories. A new one is a file of its own and a line here."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import BinaryIO, NamedTuple

from harness.histories import etcd_report, jepsen_edn, jepsen_log, native, prefixed, table
from harness.histories.events import Fails
from harness.histories.pairing import Block
from harness.histories.task import Task


class Format(NamedTuple):
    about: str
    tells: Callable[[str], bool]
    """Whether a text that begins like this is of the format; asked in the order of the list."""
    blocks: Callable[[BinaryIO, Task], Iterator[Block]]
    fails: Fails = "did-not-happen"
    """What a failed compare-and-set means, unless the user says."""
    jepsen: bool = False
    """Reading nothing means that the value is not known, as to Knossos; the value that a completion names counts."""


_JSON = re.compile(
    r'(?:[\s,\[{]|//[^\n]*\n|#[^\n]*\n)*"(?:[^"\\]|\\.)*"\s*:\s*(?=["\d\[{-]|true|false|null|NaN|-?Infinity|$)',
    re.DOTALL,
)
"""How a text of JSON begins: with the name of a field, in quotation marks and with a colon behind it."""
_EDN = re.compile(r"(?:\s|,|;[^\n]*\n|\^\S+)*(?:#_|#[\w.]+)?\s*[\[({#]")


FORMATS: dict[str, Format] = {
    "etcd-report": Format(
        "reports of etcd's robustness tests: `client-*/operations.json`", etcd_report.tells, etcd_report.blocks
    ),
    "jepsen-log": Format(
        "Jepsen's logs, also as JSON, and its `history.txt`",
        jepsen_log.tells,
        jepsen_log.blocks,
        "differed",
        jepsen=True,
    ),
    "native": Format(
        "JSON: lines, arrays, or a map that holds one; of events or whole operations",
        lambda head: (_JSON.match(head) or native.PYTHON.match(head)) is not None,
        native.blocks,
    ),
    "table": Format("CSV, TSV and what spreadsheets make of them", table.tells, table.blocks),
    "log": Format("JSON or EDN behind other words in the lines of a log", prefixed.tells, prefixed.blocks),
    "edn": Format(
        "Jepsen's and Knossos' `history.edn`: a map a line, or all in a vector, list or field of a map",
        lambda head: _EDN.match(head) is not None,
        jepsen_edn.blocks,
        jepsen=True,
    ),
}
"""Name -> format."""

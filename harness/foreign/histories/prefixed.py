"""Records inside a program's log, such as ``12:00:01 INFO {"type": "invoke", …}``.

The prefix of each line is dropped.
"""

import io
import re
from collections.abc import Iterator
from typing import BinaryIO

from harness.foreign.histories import jepsen_edn, native
from harness.foreign.histories.pairing import Block
from harness.foreign.histories.task import ReadTask

_PREFIX = r'^[^{"#\nA-Za-z0-9]*+[A-Za-z0-9][^{"#\n]*+'
"""Text with a letter or digit, and without a brace, a quote or a comment sign."""
_JSON = re.compile(_PREFIX + r'(\{\s*"[^"]+"\s*:.*\})\s*$', re.MULTILINE)
_EDN = re.compile(_PREFIX + r"(\{\s*:[\w-]+ .*\})\s*$", re.MULTILINE)
_EVENT = re.compile(r'"?:?\b(type|f|op|operation|start|call)\b"?', re.IGNORECASE)


def matches(head: str) -> bool:
    return _pattern(head) is not None


def _pattern(head: str) -> re.Pattern[str] | None:
    for pattern in (_JSON, _EDN):
        records = pattern.findall(head)
        if records and all(_EVENT.search(record) for record in records[:20]):
            return pattern
    return None


def blocks(file: BinaryIO, task: ReadTask) -> Iterator[Block]:
    text = file.read().decode(errors="replace")
    pattern = _pattern(text.lstrip()[: 1 << 16]) or _JSON
    matches = map(pattern.match, text.split("\n"))
    records = [match[1] if match else "" for match in matches]  # empty lines keep the line numbers right
    task.note("records were extracted from log lines; other lines were skipped")
    read_blocks = native.blocks if pattern is _JSON else jepsen_edn.blocks
    yield from read_blocks(io.BytesIO("\n".join(records).encode()), task)

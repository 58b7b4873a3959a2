"""The file of known findings: TOML that people read, comment and commit. Adding an entry leaves the rest as it is."""

import json
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated

import msgspec
from msgspec.structs import replace

from harness.errors import UserError, writing_to
from harness.failures.findings.crash_output import is_generic
from harness.failures.findings.signature import Cause, Signature
from harness.host.files import write_atomically
from harness.stored.symptoms import may_quote_generic_line, without_former_spelling
from nemesis.faults import KINDS
from nemesis.plan.reproducer import Symptom
from nemesis.suggest import unknown_name

MAX_BYTES = 4 << 20
HEADER = """\
# Known findings, for `torture simulate --known FILE`. They are counted, but do not fail the build.
# A failure is known if it has one of an entry's symptoms, and its cause. In a message, * stands for any text.
# Delete an entry when its bug is fixed.
"""


class Known(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    name: str
    symptoms: Annotated[tuple[Symptom, ...], msgspec.Meta(min_length=1)]
    cause: Cause
    note: str = ""

    @property
    def signature(self) -> Signature:
        return Signature(self.symptoms, self.cause, has_wildcards=True)


class _File(msgspec.Struct, forbid_unknown_fields=True):
    finding: list[Known] = []


def read_known(path: Path) -> list[Known]:
    """Raises UserError if the file cannot be read, or if any of it is not understood."""
    return parse_known(_text(path), path)


def add_known(path: Path, entry: Known) -> bool:
    """Append the entry, and create the file if necessary. Returns False if the file has that signature already."""
    symptoms = dict.fromkeys(map(without_former_spelling, entry.symptoms))
    entry = replace(entry, symptoms=tuple(symptoms))
    text = _text(path) if path.exists() else ""
    if any(one.signature == entry.signature for one in parse_known(text, path)):
        return False
    newline = "\r\n" if "\r\n" in text else "\n"
    lines = [
        (text or HEADER).rstrip(),
        "",
        "[[finding]]",
        f"name = {_quoted(entry.name)}",
        f"note = {_quoted(entry.note)}",
    ]
    for name, records in (("symptoms", entry.symptoms), ("cause", entry.cause)):
        lines += [f"{name} = [", *(f"  {_inline_table(record)}," for record in records), "]"]
    extended = newline.join(lines) + newline
    parse_known(extended, path)
    with writing_to(path):
        write_atomically(path, extended.encode(), sync=True)
    return True


def broad_entry_warnings(entries: Sequence[Known]) -> Iterator[str]:
    """Yield a warning for each entry that has nothing but a generic line."""
    for entry in entries:
        broad = [
            one for one in entry.symptoms if may_quote_generic_line(one) and not one.place and is_generic(one.message)
        ]
        if broad:
            yield (
                f"the known finding {entry.name!r} matches any crash with its cause that ends in `{broad[0].message}`; "
                "to narrow it, delete the entry, and add a new run of that bug with `torture known`"
            )


def _text(path: Path) -> str:
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise UserError(
            f"cannot read the known findings in {path}: {error.strerror}; start with an empty file, or create one with "
            "`torture known FILE RUN`"
        ) from None
    if len(data) > MAX_BYTES:
        raise UserError(f"{path} is larger than the limit of {MAX_BYTES >> 20} MB; is it the file of known findings?")
    try:
        return data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise UserError(f"{path}, line {line}: the text is neither UTF-8 nor UTF-16; save it as UTF-8") from None


def parse_known(text: str, path: Path) -> list[Known]:
    """``path`` is for messages. Raises UserError."""
    try:
        entries = msgspec.convert(tomllib.loads(text), _File).finding
    except (ValueError, RecursionError, msgspec.ValidationError) as error:
        raise UserError(f"{path} is not a valid file of known findings: {error}") from None
    for entry in entries:
        for step in entry.cause:
            if step.fault not in KINDS:
                raise UserError(f"{path}, finding {entry.name!r}: {unknown_name('fault', step.fault, KINDS)}")
    return entries


def _inline_table(record: msgspec.Struct) -> str:
    fields = ", ".join(f"{name} = {_quoted(value)}" for name, value in msgspec.to_builtins(record).items())
    return f"{{ {fields} }}"


def _quoted(value: str | int) -> str:
    """TOML's basic strings are those of JSON, except that DEL must be escaped too."""
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")

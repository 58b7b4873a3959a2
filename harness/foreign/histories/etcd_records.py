"""The records in a report of etcd's robustness tests, in its old and its new format."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.foreign.histories.events import FormatError

Record = Mapping[str, Any]
HASHED_FROM_BYTES = 20
_FNV_BASIS = 0x811C9DC5
_FNV_PRIME = 0x01000193


@contextmanager
def reading_record(path: Path | str, line: int) -> Iterator[None]:
    """Report a record with a missing field, or one of the wrong type, as a FormatError."""
    try:
        yield
    except KeyError as error:
        raise FormatError(path, line, f"this record of an etcd report lacks the field {error}") from None
    except (AttributeError, TypeError, ValueError) as error:
        raise FormatError(path, line, f"this is not a record of an etcd report: {error}") from None


def value_or_hash(value: Any) -> Any:
    """A short value, or the hash of a long one. Reports hash long values, except in the requests of transactions."""
    if not isinstance(value, Mapping):
        return value
    text = value.get("Value") or ""
    if value.get("Hash") and not text:
        return f"#{value['Hash']}"
    data = str(text).encode(errors="surrogatepass")
    if len(data) < HASHED_FROM_BYTES:
        return text
    digest = _FNV_BASIS
    for byte in data:
        digest = (digest ^ byte) * _FNV_PRIME & 0xFFFFFFFF
    return f"#{digest}"


def list_at(record: Record, outer: str, inner: str) -> list[Any]:
    """``record[outer][inner]``, or an empty list if either is missing or null."""
    part = record.get(outer) or {}
    return part.get(inner) or []


def is_indeterminate(output: Record) -> bool:
    return bool(output.get("Error") or output.get("ClientError") or output.get("Persisted"))


def executed_steps(request: Record, output: Record) -> list[Record]:
    has_failed = (output.get("Txn") or {}).get("Failure")
    return list_at(request, "Txn", "OperationsOnFailure" if has_failed else "OperationsOnSuccess")


def step_options(step: Record) -> tuple[str, Record]:
    """The kind of a transaction's step, such as ``put``, and the record that holds its key."""
    kind = str(step.get("Type", "")).removesuffix("-operation")
    return kind, step.get(kind.capitalize()) or step


def step_operation(step: Record) -> tuple[str, str, Any]:
    """(function, key, value) of a transaction's step."""
    kind, part = step_options(step)
    if kind in ("range", "get"):
        is_range = part.get("End") or part.get("WithPrefix")
        f = "unsupported" if is_range else "read"
        return f, part.get("Start", part.get("Key", "")), None
    f = {"put": "write", "delete": "delete"}.get(kind, "unsupported")
    return f, part.get("Key", ""), value_or_hash(part.get("Value"))


def reply_pairs(output: Record) -> Iterator[Record]:
    yield from list_at(output, "Range", "KVs")
    yield from result_pairs(list_at(output, "Txn", "Results"))


def result_pairs(results: Iterable[Record]) -> Iterator[Record]:
    for result in results:
        yield from result.get("KVs") or list_at(result, "RangeResponse", "KVs")

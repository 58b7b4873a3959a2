"""Reads and writes ``docs/kill-matrix.json``, the measured kill matrix."""

from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.host.ownership import decoding_as, write_marked
from harness.paxos.mutation.summary import MatrixResult, MatrixRow
from harness.paxos.mutation.trial import short_code
from harness.record.own_commit import own_version


class Recorded(msgspec.Struct, frozen=True):
    schema_version: int
    rows: tuple[MatrixRow, ...]
    measured_by: dict[str, str] = {}
    """A hash in a row's ``codes`` -> the commit or release with that source code."""

    @property
    def codes(self) -> tuple[str, ...]:
        """The hashes of the harness versions that ran the trials."""
        return tuple(sorted({code for row in self.rows for code in row.codes}))

    def versions(self, row: MatrixRow) -> str:
        """The versions of the harness that measured a row."""
        return ", ".join(self.measured_by.get(code, f"unknown (source {code})") for code in row.codes) or "unknown"


def write_recorded(result: MatrixResult, path: Path, before: Recorded | None = None) -> None:
    """Write the matrix to ``path``.

    Rows of ``before`` are kept, unless ``result`` has one for the same strategy and bug. Only the trials that
    the running code has run are credited to its version; a resumed measurement may also hold older ones.
    """
    earlier = before.rows if before else ()
    rows = {(row.strategy, row.mutant): row for row in earlier + result.rows}
    ordered = sorted(rows.values(), key=lambda row: (row.strategy != "portfolio", row.strategy, row.mutant))
    versions = {short_code(): own_version()} | (before.measured_by if before else {})
    codes = {code for row in ordered for code in row.codes}
    measured_by = {code: version for code, version in versions.items() if code in codes}
    encoded = msgspec.json.encode(Recorded(schema_version=1, rows=tuple(ordered), measured_by=measured_by))
    write_marked(path, msgspec.json.format(encoded, indent=1) + b"\n", decoding_as(Recorded))


def read_recorded(path: Path) -> Recorded:
    """Raises UserError if the file is missing or invalid."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Recorded)
    except OSError as error:
        raise UserError(
            f"{path} cannot be read ({error.strerror}); run this in the project's directory, or record one with "
            "`torture matrix --write`"
        ) from error
    except msgspec.DecodeError as error:
        raise UserError(
            f"{path} is not a recorded matrix ({error}); record one with `torture matrix --write`"
        ) from error

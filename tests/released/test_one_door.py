"""Only ``harness/stored/`` knows of earlier releases. Code behind it asks whether data is there, never how old it is."""

import ast
import re
from collections.abc import Iterator

import pytest

from tests.harness.import_graph import sources, text_of

EXEMPT = (
    "harness.stored",
    "paxos_impl",  # the library is installed alone, and reads its own logs and snapshots
    "harness.paxos.meters",  # they run inside other commits of the built-in Paxos, for the gate and for bisecting
    "harness.paxos.gate.sources",
    "harness.checkers.linearizability.models.versions",  # the versions of a store's keys
    "harness.devtools.known_bugs",  # its releases are those of other programs
)
ABOUT_RELEASES = re.compile(
    r"\b(earlier|older|old|previous|the\s+first)\s+releases?\b"
    r"|\bolder\s+(plans?|baselines?|systems?|(records|runs|files)\s+(show|do|had|have|gave|lack|are))\b"
    r"|\b(before|since|version)\s+0\.\d+\b(?! ?m?s)"
    r"|\b(backwards?.compatib|for\s+compatibility|legacy\s+name)",
    re.IGNORECASE,
)
VERSION_FIELDS = ("version", "schema_version", "generation")


def mentions_of_releases(source: str) -> Iterator[int]:
    for match in ABOUT_RELEASES.finditer(source):
        yield source.count("\n", 0, match.start()) + 1


def branches_on_version(source: str) -> Iterator[int]:
    """Comparisons of a format's version with a number, or with less than today's. Refusing a newer one is allowed."""
    if not any(field in source for field in VERSION_FIELDS):
        return
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Compare(ast.Attribute(attr=field), [operator], [other]) if field in VERSION_FIELDS:
                is_number = isinstance(other, ast.Constant) and type(other.value) is int
                is_below_today = isinstance(operator, ast.Lt) and ast.unparse(other).endswith("VERSION")
                if is_number or is_below_today:
                    yield node.lineno


@pytest.mark.parametrize(
    ("code", "is_found"),
    [
        ("digits = 4 if self.generation > 2 else 1", True),
        ("is_broad = symptom.version == 1", True),
        ("fill_in(results) if results.schema_version < SCHEMA_VERSION else results", True),
        ("totals = stored or recount()  # earlier releases stored none", True),
        ("'''Results from before 0.10.0 lack it.'''", True),
        ("refuse() if manifest.version > VERSION else None", False),
        ("'''An older vote must not replace a newer one, before 0.5 s have passed.'''", False),
    ],
)
def test_question_about_versions_is_recognized(code: str, is_found: bool) -> None:
    assert bool([*mentions_of_releases(code), *branches_on_version(code)]) is is_found


@pytest.mark.slow
def test_nothing_behind_the_door_asks_about_versions() -> None:
    found = [
        f"{path}:{line}"
        for module, path in sources().items()
        if not module.startswith(EXEMPT)
        for line in (*mentions_of_releases(text_of(path)), *branches_on_version(text_of(path)))
    ]
    assert not found, "migrate it in harness/stored/, and describe it in FORMATS.md:\n" + "\n".join(found)

"""The crash tests that a campaign leaves to ``--continue``: their plans, without the images.

The file is a cache. If it is missing or unreadable, those tests wait until a run meets their situations again.
"""

import gzip
import zlib
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.programs.servers.crash_images.taking import Found
from nemesis.plan import Plan

FILE = "untested-crashes.json.gz"


class _Group(msgspec.Struct):
    """Many situations share a plan."""

    plan: Plan
    found: list[Found] = []


def write_untested(directory: Path, untested: Iterable[Found]) -> None:
    groups: dict[int, _Group] = {}
    for found in untested:
        plan = found.moment.plan
        groups.setdefault(id(plan), _Group(plan)).found.append(_with_plan(found, Plan()))
    if groups:
        with suppress(OSError):
            (directory / FILE).write_bytes(gzip.compress(msgspec.json.encode(list(groups.values())), compresslevel=1))


def read_untested(directory: Path, adapt: Callable[[Plan], Plan]) -> list[Found]:
    try:
        groups = msgspec.json.decode(gzip.decompress((directory / FILE).read_bytes()), type=list[_Group])
    except OSError, EOFError, zlib.error, msgspec.DecodeError:
        return []
    untested = []
    for group in groups:
        plan = adapt(group.plan)
        untested += [_with_plan(found, plan) for found in group.found]
    return untested


def _with_plan(found: Found, plan: Plan) -> Found:
    return replace(found, moment=replace(found.moment, plan=plan))

"""Which build a campaign tests, and whether it is still the one that an earlier campaign tested."""

import datetime
import hashlib
from collections.abc import Mapping
from pathlib import Path

import msgspec

from harness.programs.virtual.fingerprint import file_hashes
from harness.record.campaign_database import read_document
from harness.system_kind import kind_for
from nemesis.plan import Plan
from nemesis.plan.data import with_system_of

BUILD = "build.json"
MAX_FILES = 20_000


class Build(msgspec.Struct):
    configuration: str = ""
    """A hash of the system file, its arguments and its settings; for the built-in Paxos, of its code."""
    files: dict[str, str] = {}
    """Path -> SHA-256 of the programs, and of the files that they have loaded."""
    label: str = ""
    """A short hash, and the day on which the build was first tested. Empty until its files are known."""

    def add(self, files: Mapping[str, str]) -> bool:
        """Add the files of a run. Returns whether that has changed anything."""
        new = {path: digest for path, digest in files.items() if path not in self.files}
        if self.label and (not new or len(self.files) >= MAX_FILES):
            return False
        self.files |= new
        if not self.label:
            today = datetime.datetime.now(datetime.UTC).date()
            self.label = f"{_hash(self.configuration, sorted(self.files.items()))[:8]} ({today})"
        return True

    def changes_since(self, earlier: Build) -> list[str]:
        changed = [path for path, digest in earlier.files.items() if self.files.get(path) != digest]
        if self.configuration != earlier.configuration:
            changed.insert(0, "the system or its settings")
        return changed


def current_build(plan: Plan, earlier: Build) -> Build:
    """The build that the plan would run now. It keeps the label of ``earlier`` if nothing has changed."""
    if code := kind_for(plan).built_in_code():
        build = Build(_hash(code, plan.mutant))
        is_comparable = bool(earlier.label)
    else:
        build = Build(_hash(with_system_of(Plan(), plan).system))
        is_comparable = bool(earlier.files)
    if not is_comparable:
        return build
    build.add(file_hashes(earlier.files))
    return build if build.changes_since(earlier) else earlier


def read_build(directory: Path) -> Build:
    """The build of a campaign. It has no label if that is unknown."""
    try:
        return msgspec.json.decode(read_document(directory, BUILD), type=Build)
    except OSError, msgspec.DecodeError:
        return Build()


def _hash(*parts: object) -> str:
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()

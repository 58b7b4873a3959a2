"""Writes the bundle of a run."""

import base64
import os
import tempfile
from collections.abc import Sequence
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec
from msgspec.structs import replace

from harness.bundles.contents import Contents
from harness.bundles.description import describe, installed_version
from harness.bundles.image_archive import image_archive
from harness.bundles.references import absolute, own_file, referenced_files
from harness.errors import UserError, writing_to
from harness.masking import PLACEHOLDER, Mask
from harness.record.results import read_results
from harness.record.store import read_environment
from harness.runs.bundle_file import FILES, MANIFEST, PLANS, VERSION, Manifest
from harness.systems.find import folder_of, load
from harness.systems.secret_values import secrets_of, variables_used
from nemesis.plan import Plan, SystemUsed, encode_plan, load_plan


class Bundle(msgspec.Struct, frozen=True):
    """A bundle that was written. Pass it wherever the path of a plan is expected."""

    file: str
    description: str
    """Markdown for a bug report."""
    contents: list[str]
    """The names of the files in it."""
    variables: list[str]
    """The variables whose values the recipient must supply."""
    left_out: dict[str, str]
    """A file that the system refers to -> why it is not included."""

    def __fspath__(self) -> str:
        return self.file


class BundleWriter:
    """Collects a run's plans, results and the user's files, and writes them as a ZIP file without secrets.

    ``added``: more files and directories to include. Raises UserError.
    """

    def __init__(self, run: Path, added: Sequence[Path]) -> None:
        self._run = run
        self._plans = {name: load_plan(run / name) for name in PLANS if (run / name).is_file()}
        plan = next(iter(self._plans.values()))  # PLANS lists the shrunk plan first
        system = plan.system or SystemUsed("")  # the built-in Paxos has no system file
        self._smallest_plan = plan
        self._system = system
        self._environment = read_environment(run)
        self._mask = Mask(secrets_of(plan))
        self._variable_usage = variables_used(system)
        paths = set(map(absolute, added))
        if plan.system:
            self._environment["installed"] = installed_version(load(system))
            paths |= referenced_files(plan, system, self._environment.get("programs", ()))
        system_file = own_file(system.name, system)
        self._contents = Contents(
            sorted(path for path in paths if path != system_file), self._variable_usage, self._mask
        )
        if system_file is not None:
            self._contents.texts[system_file] = system.text or ""
        folders = [path.parent for path in self._contents.paths()]
        if system.directory or not folders:
            folders.append(Path(system.directory).absolute())
        self._root = Path(os.path.commonpath(folders))
        """Paths in the bundle are relative to this directory."""

    def write(self, out: Path, with_images: bool) -> Bundle:
        results = read_results(self._run)
        with writing_to(out, "--out"), tempfile.TemporaryDirectory(dir=out.parent, prefix=".bundle-") as scratch:
            unfinished = Path(scratch, "bundle")
            with ZipFile(unfinished, "w", ZIP_DEFLATED, strict_timestamps=False) as archive:
                self._add_record(archive)
                self._add_files(archive)
                manifest = self._manifest(self._add_images(archive, Path(scratch)) if with_images else {})
                description = describe(
                    out.name, self._portable(self._smallest_plan), results, self._environment, manifest
                )
                description = self._mask.text(description)
                archive.writestr(MANIFEST, msgspec.json.format(msgspec.json.encode(manifest)))
                archive.writestr("README.md", description)
            unfinished.replace(out)
        names = [name for name in archive.namelist() if not name.endswith("/")]
        return Bundle(str(out), description, names, manifest.variables, manifest.left_out)

    def _add_record(self, archive: ZipFile) -> None:
        for name, plan in self._plans.items():
            self._refuse_secrets(name, plan)
            archive.writestr(name, encode_plan(self._portable(plan)))
        for name in ("env.json", "results.json"):
            if (self._run / name).is_file():
                document = self._mask.nested(msgspec.json.decode((self._run / name).read_bytes()))
                archive.writestr(name, msgspec.json.format(msgspec.json.encode(document)))

    def _refuse_secrets(self, name: str, plan: Plan) -> None:
        """Raise UserError if the code or the arguments in a plan contain a secret."""
        system = plan.system or self._system
        code = f"{system.text} {system.arguments} {system.settings}".encode() + base64.b64decode(system.pickled)
        # Masking turns a secret into a placeholder. With the existing ones removed, any new one reveals a secret.
        text = PLACEHOLDER.sub("", code.decode(errors="replace"))
        secret = PLACEHOLDER.search(self._mask.text(text))
        if secret:
            raise UserError(
                f"{self._run / name} contains the value of {secret[1]}, so no bundle was written; make the system file "
                "read it from the environment, and record the run again with `torture run --plan PLAN --system FILE`"
            )

    def _add_files(self, archive: ZipFile) -> None:
        archive.mkdir(os.path.normpath(f"{FILES}/{self._working_directory()}"))
        for path in sorted(self._contents.copied - {Path(self._system.directory)}):
            archive.write(path, f"{FILES}/{self._relative(path)}")
        for path, text in self._contents.texts.items():
            archive.writestr(f"{FILES}/{self._relative(path)}", text)

    def _add_images(self, archive: ZipFile, scratch: Path) -> dict[str, str]:
        added = {}
        for number, (name, digest) in enumerate(self._system.images.items(), 1):
            file, tag = image_archive(name, digest, folder_of(load(self._system)), scratch)
            entry = f"images/{number}.tar"
            archive.write(file, entry, compresslevel=1)
            added[name] = f"{entry}:{tag}" if tag else entry
        return added

    def _manifest(self, images: dict[str, str]) -> Manifest:
        variables = {name for name, _ in self._variable_usage.values}
        variables.update(PLACEHOLDER.findall(" ".join(self._system.arguments)))
        left_out = {self._relative(path): reason for path, reason in self._contents.left_out.items()}
        return Manifest(VERSION, sorted(variables), left_out, images)

    def _portable(self, plan: Plan) -> Plan:
        """The plan with paths that are relative to the bundle's files."""
        if not plan.system:
            return plan
        name = self._portable_name(plan.system.name)
        workload = self._portable_name(plan.system.workload)
        system = replace(plan.system, name=name, workload=workload, directory=self._working_directory())
        return replace(plan, system=system)

    def _portable_name(self, name: str) -> str:
        file = own_file(name, self._system)
        if file is None:
            return name
        class_and_options = name.rpartition(".py")[2]
        return self._relative(file) + class_and_options

    def _working_directory(self) -> str:
        return self._relative(Path(self._system.directory)) if self._system.directory else "."

    def _relative(self, path: Path) -> str:
        return str(path.relative_to(self._root)) if path.is_relative_to(self._root) else path.name

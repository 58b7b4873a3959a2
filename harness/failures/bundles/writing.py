"""Writes the bundle of a run."""

import base64
import os
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import msgspec
from msgspec.structs import replace

from harness.backends.registry import recorded_backend
from harness.errors import UserError, writing_to
from harness.failures.bundles.contents import HAS_SECRET, MAY_HOLD_SECRETS, Contents
from harness.failures.bundles.description import describe, installed_version
from harness.failures.bundles.references import (
    absolute,
    absolute_mounts,
    code_files,
    local_images,
    own_file,
    project_directories,
    referenced_files,
)
from harness.failures.bundles.trial import Sender, Trial
from harness.host.files import is_shared_directory
from harness.programs.virtual.fingerprint import file_hashes
from harness.record.explanation import FILE as EXPLANATION
from harness.record.explanation import Explanation, find_explanation
from harness.record.redaction.credentials import private_keys_in
from harness.record.redaction.masking import PLACEHOLDER, Mask, must_be_withheld
from harness.record.results import SHRUNK_PLAN, read_results
from harness.record.store import read_environment
from harness.runs.bundle_file import FILES, MANIFEST, PLANS, VERSION, Manifest
from harness.runs.opened_files import opened_in
from harness.runs.run_secrets import secrets_of_run
from harness.runs.variables import HIDDEN, VARIABLES
from harness.stored.plans import encode_copy, load_plan
from harness.system_kind import kind_for
from harness.systems.loading.find import folder_of, load
from harness.systems.loading.from_plan import named_system
from harness.systems.loading.plan_code import code_of, faults_and_checkers, folders_of_pickle
from harness.systems.loading.secret_values import setting_secrets, variables_used
from harness.systems.variables.variables import BUNDLED_VALUES, Usage
from nemesis.plan import Plan, SystemUsed
from nemesis.user_code import UserCode
lazy from harness.programs.servers.containers.image_archive import image_archive


class Bundle(msgspec.Struct, frozen=True):
    """A bundle that was written. Pass it wherever the path of a plan is expected."""

    file: str
    description: str
    """Markdown for a bug report."""
    contents: list[str]
    """The names of the files in it."""
    variables: list[str]
    """The variables whose values are not included."""
    left_out: dict[str, str]
    """A file that the system refers to -> why it is not included."""
    trial: str = ""
    """What trying the bundle has shown; empty if no trial was asked for or needed."""

    def __fspath__(self) -> str:
        return self.file


def _restore_values(usage: Usage, recorded: Mapping[str, str]) -> dict[str, str]:
    """Give the variables in ``usage`` the values that the run had, because today's shell may be another.

    Returns those that the system has not read today. They may be unset, or its programs may inherit them.
    """
    read_today = dict(usage.values)
    known = {name: value for name, value in recorded.items() if value != HIDDEN}
    unread = {name: value for name, value in known.items() if name not in read_today}
    for file, values in usage.env_files.items():
        is_lookup = file.name == BUNDLED_VALUES
        names = [name for name in known if name in values or (is_lookup and name in unread)]
        values.update((name, known[name]) for name in names)
    usage.values.difference_update([entry for entry in usage.values if entry[0] in known])
    usage.values.update(known.items())
    return unread


class BundleWriter:
    """Collects a run's plans, results and the user's files, and writes them as a ZIP file without secrets.

    ``added``: more files and directories to include. ``shrunk``: the shrunk plan, if it is not in the run. Raises UserError.
    """

    def __init__(self, run: Path, added: Sequence[Path], shrunk: Path | None = None) -> None:
        self._run = run
        files = {name: run / name for name in PLANS} | {SHRUNK_PLAN: shrunk or run / SHRUNK_PLAN}
        self._plans = {name: load_plan(file) for name, file in files.items() if file.is_file()}
        plan = next(iter(self._plans.values()))  # PLANS lists the shrunk plan first
        used = kind_for(plan).system_file(plan)
        self._has_system_file = used is not None
        system = used or SystemUsed("")
        self._smallest_plan = plan
        self._system = system
        whole = list(self._plans.values())[-1]  # shrinking may have removed a fault of the user, with its code
        self._own_code = faults_and_checkers(whole)
        self._environment = read_environment(run)
        self._opened = opened_in(self._environment)
        paths = set(map(absolute, added)) | code_files(whole)
        if self._has_system_file:
            self._environment["installed"] = installed_version(load(system))
            paths |= referenced_files(plan, system, self._opened)
        # Only now, because the hooks that have just been called may read variables too.
        self._variable_usage = variables_used(whole)
        self._unread_variables = _restore_values(self._variable_usage, self._environment.get(VARIABLES, {}))
        system_file = own_file(system.name, system)
        paths -= {system_file}
        self._contents = Contents(sorted(paths), self._variable_usage, setting_secrets(whole))
        self.mask = Mask(self._contents.secrets)
        self.mask.add(secrets_of_run(whole, run, self._contents.paths()))
        for name, stored in self._plans.items():
            self._refuse_secrets(name, stored)
        if system_file is not None:
            self._contents.texts[system_file] = system.text or ""
        folders = [path.parent for path in self._contents.paths()]
        folders += [Path(code.file).parent for code in self._own_code if code.file]
        self._code_folders = code_of(whole).folders
        if system.pickled or any(code.pickled for code in self._own_code):
            folders += self._code_folders
        if system.directory or not folders:
            folders.append(Path(system.directory).absolute())
        self._root = Path(os.path.commonpath(folders))
        """Paths in the bundle are relative to this directory."""

    def write(self, out: Path, with_images: bool) -> Bundle:
        results = read_results(self._run)
        with (
            writing_to(out, "--out"),
            tempfile.TemporaryDirectory(dir=out.parent) as scratch,
            ZipFile(out, "w", ZIP_DEFLATED, strict_timestamps=False) as archive,
        ):
            self._add_record(archive)
            self._add_files(archive)
            manifest = self._manifest(self._add_images(archive, Path(scratch)) if with_images else {})
            plan = self._portable(self._smallest_plan)
            explanation = self._add_explanation(archive) if results.violations else None
            description = self.mask.text(describe(out.name, plan, results, self._environment, manifest, explanation))
            archive.writestr(MANIFEST, msgspec.json.format(msgspec.json.encode(manifest)))
            archive.writestr("README.md", description)
        names = [name for name in archive.namelist() if not name.endswith("/")]
        return Bundle(str(out), description, names, manifest.variables, manifest.left_out)

    def has_considered(self, file: Path) -> bool:
        return file in self._contents.paths() or file in map(absolute, self._variable_usage.compose_files)

    @property
    def withholds_anything(self) -> bool:
        return bool(self._withheld_variables() or self._secret_files())

    def trial(self, with_images: bool) -> Trial | None:
        """None if the plan has no code of the user."""
        plan, system = self._smallest_plan, self._system
        if not self._has_system_file and not self._own_code:
            return None
        originals = [*project_directories(system), self._root, *(path.parent for path in self._contents.paths())]
        hidden = {directory for directory in originals if not is_shared_directory(directory)}
        hidden.update(path for path in self._contents.paths() if path.parent not in hidden and path.is_file())
        kept = [Path(source).expanduser() for source in self._absolute_mounts()]
        if self._has_system_file and not with_images:
            kept += local_images(system)
        variables = dict(self._variable_usage.values) | self._withheld_variables()
        outermost = [path for path in hidden if hidden.isdisjoint(path.parents)]
        sender = Sender(self._root, outermost, kept, variables, self._secret_files())
        return Trial(self._run, recorded_backend(plan, self._environment).name, bool(system.images), sender)

    def _absolute_mounts(self) -> list[str]:
        return absolute_mounts(self._system) if self._has_system_file else []

    def _secret_files(self) -> dict[str, str]:
        left_out = self._contents.left_out.items()
        return {self._relative(file): str(file) for file, why in left_out if why in (MAY_HOLD_SECRETS, HAS_SECRET)}

    def _withheld_variables(self) -> dict[str, str]:
        """The secrets, and the variables that the system reads from the shell itself, with their values."""
        usage = self._variable_usage
        included = {name for values in usage.env_files.values() for name in values}
        withheld = {name: value for name, value in usage.values if name not in included}
        withheld |= self._unread_variables
        withheld |= {name: value for name, value in usage.values if name in self._contents.secrets.values()}
        in_arguments = PLACEHOLDER.findall(" ".join(self._system.arguments))
        withheld |= {name: os.environ.get(name, "") for name in in_arguments}
        return withheld | {
            name: value for value, name in self._contents.secrets.items() if name in self._contents.stand_ins
        }

    def _add_record(self, archive: ZipFile) -> None:
        for name, plan in self._plans.items():
            archive.writestr(name, encode_copy(self._portable(plan)))
        for name in ("env.json", "results.json"):
            if (self._run / name).is_file():
                document = self.mask.nested(msgspec.json.decode((self._run / name).read_bytes()))
                archive.writestr(name, msgspec.json.format(msgspec.json.encode(document)))

    def _add_explanation(self, archive: ZipFile) -> Explanation | None:
        """Its source lines are left out, because the bundle may not include their files."""
        found = find_explanation(self._run)
        if found is None:
            return None
        document = self.mask.nested(msgspec.to_builtins(replace(found, sources=())))
        archive.writestr(EXPLANATION, msgspec.json.format(msgspec.json.encode(document)))
        return msgspec.convert(document, Explanation)

    def _refuse_secrets(self, name: str, plan: Plan) -> None:
        """Raise UserError if the code or the arguments in a plan contain a secret."""
        system = named_system(plan)
        pickles = [system.pickled, *(stored.pickled for stored in faults_and_checkers(plan))]
        copies = " ".join(code_of(plan).copies.values())
        code = f"{copies} {system.arguments} {system.settings}".encode() + b"".join(map(base64.b64decode, pickles))
        known = Mask(self._contents.secrets | self._contents.secrets_left_out)
        # Masking turns a secret into a placeholder. With the existing ones removed, any new one reveals a secret.
        text = PLACEHOLDER.sub("", code.decode(errors="replace"))
        secret = PLACEHOLDER.search(os.fsdecode(known.whole_secrets(os.fsencode(text))))
        if secret or private_keys_in(code):
            what = f"the value of {secret[1]}" if secret else "a private key"
            raise UserError(
                f"{self._run / name} contains {what}, so no bundle was written; make your code "
                "read it from the environment, and record the run again with `torture run --plan PLAN --system FILE`"
            )

    def _add_files(self, archive: ZipFile) -> None:
        archive.mkdir(os.path.normpath(f"{FILES}/{self._working_directory()}"))
        for path in sorted(self._contents.copied - {Path(self._system.directory)}):
            archive.write(path, f"{FILES}/{self._relative(path)}")
        for path, text in self._contents.texts.items():
            entry = ZipInfo(f"{FILES}/{self._relative(path)}", time.localtime()[:6])
            entry.external_attr = (0o755 if os.access(path, os.X_OK) else 0o644) << 16
            archive.writestr(entry, text.encode(errors="surrogateescape"), ZIP_DEFLATED)

    def _add_images(self, archive: ZipFile, scratch: Path) -> dict[str, str]:
        added = {}
        for number, (name, digest) in enumerate(self._system.images.items(), 1):
            file, tag = image_archive(name, digest, folder_of(load(self._system)), scratch)
            entry = f"images/{number}.tar"
            archive.write(file, entry, compresslevel=1)
            added[name] = f"{entry}:{tag}" if tag else entry
        return added

    def _manifest(self, images: dict[str, str]) -> Manifest:
        contents = self._contents
        withheld = self._withheld_variables()
        bundled = {str(path): digest for path in contents.paths() if (digest := self._opened.get(str(path)))}
        changed = [path for path, digest in file_hashes(bundled).items() if digest != bundled[path]]
        return Manifest(
            VERSION,
            variables=sorted(withheld),
            left_out={self.mask.file_name(self._relative(path)): why for path, why in contents.left_out.items()},
            images=images,
            stand_ins=sorted(contents.stand_ins),
            templates=sorted(map(self._relative, contents.templates)),
            settings={name: value for name, value in withheld.items() if self._is_ordinary(name, value)},
            changed=sorted(self.mask.file_name(self._relative(Path(path))) for path in changed),
            mounts=self._absolute_mounts(),
        )

    def _is_ordinary(self, name: str, value: str) -> bool:
        return self.mask.text(value) == value and not must_be_withheld(name, value)

    def _portable(self, plan: Plan) -> Plan:
        """The plan with paths that are relative to the bundle's files."""
        faults = [replace(fault, code=fault.code and self._portable_code(fault.code)) for fault in plan.faults]
        plan = replace(plan, faults=tuple(faults), checkers=tuple(map(self._portable_code, plan.checkers)))
        if not self._has_system_file:
            return plan
        used = named_system(plan)
        name = self._portable_name(used.name)
        workload = self._portable_name(used.workload)
        system = replace(used, name=name, workload=workload, directory=self._working_directory())
        return replace(plan, system=system)

    def _portable_code(self, code: UserCode) -> UserCode:
        """A pickle has no file, so it gets a made-up one in the folder from which it imports."""
        if code.file:
            return replace(code, file=self._relative(absolute(Path(code.file))))
        folder = self._import_folder(code.pickled)
        return replace(code, file=self._relative(folder / f"{code.name}.py")) if folder else code

    def _import_folder(self, pickled: str) -> Path | None:
        return next((folder for folder in folders_of_pickle(pickled) if folder in self._code_folders), None)

    def _portable_name(self, name: str) -> str:
        file = own_file(name, self._system)
        if file is None:
            return name
        class_and_options = name.rpartition(".py")[2]
        return self._relative(file) + class_and_options

    def _working_directory(self) -> str:
        directory = self._system.directory or self._import_folder(self._system.pickled)
        return self._relative(Path(directory)) if directory else "."

    def _relative(self, path: Path) -> str:
        return str(path.relative_to(self._root)) if path.is_relative_to(self._root) else path.name

"""The secrets of a plan's code: in the variables that it uses, and in the files of its project.

``harness/record/redaction/masking.py`` has the rule for variables, and ``harness/record/redaction/secret_files.py``
that for files.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import lru_cache
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.host.files import is_shared_directory
from harness.host.run_cache import cached_for_run
from harness.record.redaction.credentials import (
    PRIVATE_KEY,
    can_be_secret,
    credentials_in,
    is_plain_word,
    is_secret_name,
    private_keys_in,
    unused_name,
)
from harness.record.redaction.masking import (
    PLACEHOLDER,
    SHELL_VARIABLE,
    looks_secret,
    secrets_of_program,
    shell_secrets,
)
from harness.record.redaction.secret_files import likely_secret_files, secrets_in_files, secrets_in_texts
from harness.record.redaction.url_secrets import url_secrets
from harness.system_kind import kind_for
from harness.systems.image import Image
from harness.systems.loading.find import folder_of, load
from harness.systems.loading.from_plan import named_system
from harness.systems.loading.hooks import images_of, services_of
from harness.systems.loading.plan_code import PlanCode, code_of, faults_and_checkers
from harness.systems.service import Service
from harness.systems.system import System
from harness.systems.variables.env_file import read_env_file
from harness.systems.variables.variables import Usage, usage_of, variables_of
from nemesis.plan import Plan, SystemUsed

CONFIGURATION_BYTES_MAX = 256 << 10
MOUNTED_FILES_MAX = 50
"""How many files of a mounted directory are searched for credentials."""
SOURCE_CODE = (".py", ".js", ".ts", ".go", ".rs", ".rb", ".java", ".c", ".h", ".cpp", ".lua", ".md")
_GIVEN: ContextVar[dict[str, str] | None] = ContextVar("given_secrets", default=None)


@contextmanager
def collecting_given_secrets() -> Iterator[None]:
    """Meanwhile ``secrets_of`` includes what the hooks have given to the nodes. They may compute it anew each time."""
    token = _GIVEN.set({})
    try:
        yield
    finally:
        _GIVEN.reset(token)


def note_given(commands: Iterable[Sequence[str]], environment: Mapping[str, str], files: Mapping[str, str]) -> None:
    """Collect the secrets among what a node is started with."""
    given = _GIVEN.get()
    if given is not None:
        given |= secrets_in_texts(files)
        for command in commands:
            given |= secrets_of_program(command, environment)


def secrets_of(plan: Plan, files: Iterable[Path] = ()) -> dict[str, str]:
    """The values that nothing may record or quote about a run of this plan, as value -> name. It loads the system.

    ``files``: more files that may hold some, such as those that the run has opened.
    """
    return _secrets(plan, lambda used, code: secrets_in_files(dict.fromkeys([*_project_files(used, code), *files])))


def secrets_at_start(plan: Plan) -> dict[str, str]:
    """Like ``secrets_of``, but the parts of a run that has yet to start share one search of the project's files."""

    def search_once(used: SystemUsed, code: PlanCode) -> dict[str, str]:
        key = (secrets_at_start, id(code))  # the cache keeps the code alive
        return cached_for_run(key, lambda: secrets_in_files(dict.fromkeys(_project_files(used, code))))

    return _secrets(plan, search_once)


def _secrets(plan: Plan, search_files: Callable[[SystemUsed, PlanCode], dict[str, str]]) -> dict[str, str]:
    used, code = named_system(plan), code_of(plan)
    usage = _variables_used(used, code)
    secrets = shell_secrets() | _code_secrets(used, code, usage)
    if not kind_for(plan).system_file(plan) and not faults_and_checkers(plan):
        return secrets
    for value, name in [*_file_secrets(search_files(used, code), code, usage).items(), *(_GIVEN.get() or {}).items()]:
        secrets.setdefault(value, name)
    return _url_parts(code, usage) | secrets


def _url_parts(code: PlanCode, usage: Usage) -> dict[str, str]:
    """The nodes inherit the shell, so its URLs count even if the system does not name them."""
    parts: dict[str, str] = {}
    for name, value in [*sorted(os.environ.items()), *sorted(usage.values)]:
        parts |= dict.fromkeys([*url_secrets(value).in_place, *_private_values(value, code)], name)
    return parts


def _private_values(url: str, code: PlanCode) -> list[str]:
    return [value for value in url_secrets(url).alone if not any(value in text for text in code.copies.values())]


def setting_secrets(plan: Plan) -> dict[str, str]:
    """The secrets of the shell and of the plan's settings. Unlike those in files, they can be set by their names."""
    return shell_secrets() | code_secrets(plan)


def _file_secrets(in_files: dict[str, str], code: PlanCode, usage: Usage) -> dict[str, str]:
    secrets = in_files.copy()
    for text in code.copies.values():
        secrets |= dict.fromkeys(private_keys_in(text.encode(errors="replace")), PRIVATE_KEY)
    # The variables that the code uses follow their own rule, although they come from a file such as .env.
    variables = {value for _, value in usage.values}
    return {value: name for value, name in secrets.items() if value not in variables and not _is_public(value, code)}


def _project_files(used: SystemUsed, code: PlanCode) -> Iterator[Path]:
    """The files that the code names or mounts, and the likely ones in its directories, as a node may open any."""
    system = _own_system(used)
    code_folders = [folder_of(system), *code.folders] if system else code.folders
    folders = dict.fromkeys([Path(used.directory).absolute(), *code_folders])
    for folder in folders if code_folders else ():
        if not is_shared_directory(folder):
            yield from likely_secret_files(folder)
        elif folder in code_folders:
            yield from likely_secret_files(folder, depth=0)
    for mount in _mounts(system) if system else ():
        yield mount
        yield from likely_secret_files(mount)
    strings = (*used.arguments, *code.strings, *code.pickled_strings)
    for folder in folders:
        paths = _paths_named(strings, str(folder), os.environ.get("HOME"))
        yield from map(Path, filter(os.path.isfile, paths))


@lru_cache(maxsize=16)
def _paths_named(strings: tuple[str, ...], folder: str, home: str | None) -> list[str]:
    """All that the strings or their words may name. ``home`` is only a key of the cache."""
    names = dict.fromkeys(name for string in strings for name in (string, *re.split(r"[\s=:,]", string)))
    return [os.path.join(folder, os.path.expanduser(name)) for name in names if "\0" not in name]  # noqa: PTH111, PTH118


def _own_system(used: SystemUsed) -> System | None:
    """None for a bundled system, and for the built-in Paxos."""
    if used.text is None and not used.pickled:
        return None
    return cached_for_run((_own_system, msgspec.json.encode(used)), lambda: load(used))


def _is_public(value: str, code: PlanCode) -> bool:
    """The plan stores its copies of files anyway, and a system file's patterns must still match the logs."""
    word = rf"\b{re.escape(value)}\b"
    return is_plain_word(value) and any(re.search(word, text) for text in code.copies.values())


def code_secrets(plan: Plan) -> dict[str, str]:
    """The secrets that the plan's code uses, as value -> name. Of a URL or a command, only parts are."""
    used, code = named_system(plan), code_of(plan)
    return _code_secrets(used, code, _variables_used(used, code))


def _code_secrets(used: SystemUsed, code: PlanCode, usage: Usage) -> dict[str, str]:
    system = _own_system(used)
    settings = list(_settings_of_containers(system)) if system else []
    variables = {value: name for name, value in sorted(usage.values)}
    found = [(name, value) for name, value in sorted(usage.values) if _is_secret_as_a_whole(name, value)]
    found += [(file.name, text.strip()) for file, text in usage.secret_files.items() if can_be_secret(text)]
    for name, value in [*sorted(usage.values), *settings]:
        if is_secret_name(name) and can_be_secret(value):
            found.append((name, value))
        found += [(inner, value[start:end]) for start, end, inner in credentials_in(value)]
    for name, value in sorted(usage.values):
        known = [secret for _, secret in found]
        found += [(f"{name}_PART", part) for part in _private_values(value, code) if part not in known]
    secrets: dict[str, str] = {}
    for name, value in found:
        if value not in secrets and not _is_public(value, code):
            secrets[value] = variables.get(value) or unused_name(name, {*secrets.values(), *variables.values()})
    return secrets


def _is_secret_as_a_whole(name: str, value: str) -> bool:
    return looks_secret(name, value, used=True) and not credentials_in(value)


def _settings_of_containers(system: System) -> Iterator[tuple[str, str]]:
    """The name, if it has one, and the text of all that images and services pass to a program."""
    for container in _containers(system):
        yield from container.env.items()
        for path, text in container.files.items():
            yield ("SECRET" if path.startswith("/run/secrets/") else ""), text
        for command in (container.entrypoint, container.cmd, container.healthcheck):
            yield "", command if isinstance(command, str) else " ".join(map(_quoted, command or ()))
    for mount in _mounts(system):
        yield from (("", text) for text in _configuration(mount))


def _containers(system: System) -> list[Image | Service]:
    return [*images_of(system).values(), *services_of(system)]


def _mounts(system: System) -> list[Path]:
    sources = dict.fromkeys(source for container in _containers(system) for source in container.mounts.values())
    return [folder_of(system) / os.path.expanduser(source) for source in sources]  # noqa: PTH111


def _quoted(word: object) -> str:
    """Quote a value with spaces, but not a script that is one word of a command."""
    text = str(word)
    return re.sub(r"^(-[\w.-]+=|)([^'=-]* [^'=-]*)$", r"\1'\2'", text)


def _configuration(mount: Path) -> Iterator[str]:
    """The texts of a mounted file, or of the files in a mounted directory."""
    files = [mount]
    with suppress(OSError):
        files += sorted(mount.iterdir())[:MOUNTED_FILES_MAX]
    for file in files:
        with suppress(OSError, UnicodeDecodeError):
            if file.suffix not in SOURCE_CODE and file.is_file() and file.stat().st_size <= CONFIGURATION_BYTES_MAX:
                yield file.read_text("utf-8")


def variables_used(plan: Plan) -> Usage:
    """The values read through ``Variables``, and the shell and .env variables that the plan's code names."""
    return _variables_used(named_system(plan), code_of(plan))


def _variables_used(used: SystemUsed, code: PlanCode) -> Usage:
    total = Usage.empty()
    system = _own_system(used)
    names = set(_words_in(" ".join(code.all_strings())))
    folders = code.folders
    if system:
        names.update(PLACEHOLDER.findall(" ".join(used.arguments)))
        folders = [folder_of(system), *folders]
    elif code.pickled_strings:
        folders = [Path.cwd(), *folders]
    for variables in (os.environ, *map(_dot_env, dict.fromkeys(folders))):
        named = (name for name in names.intersection(variables) if not SHELL_VARIABLE.fullmatch(name))
        total.values.update((name, variables[name]) for name in named)
    for usage in map(usage_of, variables_of(type(system)) if system else ()):
        total.values.update(usage.values)
        for file, values in usage.env_files.items():
            total.env_files.setdefault(file, {}).update(values)
        total.secret_files.update(usage.secret_files)
        total.raw_files.update(usage.raw_files)
        total.compose_files.update(usage.compose_files)
    return total


@lru_cache(maxsize=4)
def _words_in(text: str) -> frozenset[str]:
    return frozenset(re.findall(r"\w+", text))


def _dot_env(folder: Path) -> dict[str, str]:
    """A system file may read .env with its own code. The file may also be missing, or belong to another tool."""
    with suppress(UserError):
        return read_env_file(folder / ".env", os.environ.get, lambda name: None)
    return {}

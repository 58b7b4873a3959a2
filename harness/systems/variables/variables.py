"""``Variables``: values from the shell and from ``.env``, which a system file reads instead of containing them."""

import os
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from harness.errors import UserError
from harness.systems.variables.env_file import read_env_file, read_raw_env_file
from harness.systems.variables.interpolation import interpolate
from harness.systems.variables.literal_secrets import read_secret
from harness.systems.variables.text_file import read_text
from harness.systems.variables.words import split_command

BUNDLED_VALUES = ".torture-bundle.env"
"""In a bundle, this file beside the system file takes the place of the sender's shell."""


class Usage(NamedTuple):
    """What a ``Variables`` object has read, so that artifacts can leave out its secrets."""

    values: set[tuple[str, str]]
    """The name and value of each variable."""
    env_files: dict[Path, dict[str, str]]
    """File -> what it defines. ``BUNDLED_VALUES`` is listed with all variables that were looked up."""
    secret_files: dict[Path, str]
    """File -> its text, or "" if it is not text."""
    raw_files: set[Path]
    """Those of ``env_files`` that have ``format: raw``."""
    compose_files: set[Path]
    """The Compose files from which it reads secrets."""

    @staticmethod
    def empty() -> Usage:
        return Usage(set(), {}, {}, set(), set())


@cache
def _warn_unset(name: str) -> None:
    print(f"note: the variable {name} is not set in your shell or in .env, so it is empty", file=sys.stderr)


class Variables:
    """Values from the shell and from ``.env``, in Compose's syntax. Plans store the system file, but not these values.

    Write ``variables = Variables(__file__)`` at the top level of the file, and then ``variables("${PASSWORD}")``.
    Paths are relative to the system file. The shell takes precedence over ``env_files``, and these over ``defaults``.
    ``torture init`` sets ``from_compose``: variable -> the ``FILE#LABEL`` of a secret that a Compose file spells out.
    """

    def __init__(
        self,
        system_file: str | Path,
        env_files: Sequence[str] = (".env",),
        defaults: Mapping[str, str] | None = None,
        on_unset: Callable[[str], None] = _warn_unset,
        from_compose: Mapping[str, str] | None = None,
    ) -> None:
        self._folder = Path(system_file).absolute().parent
        self._arguments = (Path(system_file).absolute(), env_files, defaults, _warn_unset, from_compose)
        self._on_unset = on_unset
        self._usage = Usage.empty()
        self._from_compose = {} if from_compose is None else from_compose
        self._defaults = defaults or {}
        self._from_files: dict[str, str] = {}
        self._looked_up: dict[str, str] = {}
        for name in env_files:
            file = self._folder / name
            if file.is_file():
                self._usage.env_files[file] = values = read_env_file(file, self.get, on_unset)
                self._from_files |= values
        bundled = self._folder / BUNDLED_VALUES
        if bundled.is_file():
            self._from_files |= read_env_file(bundled, os.environ.get, on_unset)
        self._usage.env_files[bundled] = self._looked_up

    def __reduce__(self) -> tuple[object, ...]:
        """A pickle gets no values."""
        return Variables, self._arguments

    def __call__(self, template: str) -> str:
        try:
            return interpolate(template, self.get, self._on_unset)
        except ValueError as error:
            raise UserError(str(error)) from None

    def get(self, name: str) -> str | None:
        """The value of a variable, or None if it is not set."""
        value = os.environ.get(name, self._from_files.get(name))
        if name in self._from_compose:
            path, _, label = self._from_compose[name].rpartition("#")
            self._usage.compose_files.add(self._folder / path)
            if value is None:
                value = self._from_files[name] = read_secret(self._folder / path, label, name)
        if value is None:
            return self._defaults.get(name)
        self._usage.values.add((name, value))
        self._looked_up[name] = value
        return value

    def split(self, template: str) -> list[str]:
        """Expand a command line, and then split it into words."""
        return split_command(self(template)).words

    def environment(
        self, values: Mapping[str, str | None], env_file: Sequence[str | Mapping[str, object]] = ()
    ) -> dict[str, str]:
        """The variables of the files in ``env_file``, overridden by ``values``, in which None passes a variable on if
        it is set. A file is a path, or a dict with ``path`` and optionally ``required`` and ``format``."""
        own = {name: self.get(name) if value is None else value for name, value in values.items()}
        from_files: dict[str, str] = {}

        def lookup(name: str) -> str | None:
            candidates = (self.get(name), own.get(name), from_files.get(name))
            return next((value for value in candidates if value is not None), None)

        for entry in env_file:
            options = {"path": entry} if isinstance(entry, str) else entry
            file = self._folder / Path(str(options["path"])).expanduser()
            if not options.get("required", True) and not file.exists():
                continue
            if options.get("format") == "raw":
                found = read_raw_env_file(file, lookup)
                self._usage.raw_files.add(file)
            else:
                found = read_env_file(file, lookup, self._on_unset)
            self._usage.env_files[file] = found
            self._usage.values.update(found.items())
            from_files.update(found)
        return {name: value for name, value in (from_files | own).items() if value is not None}

    def secret_file(self, path: str) -> str:
        """Return ``path``, and mark the file as secret: its text is masked in logs, and bundles leave it out."""
        file = self._folder / Path(path).expanduser()
        self._usage.secret_files[file] = ""
        with suppress(UserError):  # it may be binary; if it is missing, mounting it reports that
            self._usage.secret_files[file] = read_text(file)
        return path


def variables_of(class_: type) -> list[Variables]:
    """The ``Variables`` objects in a system's classes and at the top level of their files."""
    bases = getattr(class_, "__mro__", (class_,))  # a checker may be a function
    bases = [base for base in bases if base is not object]
    owners = [*bases, *(sys.modules.get(base.__module__) for base in bases)]
    members = (getattr(owner, "__dict__", {}).values() for owner in owners)
    return [member for member in chain.from_iterable(members) if isinstance(member, Variables)]


def usage_of(variables: Variables) -> Usage:
    return variables._usage

"""Pickles a system with placeholders for its secrets, which are read again when the pickle is loaded.

Pickle offers every object to the hook ``persistent_id``, and stores the hook's result instead, unless that is None.
On loading, ``persistent_load`` turns this *stand-in* back into an object. There are two kinds: ``_ENVIRONMENT`` for
``os.environ``, and (masked text, the ``Variables`` that can unmask it) for a string that contains a secret.
``harness/record/redaction/masking.py`` decides what a secret is. Maps of secrets go from the value to the variable's name.
"""

import inspect
import io
import linecache
import os
import pickle
import re
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import CodeType, FunctionType, LazyImportType, ModuleType
from typing import Any

lazy import cloudpickle

from harness.record.redaction.credentials import can_be_secret, is_plain_word
from harness.record.redaction.masking import PLACEHOLDER, Mask, looks_secret, reveal, shell_secrets
from harness.record.redaction.secret_spellings import FRAGMENT_BYTES
from harness.stored.module_paths import current_module
from harness.systems.loading.imported_files import imported_files, string_literals
from harness.systems.loading.used_names import all_names
from harness.systems.own_code.places import with_source
from harness.systems.variables.variables import Variables, usage_of, variables_of

_ENVIRONMENT = "os.environ"


def dumps_without_secrets(value: object, owner: type) -> bytes:
    """``owner`` is the class or function whose source shows which secrets ``value`` may hold."""

    class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
        persistent_id = staticmethod(_Concealer(owner).stand_in)

        def reducer_override(self, part: object) -> Any:
            if isinstance(part, CodeType):
                return with_source, (_Reduced(self.dispatch_table[CodeType](part)), part.co_filename, _assertions(part))
            if isinstance(part, FunctionType) and super().reducer_override(part) is not NotImplemented:  # by value
                _resolve_lazy_imports(part)
            return super().reducer_override(part)

    stream = io.BytesIO()
    Pickler(stream).dump(value)
    return stream.getvalue()


def loads_with_secrets(data: bytes) -> Any:
    """Raises UserError if a variable is not set."""
    return _Unpickler(io.BytesIO(data)).load()


class _Reduced:
    """Is pickled in the given way. cloudpickle's way for code leaves out the name of its file."""

    def __init__(self, reduction: tuple[Any, ...]) -> None:
        self._reduction = reduction

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduction


def _resolve_lazy_imports(function: FunctionType) -> None:
    """Import what the function uses, including the submodules of a package. A lazy import cannot be pickled."""
    names = set(all_names(function.__code__))
    for name in names & function.__globals__.keys():
        if isinstance(function.__globals__[name], LazyImportType):
            function.__globals__[name] = function.__globals__[name].resolve()
            _import_submodules(function.__globals__[name], names)


def _import_submodules(package: object, names: set[str]) -> None:
    if isinstance(package, ModuleType):
        for name in names:
            member = getattr(package, name, None)
            if getattr(member, "__name__", "") == f"{package.__name__}.{name}":
                _import_submodules(member, names)


def _assertions(code: CodeType) -> dict[int, str]:
    """The lines that a failed ``assert`` quotes, by number. The file may be edited or missing by then."""
    numbers = sorted({number for _, _, number in code.co_lines() if number})
    lines = {number: linecache.getline(code.co_filename, number).strip() for number in numbers}
    return {number: line for number, line in lines.items() if re.search(r"\bassert\b", line)}


class _Concealer:
    def __init__(self, class_: type) -> None:
        source = ""
        with suppress(OSError, TypeError):  # a notebook has no source file
            source = inspect.getsource(inspect.getmodule(class_) or class_)
        self._sources = variables_of(class_)
        secrets = shell_secrets(set(re.findall(r"\w+", " ".join([source, *_imported_strings(class_, source)]))))
        for variables in self._sources:
            values = sorted(usage_of(variables).values)
            secrets |= {value: name for name, value in values if _is_read_again(name, value)}
        # A word that the code spells out may also be the name of one of its functions or modules.
        words = set(re.findall(r"\b[A-Za-z_]+\b", source))
        maskable = {value: name for value, name in secrets.items() if value not in words}
        self._substring_mask = Mask(maskable, reversible=True)
        # Code elsewhere may have passed a variable to the object, so a string that equals one counts as used too.
        self._exact_secrets = {value: name for value, name in shell_secrets(os.environ).items() if value not in source}

    def stand_in(self, value: object) -> object:
        """The replacement to store for ``value``, or None."""
        if value is os.environ:
            return _ENVIRONMENT
        masked: str | bytes
        if type(value) is bytes:
            masked = self._substring_mask.data(value)
        elif type(value) is str:
            masked = self._substring_mask.text(value)
            if masked == value and value in self._exact_secrets:
                masked = Mask({value: self._exact_secrets[value]}, reversible=True).text(value)
        else:
            return None
        return None if masked == value else (masked, self._sources)


def _imported_strings(owner: type, source: str) -> list[str]:
    """A module beside the owner's may have read a variable for it."""
    file = getattr(inspect.getmodule(owner), "__file__", None)
    texts = imported_files(source, Path(file).parent).values() if file else ()
    return [string for text in texts for string in string_literals(text)]


def _is_read_again(name: str, value: str) -> bool:
    """A system file would store no value of its ``Variables``, so a pickle stores only those that may match by chance."""
    is_distinctive = len(value) >= FRAGMENT_BYTES and can_be_secret(value) and not is_plain_word(value)
    return is_distinctive or looks_secret(name, value, used=True)


def _import_stored(name: str) -> ModuleType:
    return import_module(current_module(name))


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> object:
        if (module, name) == ("cloudpickle.cloudpickle", "subimport"):  # cloudpickle stores a module as this call
            return _import_stored
        return super().find_class(current_module(module), name)

    def persistent_load(self, stand_in: str | tuple[str | bytes, list[Variables]]) -> object:
        if isinstance(stand_in, str):
            return os.environ
        masked, sources = stand_in
        text = os.fsdecode(masked)
        values = dict(os.environ)
        for name in PLACEHOLDER.findall(text):
            for source in sources:
                value = source.get(name)
                if value is not None:
                    values[name] = value
        revealed = reveal(text, values)
        return os.fsencode(revealed) if isinstance(masked, bytes) else revealed

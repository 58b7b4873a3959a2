"""Replaces the secrets that a Compose file spells out with variables, so that no system file or plan contains them.

``PASSWORD: hunter2`` becomes ``PASSWORD: ${COMPOSE_PASSWORD}``. The system file says where that secret is, by its file
and a *label* that is unique in that file, and each run reads it from there.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from harness.errors import UserError
from harness.record.redaction.credentials import (
    Credential,
    can_be_secret,
    credentials_in,
    is_plain_word,
    is_secret_name,
    normalized,
    unused_name,
)
from harness.systems.variables.interpolation import escaped, references
lazy from harness.programs.servers.containers.compose.document import read_documents

PREFIX = "COMPOSE_"
_FILLER = "\x01"
"""Stands for a reference to a variable while a template is searched."""

Rewrite = Callable[[str, list[Credential]], str]
"""Gets a template and the secrets in it, and returns the new template."""


class LiteralSecrets:
    """The secrets in the files of one project."""

    def __init__(self) -> None:
        self.places: dict[str, str] = {}
        """Variable -> ``FILE#LABEL``."""
        self._variables: dict[str, str] = {}
        """A secret, as its template spells it -> its variable."""

    def add_file(self, path: str, documents: list[Any]) -> None:
        for label, secret in _labelled_secrets(documents).items():
            if secret not in self._variables:
                variable = unused_name(PREFIX + label, self.places)
                self._variables[secret] = variable
                self.places[variable] = f"{path}#{label}"

    def conceal(self, project: dict[str, Any]) -> dict[str, Any]:
        return dict(_rewrite_project(project, self._conceal))

    def _conceal(self, template: str, found: list[Credential]) -> str:
        """A secret is also replaced where nothing marks it as one, unless it is a plain word."""
        spans = [(start, end) for start, end, _ in found]
        for secret in self._variables:
            if not is_plain_word(secret):
                spans += [match.span() for match in re.finditer(rf"(?<![\w${{]){re.escape(secret)}(?!\w)", template)]
        pieces = []
        copied = 0
        for start, end in sorted(spans, key=lambda span: (span[0], -span[1])):
            variable = self._variables.get(template[start:end])
            if variable and start >= copied:
                pieces += [template[copied:start], "${" + variable + "}"]
                copied = end
        return "".join(pieces) + template[copied:]


def read_secret(file: Path, label: str, variable: str) -> str:
    """Raises UserError."""
    secrets = _labelled_secrets(read_documents(file)) if file.is_file() else {}
    if label not in secrets:
        raise UserError(
            f"the secret {label} is no longer in {file}; set {variable} in your shell, or run `torture init` again"
        )
    return secrets[label].replace(escaped("$"), "$")


def _labelled_secrets(documents: list[Any]) -> dict[str, str]:
    secrets: dict[str, str] = {}

    def collect(template: str, found: list[Credential]) -> str:
        for start, end, name in found:
            if template[start:end] not in secrets.values():
                secrets[unused_name(name, secrets)] = template[start:end]
        return template

    for document in documents:
        _rewrite_project(document, collect)
    return secrets


def _rewrite_project(project: Any, rewrite: Rewrite) -> Any:
    """Rewrite the values that reach a container. It takes any YAML, because mistakes are reported elsewhere."""

    def section(name: str, entries: Any) -> Any:
        if name == "services":
            return _each(entries, lambda _, service: _each(service, field))
        if name == "configs":
            return _each(entries, lambda _, config: _each(config, field))
        return _each(entries, lambda _, secret: _each(secret, secret_field)) if name == "secrets" else entries

    def field(name: str, value: Any) -> Any:
        if name == "environment":
            return _environment(value, rewrite)
        if name == "healthcheck":
            return _each(value, field)
        return _command(value, rewrite) if name in ("command", "entrypoint", "test", "content") else value

    def secret_field(name: str, value: Any) -> Any:
        return _setting("SECRET", value, rewrite) if name == "content" else value

    return _each(project, section)


def _untagged(value: Any) -> Any:
    """The only tuples in a document are values tagged ``!override``."""
    return value[0] if isinstance(value, tuple) else value


def _each(mapping: Any, change: Callable[[str, Any], Any]) -> Any:
    mapping = _untagged(mapping)
    if not isinstance(mapping, dict):
        return mapping
    return {key: change(str(key), _untagged(value)) for key, value in mapping.items()}


def _environment(entries: Any, rewrite: Rewrite) -> Any:
    if not isinstance(entries, list):
        return _each(entries, lambda name, value: _setting(name, value, rewrite))
    assignments = [str(entry).partition("=") for entry in entries]
    return [name + equals + _setting(name, value, rewrite) for name, equals, value in assignments]


def _setting(name: str, value: Any, rewrite: Rewrite) -> Any:
    if not isinstance(value, str):
        return value
    return rewrite(value, _secrets_in(value, normalized(name) if is_secret_name(name) else ""))


def _command(command: Any, rewrite: Rewrite) -> Any:
    if isinstance(command, str):
        return _setting("", command, rewrite)
    if not isinstance(command, list) or not all(isinstance(word, str) for word in command):
        return command
    return [rewrite(word, _secrets_in_word(word, command[:place])) for place, word in enumerate(command)]


def _secrets_in_word(word: str, earlier: list[str]) -> list[Credential]:
    """The earlier words of a command may mark this one as a secret, as ``--password`` does."""
    option, equals, value = word.partition("=")
    if option.startswith("-") and equals and is_secret_name(option):  # the value may contain spaces
        return list(_shifted(_secrets_in(value, normalized(option)), len(option + equals)))
    context = "".join(f"{other} " for other in earlier)
    for start, _, name in credentials_in(context + "example"):
        if start == len(context) and not word.startswith("-"):
            return _secrets_in(word, name)
    return _secrets_in(word, context=context)


def _secrets_in(template: str, name: str = "", context: str = "") -> list[Credential]:
    """``name``: set if the whole template is a secret. ``context``: the text before it."""
    try:
        variables = [reference for reference in references(template) if reference.name != "$"]
    except ValueError:  # it is reported when the template is expanded
        return []
    text = template
    for reference in variables:
        text = text[: reference.start] + _FILLER * (reference.end - reference.start) + text[reference.end :]
    places = [Credential(0, len(text), name)]
    if not name:
        places = [place for place in _shifted(credentials_in(context + text), -len(context)) if place.start >= 0]
    found = [place for place in places if _is_literal_secret(text[place.start : place.end])]
    for reference in variables:
        if reference.operator.endswith(("-", "+")):
            names = [place.name for place in places if place.start <= reference.start < place.end]
            if is_secret_name(reference.name) and reference.operator.endswith("-"):
                names.insert(0, normalized(reference.name))
            in_operand = _secrets_in(reference.operand, next(iter(names), ""))
            found += _shifted(in_operand, reference.end - len("}") - len(reference.operand))
    return found


def _is_literal_secret(text: str) -> bool:
    return _FILLER not in text and can_be_secret(text)


def _shifted(credentials: Iterable[Credential], offset: int) -> Iterator[Credential]:
    return (Credential(start + offset, end + offset, name) for start, end, name in credentials)

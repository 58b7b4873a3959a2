"""Secrets on command lines."""

import os
import re
from collections.abc import Iterator, Sequence

from harness.record.redaction.credentials import (
    can_be_secret,
    credentials_in,
    is_credential_name,
    is_secret_name,
    normalized,
)
from harness.record.redaction.masking import ARGUMENT_PREFIX, Mask, shell_secrets

_OPTION = re.compile(r"(?P<dashes>-*)(?P<name>\w[\w.-]*)(?:=(?P<value>.*))?", re.DOTALL)


def concealed_arguments(arguments: Sequence[str]) -> tuple[str, ...]:
    """A system's arguments, for a plan to store. ``reveal`` restores them.

    A secret that no variable holds is put into a new one, where this process and its children find it.
    A later replay asks for that variable.
    """
    secrets = _secrets_from_shell(arguments)
    for value, name in _credentials(Mask(secrets, reversible=True), arguments):
        secrets[value] = _variable_with(value, ARGUMENT_PREFIX + name)
    return tuple(map(Mask(secrets, reversible=True).text, arguments))


def masked_words(words: Sequence[str]) -> tuple[str, ...]:
    """A command line that is only recorded or shown."""
    secrets = _secrets_from_shell(words)
    secrets |= dict(_credentials(Mask(secrets, reversible=True), words))
    return tuple(map(Mask(secrets, reversible=True).text, words))


def _secrets_from_shell(words: Sequence[str]) -> dict[str, str]:
    """The shell may have expanded even a plain word, as in ``--password=$PASSWORD``."""
    values = {part for word in words for part in re.split(r"[\s=]", word)}
    return shell_secrets([name for name, value in os.environ.items() if value in values and is_secret_name(name)])


def _credentials(known: Mask, words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """The value and the name of each credential that ``known`` leaves."""
    words = list(map(known.text, words))
    for word, following in zip(words, [*words[1:], ""], strict=False):
        if option := _OPTION.fullmatch(word):
            takes_following = option["value"] is None and option["dashes"] and not following.startswith("-")
            value = following if takes_following else option["value"] or ""
            if is_credential_name(option["name"]) and can_be_secret(value) and "${secret:" not in value:
                yield value, normalized(option["name"])
                if not takes_following:
                    continue
        line = f"{word} {following}" if word in ("-u", "--user") else word
        yield from ((line[start:end], name) for start, end, name in credentials_in(line))


def _variable_with(value: str, name: str) -> str:
    """Set the variable, or one with a number if it has another value. Returns its name."""
    variable = name
    number = 1
    while os.environ.setdefault(variable, value) != value:
        number += 1
        variable = f"{name}_{number}"
    return variable

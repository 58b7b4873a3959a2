"""Decides which values of variables are secrets, and replaces them with ``${secret:NAME}``. See docs/trust.md.

Masking every value would damage logs: ``LEVEL=error`` would hide each error from the checkers. So a value is a secret
if two of these hold: the system uses the variable, its name suggests a secret, and the value is not an ordinary word.
"""

import json
import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import quote

from harness.errors import UserError

PLACEHOLDER = re.compile(r"\$\{secret:([^{}]+)\}")
SECRET_NAME = re.compile(
    r"PASS|SECRET|TOKEN|CREDENTIAL|COOKIE|LICENSE|(KEY|AUTH|SALT|DSN)(_|$)|(^|_)PWD?(_|$)", re.IGNORECASE
)
NEVER_SECRET = re.compile(r"true|false|none|null|enabled?|disabled?|\d{1,5}|.{0,3}", re.IGNORECASE)
ORDINARY_VALUE = re.compile(r".{0,7}|[A-Z]?[a-z]{1,10}|[A-Z]{1,10}|v?[\d.:]{1,15}")
SHELL_VARIABLE = re.compile(r"\w*PATH|HOME|USER|HOSTNAME|(OLD)?PWD|LANG|LC_\w+|TERM|TZ|PYTEST_\w+|GIT_CONFIG_KEY_\d+|_")
URL_PASSWORD = re.compile(r"://[^/:@\s]*:([^/@\s]{4,})@")
WHOLE_WORD_BELOW = 8
"""A shorter secret is masked only as a whole word, because it may be a part of other words by chance."""


def looks_secret(name: str, value: str, *, used: bool) -> bool:
    if NEVER_SECRET.fullmatch(value.strip()) or SHELL_VARIABLE.fullmatch(name):
        return False
    has_secret_name = bool(SECRET_NAME.search(name) or URL_PASSWORD.search(value))
    is_unusual = not ORDINARY_VALUE.fullmatch(value)
    if sum((used, has_secret_name, is_unusual)) < 2:
        return False
    return not ("/" in value and os.path.exists(value))  # noqa: PTH110 (it accepts any string)


def shell_secrets(used: Collection[str] = ()) -> dict[str, str]:
    """The secrets in this process's environment, as value -> name. ``used``: the names that the system refers to."""
    # If several variables have the same value, the last name wins, so sort the used ones to the end.
    variables = sorted(os.environ.items(), key=lambda item: (item[0] in used, item[0]))
    return {value: name for name, value in variables if looks_secret(name, value, used=name in used)}


class Mask:
    """Replaces secrets, given as value -> name. It is false if there are none.

    It also replaces their escaped forms and their single lines, unless ``reveal`` must be able to undo it.
    """

    def __init__(self, secrets: Mapping[str, str], *, reversible: bool = False) -> None:
        self._placeholders: dict[bytes, bytes] = {}
        for value, name in secrets.items():
            for spelling in [value] if reversible else _spellings(value):
                self._placeholders[os.fsencode(spelling)] = os.fsencode(f"${{secret:{name}}}")
        longest_first = sorted(self._placeholders, key=len, reverse=True)
        # Placeholders match too, and are kept, so that masking a text twice does not damage them.
        self._pattern = re.compile(b"|".join([PLACEHOLDER.pattern.encode(), *map(_pattern_for, longest_first)]))

    def __bool__(self) -> bool:
        return bool(self._placeholders)

    def may_occur_in(self, data: bytes) -> bool:
        return any(secret in data for secret in self._placeholders)

    def data(self, data: bytes) -> bytes:
        if not self.may_occur_in(data):  # much faster than the pattern
            return data
        return self._pattern.sub(lambda match: self._placeholders.get(match[0], match[0]), data)

    def text(self, text: str) -> str:
        return self.data(text.encode(errors="surrogatepass")).decode(errors="surrogatepass")

    def nested(self, value: Any) -> Any:
        """Mask the strings in nested lists and dicts. Keys stay as they are."""
        if isinstance(value, dict):
            return {key: self.nested(item) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [self.nested(item) for item in value]
        return self.text(value) if isinstance(value, str) else value


def _spellings(value: str) -> Iterator[str]:
    """The forms in which a secret may appear in a log: as it is, escaped (without the quotes), or in parts."""
    yield value.strip()
    yield json.dumps(value)[1:-1]
    yield repr(value)[1:-1]
    yield value.replace("'", "'\"'\"'")  # as shlex quotes it
    yield quote(os.fsencode(value), safe="")
    parts = [*value.splitlines(), *URL_PASSWORD.findall(value)]
    yield from (part for part in parts if not ORDINARY_VALUE.fullmatch(part.strip()))


def _pattern_for(secret: bytes) -> bytes:
    if secret.isdigit():
        return rb"(?<![\w.])%b(?!\w)" % secret
    if len(secret) < WHOLE_WORD_BELOW and secret.isalpha():
        return rb"\b%b\b" % secret
    return re.escape(secret)


def concealed_arguments(arguments: Sequence[str]) -> tuple[str, ...]:
    """Arguments for a plan to store. The shell may have expanded a secret in them, as in ``--password=$PASSWORD``."""
    values = {word for argument in arguments for word in re.split(r"[\s=]", argument)}
    used = [name for name, value in os.environ.items() if value in values and SECRET_NAME.search(name)]
    return tuple(map(Mask(shell_secrets(used), reversible=True).text, arguments))


def reveal(text: str, variables: Mapping[str, str] = os.environ) -> str:
    """Replace the placeholders in a stored text with today's values. Raises UserError."""

    def value_of(placeholder: re.Match[str]) -> str:
        name = placeholder[1]
        if name not in variables:
            raise UserError(f"the plan needs the variable {name}, whose value was not stored; set it in your shell")
        return variables[name]

    return PLACEHOLDER.sub(value_of, text)

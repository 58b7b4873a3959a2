"""Recognizes credentials: by the name of a setting, by their place in a command, URL or file, or by their looks.

Ordinary settings must not match. ``LEVEL=error`` as a secret would hide every error from the checkers.
"""

import os
import re
from collections.abc import Collection, Iterator
from functools import lru_cache
from typing import NamedTuple

from harness.record.redaction.provider_tokens import JSON_WEB_TOKEN, TOKEN, provider_tokens_in
from harness.record.redaction.url_tokens import tokens_in_urls

_WORD_BREAK = re.compile(r"[^A-Za-z0-9]+|(?<=[a-z])(?=[A-Z])")
_SECRET_WORD = (
    r"(PASSWORD|PASSWD|PASSPHRASE|(?<!BY)(?<!COM)PASS|SECRET|(?<!INITIAL_CLUSTER_)TOKEN|CREDENTIAL|COOKIE|SALT)S?"
    r"|(^|_)(PWD?|PIN|CREDS)"
)
_HAS_SECRET_WORD = re.compile(rf"({_SECRET_WORD})\d*(_|$)")
_ENDS_IN_SECRET_WORD = re.compile(rf"({_SECRET_WORD}|KEYS?|AUTH|LICENSE)_?\d*$")
_NAMES_SETTING = re.compile(
    r"(^|_)(FILE|PATH|DIR|LOCATION|URL|URI|HOST|PORT|NAME|USER|USERNAME|ID|UUID|VERSION|TAG|IMAGE|COMMIT|DIGEST|METHOD"
    r"|MODE|TYPE|POLICY|PLUGIN|PROVIDER|ALGORITHM|ENCRYPTION|FORMAT|TTL|TIMEOUT|EXPIRY|LIFETIME|SIZE|LENGTH|ENABLED"
    r"|(PARTITION|SHARD|SHARDING|ROUTING|PRIMARY|SORT|HASH|CACHE|PUBLIC)_KEY)S?$"
)
_SWITCH_OR_NUMBER = re.compile(
    r"true|false|none|null|enabled?|disabled?|required|optional|trust|accept|\d{1,5}([kmg]i?b?|m?s|h|d)?|.{0,3}",
    re.IGNORECASE,
)
_PATH = re.compile(r"\.{0,2}(/[a-z0-9_.-]+)+/?")
_PLAIN_WORD = re.compile(r".{0,4}|[A-Z]?[a-z]{1,10}|[A-Z]{1,10}|v?[\d.:]{1,15}")
_ONE_TOKEN = re.compile(r"[^\s,:]{8,}")
_DIGITS_AMONG_LETTERS = re.compile(r"(?<=[A-Za-z])\d+(?=[A-Za-z])")

_VALUE = r"""(?: \\?"(?P<double>[^"\n]+?)\\?" | '(?P<single>[^'\n]+)' | (?P<bare>[^\s"'=-][^\s"']*) )"""
_NAMED_VALUES = [
    re.compile(pattern, re.VERBOSE | re.MULTILINE)
    for pattern in (
        rf"""(?<![\w.-]) (?P<name>[\w.-]++) \\?["']? (?: [ ]*=[ ]* | :[ ]+ | :(?=\\?") ) (?={_VALUE})""",  # password=x
        rf"(?<![\w-]) --?(?P<name>\w[\w.-]++) [ ]+ (?={_VALUE})",  # --password x
        rf"^[ \t]* (?P<name>[\w.-]++) [ \t]+ {_VALUE} [ \t\r]*$",  # a line "requirepass x"
    )
]
_PLACED_VALUES = [
    re.compile(pattern, re.VERBOSE | re.IGNORECASE)
    for pattern in (
        r"://[^/:\s]*: (?P<bare>[^/\s]+) @",
        r"(?<![\w.-]) [\w.-]++: (?P<bare>[^/\s]+) @(tcp|unix)\(",
        r"""(?<!\S) (-u|--user)[ =]["']? [\w.@-]+: (?P<bare>(?!\d+\b)[^\s"']+)""",
        rf"\b(redis|valkey|keydb)-cli\b [^\n|;&]*? [ ]-a[ ]+ {_VALUE}",
        rf"\b(mysql|mariadb)[\w-]* [ ][^\n|;&]*? (?<!\S)(?-i:-p) {_VALUE}",
        rf"\b(mongo|mongosh|cqlsh|cypher-shell|sshpass) [ ][^\n|;&]*? (?<!\S)(?-i:-p)[ ]* {_VALUE}",
        r"\b(identified[ ]by|password) [ ]+ '(?P<single>[^'\n]+)'",
        r"[?&](key|sig|signature|code)= (?P<bare>[\w.~%+/=-]{8,})",
        r"\bauthorization:[ ]*(basic|bearer)[ ]+ (?P<bare>[\w.~+/=-]+)",
    )
]
_NEXT_SETTING = re.compile(r"""[;&,]+(?=[\w.-]+( \w+)?=|[\s"']|$)""")
"""Ends a value in a query or a connection string."""
_NAME_LETTERS_MAX = 40
PRIVATE_KEY = "PRIVATE_KEY"
"""The name of a key whose file is unknown."""
_KEY_MARK = b"PRIVATE KEY"
_KEY_BEGINS = re.compile(rb"-----BEGIN [A-Z0-9 ]{0,20}PRIVATE KEY(?: BLOCK)?-----")
_KEY_BYTES_MAX = 32 << 10
_KEY_BODY = re.compile(rb"[A-Za-z0-9+/=\r\n]{16,}")
_KEY_LINE_BYTES = 40
_KEY_LINE = re.compile(rb"[A-Za-z0-9+/]{6,}={0,2}")
_ESCAPED_LINE_BREAK = re.compile(rb"\\+[rn]")
_KEY_GAP_BYTES = 300
"""A log may put this much between two lines of a key."""


class Credential(NamedTuple):
    start: int
    end: int
    name: str
    """That of its setting, in capitals."""


def normalized(name: str) -> str:
    """``ssl.keyPassword`` becomes ``SSL_KEY_PASSWORD``."""
    return "_".join(filter(None, _WORD_BREAK.split(name))).upper()


def unused_name(name: str, taken: Collection[str]) -> str:
    """The name, with a number if another secret has it."""
    candidates = [name, *(f"{name}_{number}" for number in range(2, len(taken) + 2))]
    return next(candidate for candidate in candidates if candidate not in taken)


def is_secret_name(name: str) -> bool:
    """True for ``DB_PASSWORD``, but not for ``DB_PASSWORD_FILE``."""
    words = normalized(name)
    return bool(_HAS_SECRET_WORD.search(words) or _ENDS_IN_SECRET_WORD.search(words)) and not names_setting(words)


def is_credential_name(name: str) -> bool:
    """Stricter than ``is_secret_name``, for the options of a command and the keys of a file."""
    words = normalized(name)
    return bool(_ENDS_IN_SECRET_WORD.search(words)) and not names_setting(words) and words != "KEY"


def names_setting(name: str) -> bool:
    return bool(_NAMES_SETTING.search(normalized(name)))


def can_be_secret(value: str) -> bool:
    """False for switches, small numbers and paths."""
    if _SWITCH_OR_NUMBER.fullmatch(value.strip()) or _PATH.fullmatch(value):
        return False
    return not ("/" in value and os.path.exists(value))  # noqa: PTH110 (it accepts any string)


def is_plain_word(value: str) -> bool:
    """Whether the value may well occur in a text by chance."""
    return bool(_PLAIN_WORD.fullmatch(value))


def looks_random(value: str) -> bool:
    """True for ``b7Xq2mK9``, but not for ``cluster-eu-1`` or ``-Xms1g -Xmx1g``."""
    return bool(_ONE_TOKEN.fullmatch(value)) and len(_DIGITS_AMONG_LETTERS.findall(value)) >= 2


@lru_cache(maxsize=256)
def credentials_in(text: str) -> tuple[Credential, ...]:
    """The credentials inside a command line, a URL or a configuration file, in order and without overlaps."""
    found: list[Credential] = []
    for credential in sorted(_candidates(text), key=lambda credential: (credential.start, -credential.end)):
        value = text[credential.start : credential.end]
        is_reference = value.startswith(("$", "`", "{{", "%("))
        if can_be_secret(value) and not is_reference and not (found and credential.start < found[-1].end):
            found.append(credential)
    return tuple(found)


def private_keys_in(data: bytes) -> list[str]:
    """The Base64 lines of each private key in PEM form. It may be cut, escaped, or spread over the lines of a log."""
    if _KEY_MARK not in data:  # much faster than the rest
        return []
    keys = []
    for begin in _KEY_BEGINS.finditer(data):
        section = data[begin.end() : begin.end() + _KEY_BYTES_MAX].partition(b"-----")[0]
        section = _ESCAPED_LINE_BREAK.sub(b"\n", section).replace(b"\\/", b"/").strip()
        key = section if _KEY_BODY.fullmatch(section) else b"\n".join(_key_lines(section))
        if key:
            keys.append(key.decode())
    return list(dict.fromkeys(keys))


def _key_lines(section: bytes) -> Iterator[bytes]:
    """Only the last line is short. It is told from other words by its padding, or by having the same prefix."""
    end = 0
    previous_gap = -1
    for word in _KEY_LINE.finditer(section):
        gap = word.start() - end
        if gap > _KEY_GAP_BYTES:
            return
        is_padded = word[0].endswith(b"=") and len(word[0]) % 4 == 0
        is_last = end > 0 and (gap == previous_gap or is_padded)
        if len(word[0]) >= _KEY_LINE_BYTES or is_last:
            end = word.end()
            previous_gap = gap
            yield word[0]


def _candidates(text: str) -> Iterator[Credential]:
    for pattern in _NAMED_VALUES:
        for match in pattern.finditer(text):
            name = normalized(match["name"])
            if is_credential_name(name):
                start, end = _value_span(match)
                following = _NEXT_SETTING.search(text, start, end + _NAME_LETTERS_MAX) if match["bare"] else None
                yield Credential(start, min(end, following.start()) if following else end, name)
    for pattern in _PLACED_VALUES:
        yield from (Credential(*_value_span(match), "PASSWORD") for match in pattern.finditer(text))
    for token in (*provider_tokens_in(text), *JSON_WEB_TOKEN.finditer(text)):
        yield Credential(*token.span(), TOKEN)
    yield from (Credential(start, end, "URL_TOKEN") for start, end in tokens_in_urls(text))


def _value_span(match: re.Match[str]) -> tuple[int, int]:
    groups = match.groupdict()
    return next(match.span(name) for name in ("double", "single", "bare") if groups.get(name))

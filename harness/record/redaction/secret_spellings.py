"""The forms in which a program may print, send or store a secret."""

import base64
import html
import json
import os
import re
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import quote, quote_plus, unquote

from harness.record.redaction.credentials import credentials_in, is_plain_word, private_keys_in
from harness.record.redaction.url_secrets import has_url_secrets

FRAGMENT_BYTES = 8
"""A part of a secret is masked too if it is this long, because a program may cut or wrap its lines."""
_BASE64 = re.compile(r"[A-Za-z0-9+/_-]{20,}={0,2}")
_HEXADECIMAL = re.compile(r"([0-9a-fA-F]{2}){10,}")


class Spelling(NamedTuple):
    data: bytes
    stretch: float = 1.0
    """How many of its bytes spell one byte of the secret."""
    is_all_secret: bool = True
    """False for a URL or a command, whose fragments are harmless unless they are part of its password."""
    is_literal: bool = False
    """Whether it is neither escaped nor encoded."""


@lru_cache(maxsize=512)
def spellings_of(value: str) -> tuple[Spelling, ...]:
    """The secret and its parts: as they are, escaped (without the quotes), encoded, and decoded."""
    found: dict[bytes, Spelling] = {}
    for part in _parts(value):
        for spelling in _spellings_of_part(part):
            found.setdefault(spelling.data, spelling)
    return tuple(found.values())


def _parts(value: str) -> list[str]:
    """The value, its lines, and the passwords and keys in it."""
    if _decoded(value):  # its lines are found as fragments
        return list(dict.fromkeys([value, value.strip()]))
    keys = private_keys_in(os.fsencode(value))
    lines = [line for line in map(str.strip, value.splitlines()) if len(line) >= FRAGMENT_BYTES]
    lines = [line for line in lines if not any(line in key for key in keys)]
    passwords = [value[start:end] for start, end, _ in credentials_in(value)]
    parts = [value, value.strip(), *keys, *(part for part in lines + passwords if not is_plain_word(part))]
    parts += [unquote(part) for part in parts]  # in a URL, a password is percent-encoded already
    return list(dict.fromkeys(parts))


def _spellings_of_part(text: str) -> Iterator[Spelling]:
    data = os.fsencode(text)
    decoded = _decoded(text)
    is_all_secret = bool(decoded) or not (credentials_in(text) or has_url_secrets(text))
    yield Spelling(data, is_all_secret=is_all_secret, is_literal=True)
    for encoding in ("utf-16-le", "utf-16-be"):
        yield Spelling(text.encode(encoding, "surrogatepass").strip(b"\0"), stretch=2, is_all_secret=is_all_secret)
    escaped = list(dict.fromkeys(_escaped(text)))
    escaped += [json.dumps(once)[1:-1] for once in escaped]  # a structured log quotes its messages again
    for spelling in escaped:
        yield Spelling(os.fsencode(spelling), is_all_secret=is_all_secret)
    yield from (spelling._replace(is_all_secret=is_all_secret) for spelling in _encoded(data))
    if decoded:
        yield Spelling(decoded, is_literal=True)
        yield from _encoded(decoded)


def _decoded(text: str) -> bytes:
    """The bytes of a key that is given in hexadecimal or Base64, on one line or several. Empty for any other text."""
    digits = "".join(map(str.strip, text.splitlines()))
    if _HEXADECIMAL.fullmatch(digits):
        return bytes.fromhex(digits)
    if not _BASE64.fullmatch(digits):
        return b""
    digits = digits.rstrip("=")
    if len(digits) % 4 == 1:  # it was cut, and its last digit makes no byte
        digits = digits[:-1]
    return base64.urlsafe_b64decode(digits.replace("+", "-").replace("/", "_"))


def _encoded(data: bytes) -> Iterator[Spelling]:
    yield from (Spelling(digits.encode()) for digits in _in_base64(data))
    if len(data) < FRAGMENT_BYTES:  # so few numbers would occur by chance
        return
    hexadecimal = [data.hex(), data.hex(":"), data.hex(" ")]
    numbers = list(map(str, data))
    decimal = [separator.join(numbers) for separator in (" ", ",", ", ")]  # as Go, JSON and Rust print bytes
    with_escapes = [repr(data)[2:-1], data.decode("latin-1").encode("unicode_escape").decode()]
    for text in (*hexadecimal, *map(str.upper, hexadecimal), *decimal, *with_escapes):
        yield Spelling(text.encode(), stretch=len(text) / len(data))


def _escaped(value: str) -> Iterator[str]:
    in_json = json.dumps(value, ensure_ascii=False)[1:-1]
    yield from (in_json, in_json.replace("/", "\\/"), json.dumps(value)[1:-1], repr(value)[1:-1])
    yield re.sub("[<>&]", lambda match: f"\\u{ord(match[0]):04x}", in_json)  # as Go writes JSON
    for quote_mark in ("'\"'\"'", "'\\''", "''"):  # shlex, the shell, and SQL or YAML
        yield value.replace("'", quote_mark)
    yield re.sub(r"[^\w@%+=:./-]", r"\\\g<0>", value)  # printf %q
    data = os.fsencode(value)
    for in_url in (quote(data, safe=""), quote(data), quote(data, safe="!'()*"), quote_plus(data)):
        yield from (in_url, re.sub("%..", lambda match: match[0].lower(), in_url))
    in_html = html.escape(value)
    yield from (in_html, html.escape(value, quote=False), in_html.replace("&#x27;", "&#39;"))
    yield in_html.replace("&#x27;", "&#39;").replace("&quot;", "&#34;")


def _in_base64(data: bytes) -> Iterator[str]:
    """The digits that the secret alone decides. They depend on how many bytes precede it, as in ``user:password``."""
    for preceding, shared_digits in enumerate((0, 2, 3)):
        padded = bytes(preceding) + data
        for encode in (base64.b64encode, base64.urlsafe_b64encode):
            digits = encode(padded).decode()
            own_digits = digits[shared_digits : len(padded) * 4 // 3]
            if len(own_digits) >= FRAGMENT_BYTES:
                yield from (own_digits, digits[shared_digits:])

r"""Turns printed bytes into text, without making different bytes equal.

A *stray* byte is one that is not UTF-8. Text is first decoded with ``surrogateescape``, which JSON and terminals cannot
take. So a stray byte is shown as ``\x{fc}``, and a pattern sees it as a letter, which ``\w`` matches.
"""

import re
from typing import Self

PADDING = " \t\r\n\0"
_STRAY_BYTES = range(0x80, 0x100)
_SURROGATE_OFFSET = 0xDC00
_STRAY_BYTE = re.compile("[\udc80-\udcff]")
_ESCAPES = {_SURROGATE_OFFSET + byte: f"\\x{{{byte:02x}}}" for byte in _STRAY_BYTES}
_LETTERS = {_SURROGATE_OFFSET + byte: 0x80 + byte for byte in _STRAY_BYTES}
"""The block Latin Extended-A, which has only letters."""
_UNFINISHED_END = re.compile("(?:[\udcc2-\udcf4][\udc80-\udcbf]{0,2}|\x1b[\\[(]?[0-9;:?]{0,30})\\Z")
_DECIMAL = re.compile(r"\+?(-?)0*([0-9]+|[0-9]{1,3}(?:[,_][0-9]{3})+)(?:\.0+)?")
_HEXADECIMAL = re.compile(r"0[xX][0-9a-fA-F]{1,64}")
_LONGEST_NUMBER = 100


class _WithLetters(str):
    """A text whose stray bytes are replaced by letters. ``original`` has the same length."""

    __slots__ = ("original",)
    original: str

    def __new__(cls, original: str) -> Self:
        self = super().__new__(cls, original.translate(_LETTERS))
        self.original = original
        return self


def decoded(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def has_stray_bytes(text: str) -> bool:
    return not text.isascii() and _STRAY_BYTE.search(text) is not None


def shown(text: str) -> str:
    """Decoded text in a form that can be stored and printed."""
    return text.translate(_ESCAPES) if has_stray_bytes(text) else text


def searchable(text: str) -> str:
    """Decoded text for a pattern to search. Read the groups of its matches with ``captured``."""
    return _WithLetters(text) if has_stray_bytes(text) else text


def captured(match: re.Match[str], names: list[str]) -> str:
    """The text of these groups, joined by spaces. Two captures are equal only if their bytes are, apart from padding."""
    if not names:
        return ""
    line = match.string
    if isinstance(line, _WithLetters):
        text = " ".join([line.original[match.start(name) : match.end(name)] for name in names])
    elif len(names) == 1:
        text = match[names[0]] or ""
    else:
        text = " ".join([match[name] or "" for name in names])
    text = text.strip(PADDING).replace("\\x{", "\\x{5c}x{")
    return text if text.isascii() else shown(text)


def captures_nothing(match: re.Match[str], names: list[str]) -> bool:
    """Whether ``captured`` is empty, which the first group usually rules out."""
    return not (match[names[0]] or "").strip(PADDING) and not captured(match, names)


def captured_numbers(match: re.Match[str], names: list[str]) -> str:
    """Like ``captured``, but a group that is a number has its plain form: ``03`` and ``0x3`` are ``3``."""
    if len(names) == 1:
        return _plain_number(captured(match, names)).strip()
    return " ".join([_plain_number(captured(match, [name])) for name in names]).strip()


def is_plain_number(text: str) -> bool:
    return text.isdigit() and text[0] != "0"


def _plain_number(text: str) -> str:
    if is_plain_number(text) or len(text) > _LONGEST_NUMBER:
        return text
    if decimal := _DECIMAL.fullmatch(text):
        return str(int(decimal[1] + decimal[2].replace(",", "")))
    return str(int(text, 16)) if _HEXADECIMAL.fullmatch(text) else text


def without_unfinished_end(text: str) -> str:
    """The decoded text of a line that was cut short, up to its last whole character or colour."""
    return _UNFINISHED_END.sub("", text)

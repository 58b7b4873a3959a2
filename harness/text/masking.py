"""Replaces the parts of a message that vary from run to run with ``*``, and keeps the words that tell bugs apart.

``cannot open wal_0017.log: /tmp/snap.EUCySd is gone`` becomes ``cannot open wal_*.log: /tmp/snap.* is gone``.
"""

import re
from functools import lru_cache

from harness.text.random_names import is_name, is_random

LONGEST = 300
"""A masked message is cut to this length."""

_IDS = re.compile(
    r"(?i:\b[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\b)"  # a UUID, in which some groups may have no digit
    r"|(?i:\b(?=[a-f:]{0,40}\d)[\da-f]{1,4}(::?[\da-f]{1,4}){2,7}\b(?<!\d:\d\d)(?<!\d:\d))"  # IPv6 and MAC addresses
    r"|\b[A-Za-z\d+/]{16,200}==?(?![\w\"'/-])"  # Base64
    r"|\btmp(?!_[a-z]{5,}\b)\w{6,}"  # a temporary file of Python or Rust
    r"|\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b"
)
_TOKEN = re.compile(r"\w+")
_BEFORE_CODE = re.compile(r"(?i)\b(errno|signal|os error)[ =:]{1,2}$")
"""The number of an error or a signal is its name."""
_BEFORE_SUFFIX = re.compile(r"(\w[.-]|/tmp/)$")
_TECHNICAL_NAME = re.compile(
    r"(?i)(u?int|float|u)(8|16|32|64)|crc32c?|md5|sha(1|256|512)|utf(8|16)|base64|lz4|ipv[46]|http2"
)
"""These are kept. ``i32`` and ``x509`` are not, because the workloads have keys of those names."""
_HEXADECIMAL = re.compile(r"(?i)(0x)?[\da-f]+")
_ONE_NUMBER = re.compile(r"(\D*)\d+(\D*)")
_WILDCARDS = re.compile(r"(?:(?<!\w)-)?\*(?:[\W_]*\*)*")
_CUT_WORDS = re.compile(r"(?<=^.{100}).*…$")
_PREFIX_AND_SUFFIX = 10
"""A file name of this length may end in random letters without a separator."""
_CONTEXT = 12
"""How many characters before a token can matter."""


@lru_cache(maxsize=1024)
def masked(text: str) -> str:
    """The message with ``*`` in place of numbers, addresses, dates, ids and random names."""
    one_line = " ".join(text[: 10 * LONGEST].split())
    starred = collapsed(_TOKEN.sub(_masked_token, _IDS.sub("*", one_line)))
    # If the message has been cut before, the place depended on the length of its numbers.
    return _CUT_WORDS.sub("…", starred).removeprefix("* ")[:LONGEST]


def collapsed(text: str) -> str:
    """Join the wildcards that only punctuation separates, as an address or a time leaves them behind."""
    return _WILDCARDS.sub("*", text)


def _masked_token(match: re.Match[str]) -> str:
    token = match[0]
    before = match.string[max(0, match.start() - _CONTEXT) : match.start()]
    if token.isdigit() and len(token) <= 3 and _BEFORE_CODE.search(before):
        return token
    parts = token.split("_")
    is_long_file_name = before.endswith("/") and len(token) >= _PREFIX_AND_SUFFIX
    is_suffix = is_long_file_name or bool(_BEFORE_SUFFIX.search(before))
    results = [_masked_part(part, is_suffix=is_suffix or place > 0) for place, part in enumerate(parts)]
    has_random_part = any(result == "*" and not part.isdigit() for part, result in zip(parts, results, strict=True))
    if has_random_part:  # a random name may contain underscores too
        results = [result if is_name(result.rstrip("*")) else "*" for result in results]
    return "_".join(results)


def _masked_part(part: str, *, is_suffix: bool) -> str:
    if not any(map(str.isdigit, part)):
        return "*" if is_random(part, is_suffix=is_suffix) else part
    if _TECHNICAL_NAME.fullmatch(part):
        return part
    numbered = _ONE_NUMBER.fullmatch(part)
    if numbered is None or _HEXADECIMAL.fullmatch(part):
        return "*"
    stem, rest = numbered.groups()
    is_one_word = not rest and stem[1:].islower()
    least_letters = 3 if is_one_word else 8  # as in segment17 and decodeV2Header
    letters = stem + rest
    if len(letters) >= least_letters and is_name(letters) and not letters[-2:].isupper():
        return f"{stem}*{rest}"
    return "*"

"""Finds the tokens in URLs, such as the path of a webhook, the key of a DSN or the signature of a link."""

import re
from collections.abc import Iterator

_URL = re.compile(r"""://(?:(?P<user>[^\s"'/@]++)@)?[^\s"'/?#,]++(?P<rest>[^\s"'<>,?]*+(?:\?[^\s"'<>]*+)?)""")
_FIELD = re.compile(r"[\w%+~-]{12,}", re.ASCII)
_SYLLABLE = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")
_WORD = re.compile(r"[A-Za-z\d]+")
_ESCAPE = re.compile(r"%[\dA-Fa-f]{2}")
_HEXADECIMAL = re.compile(r"[\da-fA-F]{16}|[\da-fA-F]{4}-[\da-fA-F]{12}")
_CAMEL_CASE = re.compile(r"[A-Z]?[a-z]{1,14}(?:[A-Z][a-z]{1,14})+\d*")
_LONGEST_WORD = 19
_MIN_BREAKS = 4
_MAX_MEAN_LETTERS = 3.5


def tokens_in_urls(text: str) -> Iterator[tuple[int, int]]:
    """The start and the end of each. A host's name is none."""
    for url in _URL.finditer(text):
        for part in filter(url.group, ("user", "rest")):
            for field in _FIELD.finditer(text, *url.span(part)):
                if _is_token(_ESCAPE.sub("-", field[0])):
                    yield field.span()


def _is_token(field: str) -> bool:
    """Random text changes between capitals, small letters and digits far more often than ``convertToNull`` does."""
    words = _WORD.findall(field)
    if _HEXADECIMAL.search(field) or any(
        len(word) > _LONGEST_WORD and not _CAMEL_CASE.fullmatch(word) for word in words
    ):
        return True
    syllables = _SYLLABLE.findall(field)
    breaks = len(syllables) - len(words)
    return breaks >= _MIN_BREAKS and sum(map(len, syllables)) < _MAX_MEAN_LETTERS * len(syllables)

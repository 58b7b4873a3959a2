"""Masks the values in a key, a path or a table's name: ``cart:17:items`` becomes ``cart:?:items``."""

import re

from harness.record.redaction.masking import Mask

VALUE = "?"
MAX_CHARACTERS = 60
MAX_ARGUMENT_WORDS = 10_000
_PLACEHOLDER = re.compile(r"\$\{[^}]*\}")
_SEGMENT = re.compile(r"[^:/{}]+")
_WORD = re.compile(r"[^_.-]+")
_NAME = re.compile(r"[A-Z]?[a-z]{1,20}(?:[A-Z][a-z]{2,20}){0,4}|[A-Z]{1,12}|v\d")


class Subjects:
    def __init__(self, secrets: Mask) -> None:
        self._secrets = secrets
        self._argument_words: set[str] = set()

    def note_arguments(self, text: str) -> None:
        """Whatever a client passes is a value, even if it looks like a name."""
        if len(self._argument_words) < MAX_ARGUMENT_WORDS:
            self._argument_words.update(word for word in re.split(r"[\W_]+", text.lower()) if word.isalpha())

    def masked(self, subject: str) -> str:
        without_secrets = _PLACEHOLDER.sub(VALUE, self._secrets.text(subject))
        return _SEGMENT.sub(self._masked_segment, without_secrets)[:MAX_CHARACTERS]

    def _masked_segment(self, segment: re.Match[str]) -> str:
        """A value extends to the end of its segment, because a part of an id may happen to look like a name."""
        for word in _WORD.finditer(segment[0]):
            if not _NAME.fullmatch(word[0]) or word[0].lower() in self._argument_words:
                return segment[0][: word.start()] + VALUE
        return segment[0]

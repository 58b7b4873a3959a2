"""Shortens error messages. Their reason is usually at the end, as in ``cannot start: open wal: no space left``."""

import re

ENDING_CHARACTERS = 120
_UP_TO_WORD = re.compile(r"""[^\s"',]*[\s"',]+""")


def abridged(text: str, start_characters: int, ending_characters: int = ENDING_CHARACTERS) -> str:
    """The start of a long text, an ellipsis, and its last words."""
    if len(text) <= start_characters + ending_characters:
        return text
    return f"{text[:start_characters]}… {last_words(text, ending_characters)}".rstrip()


def last_words(text: str, characters: int) -> str:
    """The whole words among the last characters."""
    if len(text) <= characters:
        return text
    ending = text[-characters - 1 :]
    divided = _UP_TO_WORD.match(ending)
    return ending[divided.end() :] if divided else ""

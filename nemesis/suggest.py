"""Suggestions for mistyped names."""

import difflib
from collections.abc import Collection, Iterable


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """`` (did you mean 'pause'?)``, or "" if no known word is similar."""
    near = difflib.get_close_matches(word, list(known), n=1)
    return f" (did you mean {near[0]!r}?)" if near else ""


def unknown_name(noun: str, word: str, known: Collection[str]) -> str:
    return f"unknown {noun} {word!r}{did_you_mean(word, known)}; allowed: {', '.join(known)}"

"""Generates texts that a regular expression matches, to compare two patterns for which no run has printed a line."""

import re
import string
from re import _compiler, _parser  # type: ignore[attr-defined]
from typing import Any

_CHARACTERS = string.digits + string.ascii_letters + string.punctuation + " "
_LONG_REPEAT = 12
_MAX_EXAMPLES = 5000
_PADDING = "~"


def examples(pattern: str) -> list[str]:
    """The plainest text, and those that differ from it in one choice: a branch, a character or a length."""
    compiled = re.compile(pattern)
    parsed = _parser.parse(pattern)
    texts = _of_sequence(parsed, parsed.state)
    padded = [f"{_PADDING} {texts[0]}", f"{texts[0]} {_PADDING}"]
    return [text for text in dict.fromkeys([*texts, *padded]) if compiled.search(f"{text}\n")]


def _of_sequence(items: Any, state: Any) -> list[str]:
    choices = [_of_item(item, state) or [""] for item in items]
    plain = [first for first, *_ in choices]
    texts = ["".join(plain)]
    for place, (_, *others) in enumerate(choices):
        texts += ["".join([*plain[:place], other, *plain[place + 1 :]]) for other in others]
    return list(dict.fromkeys(texts))[:_MAX_EXAMPLES]


def _of_item(item: Any, state: Any) -> list[str]:
    operator, argument = item
    match operator.name:
        case "LITERAL":
            return [chr(argument), chr(argument).swapcase()]
        case "ANY" | "IN" | "NOT_LITERAL":
            one_character = _compiler.compile(_parser.SubPattern(state, [item]))
            return [character for character in _CHARACTERS if one_character.match(character)]
        case "BRANCH":
            return [text for branch in argument[1] for text in _of_sequence(branch, state)]
        case "SUBPATTERN":
            return _of_sequence(argument[-1], state)
        case "ATOMIC_GROUP":
            return _of_sequence(argument, state)
        case "MAX_REPEAT" | "MIN_REPEAT" | "POSSESSIVE_REPEAT":
            least, most, repeated = argument
            return _of_repeat(least, most, repeated, state)
    return []  # anchors and lookarounds take no text


def _of_repeat(least: int, most: int, items: Any, state: Any) -> list[str]:
    first, *others = _of_sequence(items, state)
    usual = min(most, max(1, least))
    texts = [first * times for times in (usual, least, min(most, usual + 1), min(most, usual + _LONG_REPEAT))]
    texts += [other * usual for other in others]
    if most > usual:
        texts += [first * usual + other for other in others]
    return texts

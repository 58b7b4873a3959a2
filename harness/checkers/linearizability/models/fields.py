"""Look up fields in a frozen map: ``{:client "a", :fence 5}`` is ``((":client", "a"), (":fence", 5))``."""

from typing import Any


def is_map(value: Any) -> bool:
    """Whether this is a map with entries, not a list of other things."""
    if isinstance(value, dict):  # as a user's model gets it
        return bool(value)
    if not isinstance(value, tuple) or not value:
        return False
    return all(isinstance(pair, tuple) and len(pair) == 2 for pair in value)


def field(value: Any, *names: str) -> Any:
    """The first of these fields that the map has, with or without a colon. None if it has none or is not a map."""
    if not is_map(value):
        return None
    pairs = value.items() if isinstance(value, dict) else value
    fields = {without_colon(name): content for name, content in pairs}
    return next((fields[name] for name in names if name in fields), None)


def without_colon(name: Any) -> str:
    """A name as a string without a keyword's colon, so that ``:x`` equals ``x``, and 0 equals ``"0"``."""
    return str(name).removeprefix(":")


def number(value: Any) -> Any:
    """Convert a numeric string to a number, and leave anything else unchanged."""
    try:
        return int(value) if isinstance(value, str) else value
    except ValueError:
        return value

"""The key-value store as the checkers understand it, written independently of the system under test.

=======  =============================================================================================================
f        effect, and what the client sees
=======  =============================================================================================================
read     the value: a string, {"tombstone": id} after a delete, a list on keys that are appended to,
         None = never written
write    replaces the value
cas      replaces it if it equals ``expected`` (None: never written); a failed one reports the value it found
delete   leaves {"tombstone": id}, where id is the command's value
append   adds to the list; reports its length afterwards; a tombstone counts as the empty list. Lists hold LIST_BOUND
         values, and drop the oldest beyond that
multi    tests several keys (``is``, ``not``, ``at-least``), then executes the first or the second of two lists of
         operations, atomically; an ``add`` in such a list adds to a number; reports whether the tests held, and
         every result
=======  =============================================================================================================

Commands that are not client operations, such as opening a session, do not change the store. ``KNOWN`` lists the rest.
"""

from typing import Any

import msgspec

from harness.text.abridging import shortened

EFFECTS = frozenset({"write", "cas", "delete", "append", "multi"})
QUERIES = frozenset({"read"})
KNOWN = EFFECTS | QUERIES
LOCAL_READ = "local-read"
"""A read that is not a command: one learner answers it from its own state."""
LIST_BOUND = 1000


class Outcome(msgspec.Struct, frozen=True, gc=False):
    """The result that a command must return. For a write, all fields are None."""

    value: Any = None
    """The result of a read or a multi."""
    applied: bool | None = None
    """Whether a compare-and-set swapped."""
    seen: Any = None
    """The value that a compare-and-set found, or the length after an append."""


_DONE = Outcome()
"""The result of operations that return no information."""


class KeyValueModel:
    """One copy of the store.

    ``step`` executes a command; the caller omits those that client sessions skip as duplicates.
    """

    def __init__(self) -> None:
        self.state: dict[str, Any] = {}

    def step(self, f: str, key: str, value: Any, expected: Any) -> Outcome:
        """Execute a command and return its result. Raises ValueError for an unknown function."""
        current = self.state.get(key)
        if f == "read":
            return Outcome(current)
        if f == "write":
            self.state[key] = value
            return _DONE
        if f == "cas":
            if current == expected:
                self.state[key] = value
            return Outcome(None, current == expected, current)
        if f == "delete":
            self.state[key] = {"tombstone": value}
            return _DONE
        if f == "append":
            # Build a new list, because the old one may be a recorded value or an earlier result.
            items = [*current[1 - LIST_BOUND :], value] if isinstance(current, list) else [value]
            self.state[key] = items
            return Outcome(None, None, len(items))
        if f == "multi":
            return Outcome(self._multi(expected, value))
        raise ValueError(f"the store model does not support the function {f!r}; it supports {', '.join(sorted(KNOWN))}")

    def _multi(self, tests: Any, lists: Any) -> list[Any]:
        """Returns whether the tests held, and the results of the list of operations that was executed."""
        state = self.state
        held = True
        for test, key, wanted in tests:
            current = state.get(key)
            if test == "epoch":
                continue  # the command was executed, so this test held; ``oracles/epochs.py`` checks that
            if test == "at-least":
                held = held and (current if isinstance(current, int) else 0) >= wanted
            else:
                held = held and (current == wanted if test == "is" else current != wanted)
        answers = []
        then_steps, else_steps = lists
        for f, key, value in then_steps if held else else_steps:
            if f == "add":
                current = state.get(key)
                state[key] = value + (current if isinstance(current, int) else 0)
                answers.append(state[key])
            else:
                outcome = self.step(f, key, value, None)
                answers.append(outcome.value if f == "read" else outcome.seen)
        return [held, answers]


MAX_TEXT_SHOWN = 24
MAX_ITEMS_SHOWN = 12


def shown(value: Any) -> str:
    """Format a value for a message. A long string keeps its beginning, and a long list both its ends."""
    if isinstance(value, str):
        return repr(shortened(value, MAX_TEXT_SHOWN, ellipsis_counts=True))
    if isinstance(value, list | tuple):
        items = [shown(item) for item in value]
        if len(items) > MAX_ITEMS_SHOWN:
            half = MAX_ITEMS_SHOWN // 2
            items = [*items[:half], f"… {len(items) - 2 * half} more …", *items[-half:]]
        return f"[{', '.join(items)}]"
    return repr(value)


def difference(f: str, result: Any, applied: bool | None, seen: Any, outcome: Outcome) -> str | None:
    """Why a client's answer differs from the model's; None if they agree."""
    if f in ("read", "multi"):
        nothing: tuple[Any, ...] = (None, []) if f == "read" else ()
        if result != outcome.value and not (result in nothing and outcome.value in nothing):
            return f"it returned {shown(result)}, but replaying the log gives {shown(outcome.value)}"
    elif f == "cas":
        did, other = ("succeeded", "failed") if applied else ("failed", "succeeded")
        if bool(applied) != outcome.applied:
            return f"it {did}, but according to the log it {other}: it found {shown(outcome.seen)}"
        if seen != outcome.seen and (not applied or seen is not None):
            return f"it {did} after finding {shown(seen)}, but replaying the log gives {shown(outcome.seen)}"
    elif f == "append" and seen is not None and seen != outcome.seen:
        return f"it returned length {shown(seen)}, but replaying the log gives {shown(outcome.seen)}"
    return None

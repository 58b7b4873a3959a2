"""Epochs: a client can ask that its operation be refused if the leader changes before it executes.

Rules (Paxos Made Live, section 5.3)
* **The epoch is an entry of the database.** Each leader's first new proposal contains a decree (an internal command)
  that changes the epoch (``own_decrees.py``). The new epoch is that decree's slot, so it only grows and no two leaders
  share one.
* **Bound operations**: a MultiOp with the test ``["epoch", "", NUMBER]`` is executed only if that is the epoch *at its
  place in the log*, whatever the epoch was when a leader received it. Otherwise the client learns that a new epoch has
  begun.
* **One epoch for all attempts**: a client that does not know the epoch asks for it first, and then retries its
  operation unchanged. So a refusal proves that no attempt was or will be executed: the session table would have
  recorded an earlier execution, and an old epoch never returns.
"""

from collections.abc import MutableMapping
from typing import Any

import msgspec

from paxos_impl.extensions.multi_op import number
from paxos_impl.messages import Command

EPOCH_KEY = "\0epoch"
"""The key under which the epoch is stored. Clients cannot write it while epochs are on."""
IN_EPOCH = "epoch"
"""The guard test that binds a command to an epoch."""
WHICH_EPOCH = "which-epoch"
"""The function with which a client asks the leader for the epoch. It takes no slot."""
EPOCH_QUERY_SEQ = -1
"""The sequence number of a ``WHICH_EPOCH`` request, which is outside the session's numbering."""


def epoch_of(command: Command) -> int | None:
    """The epoch to which a command is bound; None if it is unbound or the epoch is not known yet."""
    return next((operand for _, operand in _tests(command)), None)


def needs_epoch(command: Command) -> bool:
    """Whether the command must be bound to an epoch that its client does not know yet."""
    return command.f == "multi" and any(operand is None for _, operand in _tests(command))


def bound_to(command: Command, epoch: int | None) -> Command:
    guard = list(command.expected)
    for place, _ in _tests(command):
        guard[place] = [IN_EPOCH, "", epoch]
    return msgspec.structs.replace(command, expected=guard)


def writes_epoch(command: Command) -> bool:
    if command.f != "multi":
        return command.key == EPOCH_KEY and command.f != "read"
    return any(key == EPOCH_KEY and f != "read" for operations in command.value for f, key, _ in operations)


def _tests(command: Command) -> list[tuple[int, Any]]:
    """(index in the guard, epoch) of each epoch test."""
    if command.f != "multi" or not isinstance(command.expected, list | tuple):
        return []
    found = []
    for place, test in enumerate(command.expected):
        if isinstance(test, list | tuple) and len(test) == 3:  # the leader refuses other shapes
            kind, _, epoch = test
            if kind == IN_EPOCH:
                found.append((place, epoch))
    return found


class Epochs:
    """The part of the state machine that tracks the epoch. ``entries`` returns the store's entries."""

    def entries(self) -> MutableMapping[str, Any]:
        raise NotImplementedError

    def epoch(self) -> int:
        """The current epoch; 0 before the first."""
        return number(self.entries().get(EPOCH_KEY))

    def begin_epoch(self, slot: int) -> None:
        """The slot of the decree is the epoch, so each leader has a new one."""
        self.entries()[EPOCH_KEY] = slot

    def is_outdated(self, command: Command) -> bool:
        """Checked when the command is executed, because the leader may have changed since it was received."""
        return command.f == "multi" and any(epoch not in (None, self.epoch()) for _, epoch in _tests(command))

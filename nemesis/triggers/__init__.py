"""Triggers: faults that begin when the cluster does something, instead of at a time.

Grammar (words are separated by spaces; parts in brackets are optional)::

    trigger = [which] [who] what ["slot" NUMBER] ["in a life"]
    which   = "first" | "1st" | "2nd" | "3rd" | "4th" …          default: first
    who     = "any" | "agent" NAME | "role" NAME | a Paxos role  default: any
    what    = a kind of event, see WATCHABLE; said:NAME; fault:NAME; step:NAME, see episodes/; or a site, see sites.py

    first leader                     the first time any node becomes leader
    2nd acceptor promised            the second promise given by acceptors, all of them counted together
    agent r1 applied slot 5          r1 applies slot 5
    3rd agent r0 appended            r0 has appended for the third time and has not synced yet
    3rd agent r0 appended in a life  the same, counted from r0's latest start
    2nd agent n1 file:sync wal/*     a site may contain spaces, so nothing follows it
    role db before file:sync wal/*   a node with the system's role `db` is about to sync such a file

A replica plays every role. ``which`` counts the events that match the rest of the trigger, from the start of the run,
or per incarnation with "in a life". Each trigger fires once.

An event is observed at the moment it happens: before any resulting message leaves the host, and before the node's next
side effect. So a fault with ``limit: 1`` that is triggered by ``sent_accept`` affects exactly that Accept.
"""

import re
from collections import Counter
from collections.abc import Mapping
from functools import lru_cache
from itertools import pairwise

import msgspec
from msgspec.structs import replace

from nemesis.suggest import did_you_mean, unknown_name
from nemesis.triggers import printed_steps
from nemesis.triggers.sites import BEFORE, PREFIXES, site_problem

ROLES = ("replica", "proposer", "acceptor", "learner")

WATCHABLE: dict[str, str] = {
    "started": "a node starts or restarts",
    "memory_lost": "a node starts and notices that its disk has lost something",
    "rejoined": "a node that lost its disk has been readmitted as a new member, and votes again",
    "members": "a replica has applied a membership change, which takes effect `limits.window` slots later",
    "stopped": "a node reports that it is exiting, on an error or on request",
    "chosen": "a learner learns which value was chosen in a slot",
    "applied": "a learner executes the commands of a slot",
    "installed": "a learner replaces its state by another learner's snapshot",
    "snapshot": "a learner takes a snapshot",
    "checksum": "a learner has computed the checksum of its state",
    "state_damaged": "a learner finds that its state is corrupted",
    "state_doubted": "a learner finds that states differ, and no majority agrees on one",
    "state_trusted": "a learner whose state was corrupted or in doubt has a verified state again",
    "promised": "an acceptor promises a higher ballot than before",
    "accepted": "an acceptor votes for a value (accepts it)",
    "recovered": "an acceptor has read its log after a restart",
    "recovered_round": "a proposer has read its log after a restart",
    "restored": "a learner has read its own snapshot after a restart",
    "takeover": "a follower decides to replace a slow leader",
    "prepare": "a proposer begins phase 1",
    "leader": "a proposer has finished phase 1 and is leader now",
    "propose": "a leader proposes a value for a slot",
    "step_down": "a leader or candidate steps down",
    "read": "a leader answers a read from its state, without a slot",
    "leased": "an acceptor grants a leader a lease",
    "cut": "a node deletes the part of its log that a snapshot covers",
    "stale": "a node ignores a message that its sender sent before a restart",
    "unreadable": "a node refuses or drops a message that it cannot read",
    "checkpoint_failed": "a node could not write a checkpoint, so it does not cut its log",
    "bounded": "a node's trace has reached its size limit",
    "appended": "a node has appended to its log and not synced it yet",
    "synced": "a sync has returned, and the messages that waited for it have not left yet",
    "created": "a node has created a file or folder on its disk, which is still empty. "
    "For a system file in virtual time only",
    "renamed": "a node has renamed a file on its disk. For a system file in virtual time only",
    "sent": "a node has sent something over the network. For a system file in virtual time only",
    "would_forget": "a power cut now would make a node forget "
    "something that it has already sent to others. Checked after some "
    "syncs, in the simulator and in lockstep only",
    "sent_prepare": "a node sends a Prepare (one event per receiver)",
    "sent_promise": "a node sends a Promise",
    "sent_accept": "a node sends an Accept (one event per receiver)",
    "sent_accepted": "a node sends a vote (Accepted; one event per receiver)",
}
"""Events that a trigger may name.

These are a node's protocol steps, and the moments when it writes its log or sends a message.
"""

SIMULATOR_ONLY = frozenset({"would_forget"})
"""Events that only the simulator and the lockstep backend report, because they require simulating a power cut.

In real time they never happen, and the run's record notes that for each fault that waited for one.
"""

SAID = "said:"
"""``said:NAME``: a node of a black-box system printed a line that matches ``log_events[NAME]``."""
FAULT = "fault:"
"""``fault:NAME``: a fault with that ``name`` has begun. The event belongs to the node that the fault hit."""
ENDED = ":ended"
"""``fault:NAME:ended``: that fault has ended."""
FAILOVER = "failover"
SERVED = "served"
"""Events that the scheduler derives: the leader has changed; a write has succeeded (only as ``until``)."""
VERIFIED = "verified"
"""Only as ``until`` of a ``withhold``: a verification has passed although its connections are dead."""
BLACK_BOX_ONLY = frozenset({"created", "renamed", "sent"})
"""Events that only the nodes of a system file report."""
BLACK_BOX_EVENTS = frozenset({"started", "leader", "appended", "synced"}) | BLACK_BOX_ONLY
"""The events above that black-box systems report too.

For them, ``appended`` is a write to the disk, and ``synced`` a sync.
"""

_IN_A_LIFE = ["in", "a", "life"]
_ORDINAL = re.compile(r"(\d+)(st|nd|rd|th)")


class TriggerError(ValueError):
    """An invalid trigger. The message says which word is wrong, and what is allowed."""


class Trigger(msgspec.Struct, frozen=True):
    kind: str
    nth: int = 1
    role: str = ""
    agent: str = ""
    slot: int | None = None
    in_a_life: bool = False
    """Events are counted per incarnation of each node."""
    system_role: str = ""
    """One of the ``roles`` of a system file."""


@lru_cache(maxsize=4096)
def split_site(text: str) -> tuple[str, str]:
    """Split a trigger into the words before its site, and the site, which is empty if there is none."""
    words = text.split()
    start = next((place for place, word in enumerate(words) if word.startswith(PREFIXES)), len(words))
    for place, word in enumerate(words[:start]):
        is_name = place > 0 and words[place - 1] in ("agent", "role")
        if word == BEFORE.strip() and not is_name and words[place + 1 :]:
            start = place
            break
    return " ".join(words[:start]), " ".join(words[start:])


def event_of(text: str | None) -> str:
    """The kind of event that a valid trigger waits for; empty without a trigger."""
    return parse_trigger(text).kind if text else ""


@lru_cache(maxsize=4096)
def parse_trigger(text: str) -> Trigger:
    """Parse a trigger in the grammar above. Raises TriggerError."""
    head, site = split_site(text)
    if site and (problem := site_problem(site)):
        raise TriggerError(f"trigger {text!r}: {problem}")
    words = [*head.split(), site] if site else head.split()
    slot: int | None = None
    in_a_life = words[-3:] == _IN_A_LIFE
    if in_a_life:
        del words[-3:]
    if len(words) >= 2 and words[-2] == "slot":
        if not words[-1].isdigit():
            raise TriggerError(f"trigger {text!r}: expected a number after 'slot', not {words[-1]!r}")
        slot = int(words[-1])
        words = words[:-2]
    if not words:
        raise TriggerError(f"trigger {text!r}: names no event; allowed: {', '.join(WATCHABLE)}")
    _check_prefixes(head, text)
    kind = words.pop()
    _check_event(kind, text)
    nth = _pop_ordinal(words)
    if nth < 1:
        raise TriggerError(f"trigger {text!r}: counting starts at 1st")
    return _with_nodes(Trigger(kind, nth, slot=slot, in_a_life=in_a_life), words, text)


def _check_event(kind: str, text: str) -> None:
    if printed_steps.is_step(kind):
        allowed = [printed_steps.STEP + event for event in printed_steps.EVENTS]
        if kind not in allowed:
            raise TriggerError(f"trigger {text!r}: {unknown_name('step', kind, allowed)}")
    elif kind in printed_steps.EVENTS:
        raise TriggerError(
            f"trigger {text!r}: unknown event {kind!r}; for your own Paxos, write '{printed_steps.STEP}{kind}'"
        )
    elif kind not in (*WATCHABLE, FAILOVER, SERVED, VERIFIED) and not kind.startswith((SAID, FAULT, *PREFIXES)):
        raise TriggerError(
            f"trigger {text!r}: unknown event {kind!r}{did_you_mean(kind, WATCHABLE)}; allowed: {', '.join(WATCHABLE)}"
            f", or a word that begins with {', '.join((SAID, FAULT, printed_steps.STEP, *PREFIXES))}"
        )


def _check_prefixes(head: str, text: str) -> None:
    """A misspelt prefix would make the last word of its site look like the event."""
    known = [SAID, FAULT, printed_steps.STEP, *(prefix for prefix in PREFIXES if prefix != BEFORE)]
    for before, word in pairwise(["", *head.split()]):
        name, colon, _ = word.partition(":")
        if colon and name + colon not in known and before not in ("agent", "role"):
            hint = did_you_mean(name + colon, known)
            raise TriggerError(f"trigger {text!r}: unknown event {word!r}{hint}; the prefixes are {', '.join(known)}")


def _with_nodes(trigger: Trigger, words: list[str], text: str) -> Trigger:
    """Restrict the trigger to the nodes that the words name."""
    if words in ([], ["any"]):
        return trigger
    if len(words) == 2 and words[0] == "role":
        return replace(trigger, system_role=words[1])
    if len(words) == 2 and words[0] == "agent":
        return replace(trigger, agent=words[1])
    if len(words) == 1 and words[0] in ROLES:
        return replace(trigger, role=words[0])
    raise TriggerError(
        f"trigger {text!r}: cannot read {' '.join(words)!r} before {trigger.kind!r};"
        f" allowed: [first | 2nd | 3rd …] [any | agent NAME | role NAME | {' | '.join(ROLES)}]"
    )


def _pop_ordinal(words: list[str]) -> int:
    """Remove a leading word such as ``first`` or ``2nd``, and return its number. The default is 1."""
    if not words:
        return 1
    ordinal = _ORDINAL.fullmatch(words[0])
    if ordinal or words[0] == "first":
        del words[0]
    return int(ordinal[1]) if ordinal else 1


def ordinal(number: int) -> str:
    """1 -> 1st, 2 -> 2nd, 11 -> 11th, as triggers are written."""
    ending = "th" if number % 100 in (11, 12, 13) else {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")
    return f"{number}{ending}"


class Triggers:
    """The triggers of one run. Only events whose kind is in ``watched_kinds`` need to be reported."""

    def __init__(
        self, triggers: Mapping[int, str], names: Mapping[int, str], system_roles: Mapping[int, str] | None = None
    ) -> None:
        """``triggers``: fault index -> trigger. The others are keyed by node id. Raises TriggerError."""
        self._system_roles = dict(system_roles or {})
        self._names = dict(names)
        self._waiting: dict[str, dict[int, Trigger]] = {}
        self._left: dict[int, int] = {}
        """Fault index -> the number of matching events that are still needed."""
        self._incarnation_counts: dict[int, Counter[int]] = {}
        """Node -> fault index -> matching events in the node's current incarnation, for triggers with "in a life"."""
        self.watched_kinds: frozenset[str] = frozenset()
        """Kinds of event that some trigger still waits for."""
        for fault, text in triggers.items():
            self.add(fault, text)

    def add(self, fault: int, text: str) -> None:
        trigger = parse_trigger(text)
        self._waiting.setdefault(trigger.kind, {})[fault] = trigger
        self._left[fault] = trigger.nth
        self.watched_kinds |= {trigger.kind}

    def observe(self, agent: int, role: str, kind: str, slot: int) -> list[int]:
        """Count the event. Returns the indexes of the faults that begin now, in the order of the plan."""
        if kind not in self.watched_kinds:
            return []
        fired: list[int] = []
        waiting = self._waiting[kind]
        for fault, trigger in waiting.items():
            if trigger.slot is not None and trigger.slot != slot:
                continue
            if trigger.role and role not in (trigger.role, "replica"):
                continue
            if trigger.agent and trigger.agent != self._names.get(agent):
                continue
            if trigger.system_role and trigger.system_role != self._system_roles.get(agent):
                continue
            if trigger.in_a_life:
                counts = self._incarnation_counts.setdefault(agent, Counter())
                counts[fault] += 1
                left = trigger.nth - counts[fault]
            else:
                self._left[fault] -= 1
                left = self._left[fault]
            if left == 0:
                fired.append(fault)
        for fault in fired:
            self._forget(fault, kind)
        return fired

    def events_needed(self, kind: str) -> int:
        """No trigger fires before so many further events of a watched kind."""
        return min(1 if trigger.in_a_life else self._left[fault] for fault, trigger in self._waiting[kind].items())

    def on_restart(self, agent: int) -> None:
        self._incarnation_counts.pop(agent, None)

    def forget(self, fault: int) -> None:
        for kind, waiting in list(self._waiting.items()):
            if fault in waiting:
                self._forget(fault, kind)

    def _forget(self, fault: int, kind: str) -> None:
        del self._waiting[kind][fault]
        if not self._waiting[kind]:
            del self._waiting[kind]
            self.watched_kinds -= {kind}

    def waiting(self) -> list[int]:
        """The faults whose trigger has not fired, in the order of the plan."""
        return sorted(fault for faults in self._waiting.values() for fault in faults)

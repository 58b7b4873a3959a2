"""Say in plain words what faults did: "a sync failed on n3", "n2 stalled at `txn.go:55`, then was killed"."""

from collections.abc import Iterable, Sequence

from nemesis.children import process_in_words
from nemesis.faults import Fault, ignores_target
from nemesis.faults.interleave import named_places
from nemesis.faults.verify import VERIFY
from nemesis.phases import split_anchor
from nemesis.sites import CODE, FILE, LOG
from nemesis.triggers import SAID, event_of

PAST_TENSE = {
    "kill": "{who} {was} killed",
    "terminate": "{who} {was} shut down",
    "upgrade": "{who} {was} upgraded",
    "pause": "{who} {was} paused",
    "stutter": "{who} ran in short bursts",
    "hog": "{who} {was} short of processor time",
    "starve": "a thread was starved on {who}",
    "stall": "{who} stalled",
    "interleave": "threads were held briefly on {who}",
    "power": "{who} lost power",
    "partition": "{who} {was} cut off",
    "delay": "the messages of {who} were delayed",
    "drop": "some messages of {who} were lost",
    "duplicate": "some messages of {who} were duplicated",
    "reorder": "some messages of {who} were reordered",
    "throttle": "the links of {who} were throttled",
    "reset": "a connection of {who} was reset",
    "hold": "a connection of {who} was held up",
    "withhold": "messages to {who} arrived late",
    "sever": "a connection to {who} broke amid a message",
    "corrupt": "stored data was corrupted on {who}",
    "wipe": "the disk was wiped on {who}",
    "disk_full": "{who} ran out of disk space",
    "sync_error": "a sync failed on {who}",
    "slow_sync": "the disk synced slowly on {who}",
    "io_error": "the disk returned I/O errors on {who}",
    "clock_jump": "the clock jumped on {who}",
    "clock_drift": "the clock drifted on {who}",
    "rot": "an entry was corrupted in the memory of {who}",
    "members": "a membership change was requested for {who}",
    "action": "`{action}` was called for {who}",
    "client_pause": "the clients of {who} were paused",
    "client_partition": "{who} {was} cut off from the clients",
    "client_reset": "replies of {who} were lost to connection resets",
    "surge": "{who} got a surge of requests",
    VERIFY: "{who} {was} checked for recovery",
}
"""Kind of fault -> what it did. Every message about a fault that has happened takes its words from here."""
MOST_PLACES = 3
_SILENCED = "open connections to {who} went silent"
_OTHER_KIND = "{who} had a fault ({kind})"
_NOUNS = {
    "power": "power cut",
    "terminate": "shutdown",
    "hog": "processor shortage",
    "starve": "starved thread",
    "interleave": "interleaving",
    "drop": "message loss",
    "duplicate": "duplication",
    "reorder": "reordering",
    "reset": "connection reset",
    "client_reset": "loss of replies",
    "hold": "held connection",
    "withhold": "blocked delivery",
    "sever": "broken connection",
    "corrupt": "disk corruption",
    "disk_full": "full disk",
    "sync_error": "failed sync",
    "io_error": "I/O error",
    "rot": "memory corruption",
    "members": "membership change",
}


def noun(kind: str) -> str:
    """What a fault of this kind is called in a sentence, such as "failed sync"."""
    return _NOUNS.get(kind, kind.replace("_", " "))


def silences_connections(fault: Fault) -> bool:
    """Whether it is a ``withhold`` that loses packets instead of delaying messages."""
    return fault.kind == "withhold" and fault.params.get("senders") == "silence"


def what_happened(
    kind: str, nodes: Sequence[str], *, action: str = "", everywhere: bool = False, silences: bool = False
) -> str:
    """One clause, such as "a sync failed on n3".

    ``action``: the name of an operator action. ``silences``: see ``silences_connections``.
    """
    if kind == "partition" and not nodes:
        return "the network was partitioned"
    template = _SILENCED if silences else PAST_TENSE.get(kind, _OTHER_KIND)
    return template.format(
        who="all nodes" if everywhere else _names(nodes),
        was="were" if len(nodes) > 1 else "was",
        kind=kind,
        action=action or "an action",
    )


def processes_of(nodes: Sequence[str], process: str) -> Sequence[str]:
    """What a fault with this field ``process`` has hit, such as "child 3 of n1"."""
    return [f"{process_in_words(process)} of {node}" for node in nodes] if process else nodes


def _names(nodes: Sequence[str]) -> str:
    if not nodes:
        return "the cluster"
    *others, last = nodes
    return f"{', '.join(others)} and {last}" if others else last


def narrative(faults: Iterable[tuple[Fault, Sequence[str]]]) -> str:
    """``faults`` pairs each fault with the nodes that it hit, in the order in which they began.

    Surges and verifications are left out.
    """
    clauses = []
    previous_subject = ""
    for fault, targets in faults:
        if fault.kind in (VERIFY, "surge"):
            continue
        nodes = () if ignores_target(fault) else targets
        nodes = processes_of(nodes, fault.process)
        action = str(fault.params.get("name", ""))
        clause = what_happened(fault.kind, nodes, action=action, silences=silences_connections(fault))
        subject = f"{_names(nodes)} "
        if not clause.startswith(subject):
            subject = ""
        if subject == previous_subject:
            clause = clause.removeprefix(subject)
        clauses.append(clause + place_in_words(fault))
        previous_subject = subject
    return _capitalized(", then ".join(clauses))


def _capitalized(clause: str) -> str:
    """Capitalize the first word, unless it may be a node's name."""
    return clause[0].upper() + clause[1:] if clause.startswith(("a ", "an ", "the ", "some ", "open ")) else clause


def place_in_words(fault: Fault) -> str:
    """Where in the program a fault begins, such as " at `txn.go:55`"; "" if the plan names no place."""
    return _places(fault) + _site(event_of(fault.trigger))


def _places(fault: Fault) -> str:
    places = [f"`{place.partition(':')[2]}`" for place in named_places(fault.params)]
    return f" at {_names(places)}" if 0 < len(places) <= MOST_PLACES else ""


def _site(event: str) -> str:
    place = event.partition(":")[2]
    if event.startswith(CODE):
        return f" at `{place}`"
    step, anchor = split_anchor(event)
    if anchor:
        return f"{_site(step)} (following `{anchor.partition(':')[2]}`)"
    if event.startswith(FILE):
        return f" after `{place}`"
    if event.startswith(LOG):
        return f" at the log line `{place}`"
    return f" at the event {place}" if event.startswith(SAID) else ""

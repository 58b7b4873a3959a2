"""Excuses: what a run let pass although it looked like a bug. ``RULES`` is the list that the manual shows.

A checker that makes an exception records an ``Excuse``, so that the exception appears next to the verdict. To add a
rule, add a line to ``RULES``, and test a similar real bug that must still fail (``tests/guilty_twins.py``).
"""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from msgspec.structs import replace


class Rule(NamedTuple):
    what: str
    """What is let pass."""
    only_if: str
    """The evidence that the excuse needs."""
    is_inconclusive: bool = False
    """Whether the run is then INCONCLUSIVE. Otherwise it can pass."""
    is_warning: bool = False
    """Whether it is so likely to hide a bug that it is shown directly below the verdict."""
    is_routine: bool = False
    """Whether most runs need it, so that the terminal only counts it."""
    is_suspicious: bool = False
    """Whether one such run keeps a whole campaign or retest from a PASS, because it may have seen a bug."""


BROKEN_DEPENDENCY = "outage/broken-dependency"
DATA_ELSEWHERE = "fault/data-elsewhere"
ROLE_WITHOUT_STEPS = "unchecked/role"
SILENT_AGENT = "unconfirmed/silent-agent"
STEP_IN_DOUBT = "unchecked/step-in-doubt"
SUSPICIOUS_STEP = "vote/suspicious-step"
STUCK_LEARNER = "unconfirmed/stuck-learner"
UNCONFIRMED_EXIT = "exit/unconfirmed"
UNCONFIRMED_GAP = "unconfirmed/gap"
UNCONFIRMED_IMAGE = "unconfirmed/crash-image"
UNDECLARED_REMOVAL = "outage/undeclared-removal"
UNFINISHED_PROOF = "unconfirmed/no-order"
AIDED_LEARNER = "state/needs-new-values"
UNPRINTED_WRITE = "unchecked/unprinted-write"
UNLEARNED_INSTANCE = "state/unlearned-instance"
WITHHELD = "unconfirmed/violation"
RULES = {
    "exit/expected": Rule(
        "an exit or a panic",
        "`expected_errors` matches its last lines, and the node has not gone on serving since it printed the match",
    ),
    "exit/io-error": Rule(
        "an exit or a panic",
        "this process got an injected I/O error, and names it or stops at that very error. A process that takes up new "
        "work first, and then fails for another reason, is not excused",
    ),
    "exit/damaged-disk": Rule(
        "an exit, a panic or a failed start",
        "a fault has damaged the node's current disk. If the process has worked since then, "
        "its last lines must also name the damage. A node that `replace` has accepted is not damaged",
    ),
    "exit/reordered-writes": Rule(
        "a failed start, and every later one",
        "the start directly follows a power cut that [left writes out of order](disk.md#reordered-writes) on that "
        "node, and only a minority of the nodes is damaged. After a `wipe`, the node must start again",
    ),
    "exit/child-killed": Rule(
        "an exit, or a panic other than an uncaught error that the program survives",
        "a fault that has [killed a child of this process](your-system.md#forked-processes) is still active, "
        "and the system does not exclude `kill`",
    ),
    "exit/dependency": Rule(
        "an exit or a panic, after which the harness restarts the process",
        "a fault has [hit a dependency or the connections to it](applications.md#restarts) within "
        "`recovery_s`, and has reached this process",
    ),
    "exit/clean": Rule(
        "an exit with code 0, SIGTERM or SIGKILL before the final heal",
        "an operator action has run on the node. That excuses the exit until `recovery_s` is over and a verification "
        "has passed. A removal excuses it until the removal is undone",
    ),
    "exit/finished": Rule(
        "an agent's exit with code 0",
        "the program makes its own values, or declares `single_decree`. An agent that only votes may end at most 3 s "
        "before the last instance is decided",
        is_routine=True,
    ),
    UNCONFIRMED_EXIT: Rule(
        "an exit or a panic",
        "`exit/io-error`, `exit/damaged-disk`, `exit/dependency` or `exit/failed-start` may apply, but neither the record "
        "nor the process's last lines show the cause. Or a forked process has ended that may be an agent, but has "
        "printed no step, or the thread that printed an acceptor's last votes. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    "exit/failed-start": Rule(
        "an exit with an error code after a restart",
        "a fault has reached the start, or its message names an obstacle such as a port in use. The node has not yet read "
        "or answered a client's request, and a later start works",
    ),
    "exit/on-request": Rule(
        "an exit with an error code, or none within the grace period",
        "`terminate` or `upgrade` had asked the node to stop, and it did not die of a signal such as SIGABRT, "
        "or of an uncaught error that `error/at-shutdown` does not list",
    ),
    "error/at-shutdown": Rule(
        "a panic or an uncaught error",
        "the harness was stopping the node, and the error is a lost connection, an interrupt, "
        "or the use of a file, queue or event loop that was closed",
    ),
    "error/lost-connection": Rule(
        "a connection error or timeout that ends a thread, a task or a child process, but not the program",
        "a fault has cut off, delayed or killed a peer, a client may have hung up, or the nodes were still starting. "
        "If the program has raised the error itself, a fault that ends connections must be at most `recovery_s` old, "
        "or the error must end only the handler of one connection",
    ),
    "error/unreachable-disk-error": Rule(
        "an `unreachable` assertion",
        "its details quote `EIO` or `ENOSPC`, and the node got such an injected error",
    ),
    "error/without-fault": Rule(
        "an error of the client while no fault is active",
        "the [recovery](verdicts.md#recovery) and the [old keys](verdicts.md#old-keys) are checked separately",
    ),
    "state/rollback-after-damage": Rule(
        "a decrease of a `never_decreases` number",
        "a fault damaged the node's files between the two log lines",
    ),
    "state/no-digest": Rule(
        "a node whose `digest` raises an exception or does not answer",
        "the other nodes' digests agree. In the last comparison of a run, the node must also have a damaged disk",
    ),
    "state/not-compared": Rule(
        "an undamaged node that gives no digest in the last comparison",
        "some verification has compared two nodes, and the digests that were returned agree",
        is_warning=True,
    ),
    "state/learner-behind": Rule(
        "a healthy learner that [stops logging values](checkers.md#agreement) before the final heal",
        "two learners were compared, and what it has logged agrees",
        is_warning=True,
    ),
    AIDED_LEARNER: Rule(
        "a learner that does not catch up while no values are submitted",
        "two new values are enough for it to begin",
        is_warning=True,
    ),
    UNLEARNED_INSTANCE: Rule(
        "an instance that [no learner has printed](consensus.md#gaps), although later ones were learned",
        "the program also leaves out numbers without a fault, or the run does not show whether it does, "
        "or a crash may have cost the line",
        is_warning=True,
    ),
    SUSPICIOUS_STEP: Rule(
        "an acceptor that [goes below its own promise or vote](consensus-search.md#suspicious-steps)",
        "it casts no vote below a promise, and no other rule about votes is broken",
        is_warning=True,
    ),
    "outage/lasting": Rule(
        "10 s in which no write succeeds although a majority is healthy, "
        "or in which one healthy node serves nothing while two others serve",
        "a fault was active, "
        "or the outage is [shorter than the recovery time](verdicts.md#quiet-periods). No verification fails",
        is_warning=True,
    ),
    "outage/stays-degraded": Rule(
        "throughput or latency that [does not return](availability.md#return-to-the-earlier-service) after a fault",
        "the system is not the built-in Paxos, so the harness does not know its capacity",
        is_warning=True,
    ),
    "outage/unusual-refusal": Rule(
        "a node that refuses the final reads with an error that its peers never gave",
        "another node answers them, and the run does not show that [every node must serve](verdicts.md#recovery)",
        is_warning=True,
    ),
    "outage/refused-key": Rule(
        "an [old key](verdicts.md#old-keys) of a specification that takes no more changes",
        "the client only raises `Refused`, which may be the right answer in that key's state",
        is_warning=True,
    ),
    "outage/late": Rule(
        "lagging reads that are [still wrong](verdicts.md#eventually) when the time for recovery ends",
        "their results keep advancing at about the earlier pace, and become right without a restart",
        is_warning=True,
    ),
    "outage/damaged-node": Rule(
        "a node that does not answer the final reads",
        "`exit/damaged-disk` or `exit/reordered-writes` holds for it",
    ),
    "outage/refusing-node": Rule(
        "a node that refuses the final reads, as a follower does",
        "another node answers them, and the error is a usual one: a peer gave it too, or it occurred before the faults",
        is_routine=True,
    ),
    "outage/removed-node": Rule(
        "a node that serves nothing in a verification, or in the final reads",
        "an action in [`removes_node`](workloads.md#operator-actions) has run on it, and has not been undone. "
        "Without that declaration, the action must have an undo, and the node must pass a verification after the undo",
    ),
    UNDECLARED_REMOVAL: Rule(
        "a node that the last verification leaves out",
        "an action on it has not been undone, and the system does not declare `removes_node`",
        is_inconclusive=True,
        is_warning=True,
    ),
    "outage/needs-restart": Rule(
        "a node that stops working without exiting, and that the harness restarts",
        "it logs the event `needs_restart` during a fault that made one of its disk's calls fail, or within 5 s after it",
    ),
    "outage/read-only": Rule(
        "no successful write after the final heal",
        "a kind of fault in `read_only_after` took effect, and its target has served no write 5 s or more after it",
    ),
    "outage/tcp-backoff": Rule(
        "a recovery that takes longer than `recovery_s`",
        "it follows a `partition` or `drop` that lost packets, and is late by at most that fault's length or 120 s. "
        "There is no extra time after all nodes have restarted together",
    ),
    "outage/unverified": Rule(
        "a verification that times out",
        "it could not be completed for another reason: a node exited (which `crashes` checks), the load sent too few "
        "operations, the watched key could not be changed, or the state digests kept changing",
    ),
    "outage/damaged-majority": Rule(
        "an outage",
        "at some time, too few nodes had undamaged files: less than a majority, or less than `quorum_sizes` asks for. "
        "If `failover_s` is 0, one damaged node is enough",
        is_inconclusive=True,
    ),
    BROKEN_DEPENDENCY: Rule(
        "any violation",
        "a `trusted` program had exited, crashed or failed to restart before the violation was certain",
        is_inconclusive=True,
    ),
    "outage/overload": Rule(
        "an outage",
        "the history shows that requests came faster than they were served",
        is_inconclusive=True,
    ),
    "outage/starved": Rule(
        "an outage",
        "in real time, other programs kept the nodes from the processor, or the host's disk held them up",
        is_inconclusive=True,
    ),
    "outage/refused-call": Rule(
        "an outage, or replicas that do not converge",
        "the harness refused a network call, such as a raw socket, and no value was ever replicated",
        is_inconclusive=True,
    ),
    UNCONFIRMED_IMAGE: Rule(
        "a violation in a [crash test](campaigns.md#crash-tests)",
        "a full run with the same crash did not fail, in up to six tries. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
    ),
    WITHHELD: Rule(
        "a violation in a run whose record cannot be trusted",
        "a pattern has [misread some lines](checkers.md#how-lines-are-read), the record is incomplete, or the "
        "run was aborted. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    UNFINISHED_PROOF: Rule(
        "a result that no order explains, of those that the check of a specification has tried",
        "the check reached its limit of steps before it had tried them all. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    UNCONFIRMED_GAP: Rule(
        "a [gap](consensus.md#gaps) that the faults have left among the learned instances",
        "the program prints neither no-ops nor votes, so the gap may hold a no-op. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    SILENT_AGENT: Rule(
        "an agent that has restarted, and then neither votes, proposes nor learns for `recovery_s` without a fault",
        "it is no learner, and waits for no lock that a killed agent held, so the program may just not use it. "
        "The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    STUCK_LEARNER: Rule(
        "a healthy learner that [stops logging values](checkers.md#agreement) for longer than `recovery_s` "
        "without a fault, and until the end",
        "the system has no `digest`, so the learner may have caught up in silence. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
        is_suspicious=True,
    ),
    "unchecked/changes": Rule(
        "acknowledged changes that were [not read back](verdicts.md#coverage)",
        "their key got no final read, no query shows what their operation does, or they need too many reads",
        is_warning=True,
    ),
    ROLE_WITHOUT_STEPS: Rule(
        "a tested role of an application at which no fault was aimed",
        "the campaign cannot make that role send a [request](applications.md#requests) or change a file",
        is_warning=True,
    ),
    "unchecked/invariant": Rule(
        "an invariant that had nothing to check",
        "the specification or another invariant has checked the results",
        is_warning=True,
    ),
    UNPRINTED_WRITE: Rule(
        "an acknowledged write that no learner has printed",
        "the instances that nobody has printed have room for it, and either crashes may have cost its line at every "
        "learner, or `gaps` is waived",
        is_warning=True,
    ),
    "unchecked/cut-line": Rule(
        "a last line of output that has no newline, and seems to break a rule",
        "the program did not exit with code 0, so the line may have been cut off, and the whole line could be correct",
    ),
    STEP_IN_DOUBT: Rule(
        "a promise, a vote or a decision whose line seems to break a rule",
        "a line [may be late, or a crash may have lost a step or its line](consensus.md#what-the-lines-can-show)",
    ),
    "unknown/operation": Rule(
        "an operation that may or may not have taken effect",
        "it timed out, or the client raised anything but `Refused`",
        is_routine=True,
    ),
    "unknown/action": Rule("an operator action that may or may not have taken effect", "it raised an exception"),
    DATA_ELSEWHERE: Rule(
        "a power cut or another disk fault that cannot reach a node's data. No disk fault then counts as tried",
        "the node changes a file outside `node.folder` and reads it again. The whole campaign is then inconclusive",
        is_inconclusive=True,
        is_warning=True,
    ),
    "fault/no-effect": Rule(
        "a fault without effect",
        "other faults masked it, or the search generated it and another fault took effect",
        is_routine=True,
    ),
    "paxos/damaged-disk": Rule(
        "the exit of a node of the built-in Paxos",
        "its exception is one that a planned disk fault on that node causes",
    ),
    "paxos/corrupted-memory": Rule(
        "a wrong answer of the built-in Paxos",
        "it is exactly the entry that a `rot` fault changed in that node's memory",
    ),
}
RETIRED = {
    "outage/damaged-key": Rule(
        "an old key that takes no more changes",
        "some node still has a disk that a fault has damaged",
        is_warning=True,
    ),
    "unchecked/log-lines": Rule(
        "the middle of a log of over 16 MB, which no pattern has read",
        "each pattern has checked lines that were kept",
        is_warning=True,
    ),
}
"""Only stored results have these."""
KNOWN = RULES | RETIRED

MAX_INCIDENTS = 50
"""For each rule. Further ones are only counted."""


class Incident(msgspec.Struct, frozen=True):
    """One distinct crash or outage that was excused."""

    symptom: str
    """What tells it from others, without numbers and names."""
    example: str
    count: int = 1
    seed: int | None = None
    """In a campaign: the run that the example is from."""
    directory: str = ""
    """In a campaign: where that run is kept."""


class Excuse(msgspec.Struct, frozen=True):
    """How often one rule applied."""

    rule: str
    """A key of ``RULES``."""
    example: str
    """The first thing that it excused."""
    count: int = 1
    runs: int = 1
    """In how many runs of a campaign."""
    seed: int | None = None
    """In a campaign: the run that the example is from."""
    incidents: tuple[Incident, ...] = ()
    """The distinct crashes or outages among them. Empty if they are not worth telling apart."""


def notable(rule: str, example: str, symptom: str) -> Excuse:
    """An excuse that a person should look at. Each symptom is listed, and a campaign keeps a run of it."""
    return Excuse(rule, example, incidents=(Incident(symptom, example),))


def from_seed(excuse: Excuse, seed: int) -> Excuse:
    incidents = tuple(replace(incident, seed=seed) for incident in excuse.incidents)
    return replace(excuse, seed=seed, incidents=incidents)


def voiding(excuses: Iterable[Excuse]) -> Excuse | None:
    """The first excuse that leaves a run without a verdict. Its example says why."""
    return next((excuse for excuse in excuses if KNOWN[excuse.rule].is_inconclusive), None)


def suspicion(excuses: Iterable[Excuse]) -> Excuse | None:
    """The first excuse for something that may be a bug. Runs that pass do not outweigh it."""
    return next((excuse for excuse in excuses if KNOWN[excuse.rule].is_suspicious), None)


def in_one_run(excuses: Iterable[Excuse]) -> tuple[Excuse, ...]:
    """One entry for each rule, in the order of ``RULES``."""
    return tuple(replace(total, runs=1) for total in added_up(excuses))


def added_up(excuses: Iterable[Excuse]) -> tuple[Excuse, ...]:
    """The totals of several runs. Raises ValueError for a rule that is not in ``KNOWN``."""
    totals: dict[str, Excuse] = {}
    for excuse in excuses:
        total = totals.get(excuse.rule)
        if total is None:
            totals[excuse.rule] = excuse
        else:
            totals[excuse.rule] = replace(
                total,
                count=total.count + excuse.count,
                runs=total.runs + excuse.runs,
                incidents=_by_symptom([*total.incidents, *excuse.incidents]),
            )
    order = list(KNOWN)
    return tuple(sorted(totals.values(), key=lambda excuse: order.index(excuse.rule)))


def _by_symptom(incidents: Iterable[Incident]) -> tuple[Incident, ...]:
    totals: dict[str, Incident] = {}
    for incident in incidents:
        if total := totals.get(incident.symptom):
            totals[incident.symptom] = replace(total, count=total.count + incident.count)
        elif len(totals) < MAX_INCIDENTS:
            totals[incident.symptom] = incident
    return tuple(totals.values())

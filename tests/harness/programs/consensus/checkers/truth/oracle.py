"""Which rules a run of ``program.py`` has broken, by its true steps. It uses none of the checkers' code.

``broken`` has each rule that may fail: a step counts once its reply was heard, and against its acceptor once it was made.
``shown`` has each that must fail: all its evidence was printed, and the missing steps had not even been requested.
"""

import math
import re
from collections import defaultdict
from functools import cache

from tests.harness.programs.consensus.checkers.truth.program import ACCEPTORS, ONE_BY_ONE, QUORUM

PROMISE, REUSE, DECISION, VALIDITY = "promise/broken", "vote/two-values", "decision/no-quorum", "validity/not-submitted"
PROPOSAL = "an unsafe proposal"
"""Three rules, which differ in how far the rival ballot has got."""
PROPOSAL_RULES = ("vote/contradicts-quorum", "vote/unsafe-value", "promise/no-quorum")
PROMPT = ("direct", "threads", "threads, unlocked")
EAGER_RELAYS = ("relay thread", "relay process", "main process")
OWN_EVENTS = ("received", "taken", "made", "done", "stall")
REAL_TIME_OVERLAP_NS = 50e6
_LINE = re.compile(r"(\w+) (promised|accepted|learned|submitted) (.*)")


class Step:
    """A promise or a vote, with the times of its events."""

    def __init__(self, agent, kind, instance, ballot, value):
        self.agent, self.kind, self.instance, self.ballot, self.value = agent, kind, instance, ballot, value
        self.times = defaultdict(list)

    def first(self, event):
        return min(self.times[event], default=math.inf)

    @property
    def is_evident(self):
        return bool(self.times["printed"] and self.times["heard"])


class Truth:
    """``events``: the true steps and the crashes. ``lines``: (time, text) of all that was printed."""

    def __init__(self, style, events, lines, *, is_real_time=False):
        self.style = style
        self.is_real_time = is_real_time
        self.is_prompt = style.printer in PROMPT and not is_real_time
        self.events = sorted(events, key=lambda event: event["time_ns"])
        for name in ("_all", "_crashes", "_is_quiet", "_unsure", "_is_proven", "_reuses_ballot", "broken", "shown"):
            setattr(self, name, cache(getattr(self, name)))
        steps = {}
        for event in self.events:
            if "kind" in event:
                key = tuple(event[name] for name in ("agent", "kind", "instance", "ballot", "value"))
                steps.setdefault(key, Step(*key)).times[event["event"]].append(event["time_ns"])
        self.printed = {}
        for time_ns, text in sorted(lines, key=lambda line: line[0]):
            agent, kind, rest = _LINE.fullmatch(text).groups()
            self.printed.setdefault((agent, kind, *rest.split()), time_ns)
            if kind in ("promised", "accepted"):
                instance, ballot, value, *_ = *rest.split(), ""
                steps[agent, kind, int(instance), style.ballot_of(ballot), value].times["printed"].append(time_ns)
        self.promises = [step for step in steps.values() if step.kind == "promised"]
        self.votes = [step for step in steps.values() if step.kind == "accepted"]

    def _all(self, name):
        return [event for event in self.events if event["event"] == name]

    def _crashes(self, acceptor):
        return [event["time_ns"] for event in self._all("crash") if acceptor.startswith(event["agent"])]

    def _pairs(self, earlier, later):
        return [(one, other) for one in earlier for other in later if one.instance == other.instance]

    def _conflicts(self):
        pairs = self._pairs(self.promises, self.votes)
        return [
            (promise, vote) for promise, vote in pairs if promise.agent == vote.agent and vote.ballot < promise.ballot
        ]

    def _voters(self, vote, test):
        same = (
            one
            for one in self.votes
            if (one.instance, one.ballot, one.value) == (vote.instance, vote.ballot, vote.value)
        )
        return {one.agent for one in same if test(one)}

    def _promisers(self, instance, above, event, by_ns):
        return {
            one.agent
            for one in self.promises
            if one.instance == instance and one.ballot > above and one.first(event) <= by_ns
        }

    def _is_chosen(self, decision, event, by_ns, others=frozenset()):
        votes = (one for one in self.votes if (one.instance, one.value) == (decision["instance"], decision["value"]))
        voters = (self._voters(vote, lambda one: one.first(event) <= by_ns) for vote in votes)
        return any(len(agents | others) >= QUORUM for agents in voters)

    def _submitted_ns(self, value):
        return min((event["time_ns"] for event in self._all("submitted") if event["value"] == value), default=math.inf)

    def _binds_from_ns(self, promise):
        """When it was taken, by the incarnation that went on to store it."""
        made_ns = promise.first("made")
        start_ns = max((crash for crash in self._crashes(promise.agent) if crash < made_ns), default=-math.inf)
        return min(
            [made_ns, *(time_ns for time_ns in promise.times["taken"] if start_ns < time_ns < made_ns < math.inf)]
        )

    def broken(self):
        rules = set()
        taken = [vote for vote in self.votes if vote.times["taken"]]
        if any(
            self._binds_from_ns(promise) < max(vote.times["taken"], default=0) for promise, vote in self._conflicts()
        ):
            rules.add(PROMISE)
        for rival, vote in self._pairs(taken, taken):
            if rival.ballot == vote.ballot and rival.value != vote.value:
                rules.add(REUSE)
            bound = self._promisers(vote.instance, rival.ballot, "heard", vote.first("taken"))
            able = self._voters(rival, lambda one: one.times["taken"]) | set(ACCEPTORS) - bound
            if rival.ballot < vote.ballot and rival.value != vote.value and len(able) >= QUORUM:
                rules.add(PROPOSAL)
        if any(
            len(self._promisers(one.instance, one.ballot - 1, "heard", one.first("taken"))) < QUORUM for one in taken
        ):
            rules.add(PROPOSAL)
        for decision in self._all("learned"):
            if not self._is_chosen(decision, "heard", decision["time_ns"]):
                rules.add(DECISION)
            if self._submitted_ns(decision["value"]) > decision["time_ns"]:
                rules.add(VALIDITY)
        return rules

    def shown(self):
        found = {
            PROMISE: any(self._shows_broken_promise(*pair) for pair in self._conflicts()),
            REUSE: any(self._shows_reuse(*pair) for pair in self._pairs(self.votes, self.votes)),
            PROPOSAL: any(self._shows_unsafe(*pair) for pair in self._pairs(self.promises + self.votes, self.votes)),
            DECISION: any(map(self._shows_early_decision, self._all("learned"))),
            VALIDITY: any(map(self._shows_invention, self._all("learned"))),
        }
        return {rule for rule, is_shown in found.items() if is_shown}

    def possible_doubts(self):
        """The causes of doubt that this run can have. Its end is a crash too."""
        style = self.style
        is_possible = {
            "overlap": style.handling != ONE_BY_ONE or style.printer != "direct",
            "relayed": style.printer not in PROMPT,
            "buffered": style.printer not in PROMPT or style.has_sender_thread,
            "after-output": style.handling != ONE_BY_ONE or style.printer != "direct" or style.has_heartbeats,
            "crash-before-reply": bool(self._all("crash")),
            "crash-before-line": True,
            "not-observed": self.is_real_time,
        }
        return {cause for cause in is_possible if is_possible[cause]}

    def _is_proven(self, step):
        """Lines that may be late, and real time, do not show whether a crash came before the reply."""
        crashes = self._crashes(step.agent)
        if self.is_prompt:
            is_interrupted = any(step.first("printed") <= crash <= step.first("heard") for crash in crashes)
            is_sent = any(
                step.first("printed") <= time <= min(crashes, default=math.inf) for time in step.times["done"]
            )
            return step.is_evident and (not is_interrupted or (is_sent and not self.style.has_sender_thread))
        return step.is_evident and not crashes

    def _is_quiet(self, acceptor, time_ns):
        """Whether it has finished each request that it has received since its last start."""
        start_ns = max((crash for crash in self._crashes(acceptor) if crash < time_ns), default=-math.inf)
        own = [one["event"] for one in self.events if one["agent"] == acceptor and start_ns < one["time_ns"] < time_ns]
        return own.count("received") == own.count("done")

    def _unsure(self, by_ns):
        """The acceptors that may have taken steps by then which they have not printed."""
        if not self.is_prompt and (self.is_real_time or self.style.printer not in EAGER_RELAYS):
            return set(ACCEPTORS)
        unsure = {
            one for one in ACCEPTORS if not self._is_quiet(one, math.inf) or (not self.is_prompt and self._crashes(one))
        }
        for acceptor in ACCEPTORS:
            for crash_ns in self._crashes(acceptor):
                ends = [one["time_ns"] for one in self._all("done") if one["agent"] == acceptor]
                is_recent = any(0 <= crash_ns - end_ns < 20e9 * self.style.unit_s for end_ns in ends)
                if crash_ns <= by_ns and (is_recent or not self._is_quiet(acceptor, crash_ns)):
                    unsure.add(acceptor)
        return unsure

    def _shows_broken_promise(self, promise, vote):
        if not promise.first("heard") < vote.first("received") or not vote.times["printed"]:
            return False
        if self.style.printer.startswith("threads") and not self._is_quiet(vote.agent, vote.first("received")):
            return False
        if self.style.ids and promise.ballot // 10 == vote.ballot // 10:
            return False  # the ids may have the other order
        if not self._cannot_overlap(promise, vote) or self._may_hide(vote, promise.first("printed")):
            return False
        if self.is_prompt:
            is_repeatable = any(vote.first("received") < crash for crash in self._crashes(vote.agent))
            return self._is_proven(promise) and not is_repeatable
        return self._is_proven(promise)

    def _may_hide(self, vote, by_ns):
        """Whether a crash came amid overlapping steps, when the vote's ballot had begun. It may have been one of them."""
        same_ballot = (one for one in self.promises if (one.instance, one.ballot) == (vote.instance, vote.ballot))
        begun_ns = min((one.first("received") for one in same_ballot), default=math.inf)
        crashes = (crash for crash in self._crashes(vote.agent) if begun_ns < crash < by_ns)
        return self.style.handling != ONE_BY_ONE and not all(self._was_idle(vote.agent, crash) for crash in crashes)

    def _cannot_overlap(self, promise, vote):
        """Whether the acceptor has restarted between the two, or has had time to finish all that it was doing."""
        printed_ns, requested_ns = promise.first("printed"), vote.first("received")
        if any(printed_ns < crash < requested_ns for crash in self._crashes(vote.agent)):
            return True
        if self.is_real_time:
            return vote.first("printed") - printed_ns > REAL_TIME_OVERLAP_NS
        if self.style.handling == ONE_BY_ONE:
            return True
        if not self.is_prompt:
            return False
        return self._was_idle(vote.agent, requested_ns) or self._is_newer(vote, promise)

    def _was_idle(self, acceptor, by_ns):
        """For longer than its steps can wait for their timers. A stall can make one of those late."""
        idle_ns = 0.1 * self.style.unit_s * 1e9
        if self.style.dawdles or "commit" in self.style.handling:
            longest_stall_ns = max((stall["duration_ns"] for stall in self._all("stall")), default=0)
            idle_ns = 4 * self.style.unit_s * 1e9 + 2 * longest_stall_ns
        busy_ns = [
            event["time_ns"] + event.get("duration_ns", 0)
            for event in self.events
            if event["agent"] == acceptor and event["event"] in OWN_EVENTS and event["time_ns"] < by_ns
        ]
        return by_ns - max(busy_ns, default=-math.inf) > idle_ns and self._is_quiet(acceptor, by_ns)

    def _is_newer(self, vote, promise):
        return promise.first("printed") < self._submitted_ns(vote.value) < math.inf

    def _shows_reuse(self, one, other):
        return one.ballot == other.ballot and one.value != other.value and all(map(self._is_proven, (one, other)))

    def _shows_unsafe(self, rival, vote):
        if (
            rival.ballot >= vote.ballot
            or rival.value == vote.value
            or not self._is_proven(vote)
            or not rival.is_evident
        ):
            return False
        if self._reuses_ballot():
            return False  # then a ballot has no single value
        by_ns = vote.first("printed") if self.is_prompt else math.inf
        bound = self._promisers(vote.instance, rival.ballot, "received", by_ns) | self._unsure(by_ns)
        free = set(ACCEPTORS) - bound
        if rival.kind == "accepted":
            voters = self._voters(rival, self._is_proven)
            return bool(voters) and len(voters | free) >= QUORUM
        lower = (one for one in self.votes if one.instance == vote.instance and one.ballot < vote.ballot)
        return len(free) >= QUORUM and not any(one.times["taken"] for one in lower)

    def _reuses_ballot(self):
        taken = [vote for vote in self.votes if vote.times["taken"]]
        values = {(vote.instance, vote.ballot, vote.value) for vote in taken}
        return len(values) > len({value[:2] for value in values})

    def _printed_ns(self, decision):
        return self.printed.get((decision["agent"], "learned", str(decision["instance"]), decision["value"]))

    def _shows_early_decision(self, decision):
        if (printed_ns := self._printed_ns(decision)) is None:
            return False
        by_ns = printed_ns if self.is_prompt else math.inf
        return not self._is_chosen(decision, "received", by_ns, self._unsure(by_ns))

    def _shows_invention(self, decision):
        if (printed_ns := self._printed_ns(decision)) is None or self.is_real_time:
            return False
        value = decision["value"]
        if self.is_prompt:
            return self._submitted_ns(value) > printed_ns
        is_own = value.startswith(decision["agent"]) and (decision["agent"], "submitted", value) in self.printed
        in_one_process = self.style.printer != "relay process"
        return is_own and in_one_process and self._submitted_ns(value) > decision["time_ns"]


def wrong_verdicts(truth, rules):
    """``rules``: those that the checks have reported."""
    reported = {PROPOSAL if rule in PROPOSAL_RULES else rule for rule in rules}
    false = [f"false alarm: {rule}" for rule in sorted(reported - truth.broken())]
    return false + [f"missed: {rule}" for rule in sorted(truth.shown() - reported)]

"""What the agents of a ``Consensus`` system have printed, and which values were submitted.

An *agent* is a node, one of its named processes, or whatever a pattern's group ``agent`` names within those. Times count
from the start of the load.
"""

import re
from collections import Counter, defaultdict
from functools import cached_property
from operator import attrgetter
from pathlib import Path
from weakref import WeakKeyDictionary

import msgspec
from msgspec.structs import force_setattr, replace

from harness.checkers.agreement import LearnedValues
from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.printed_steps import (
    LineTest,
    is_confirmed,
    must_differ,
    printed_steps,
    whole_at_clean_exit,
)
from harness.host.run_cache import cached_for_run, folded_for_run, mapped_for_run
from harness.programs.checks.facts import note
from harness.programs.consensus.checkers.client_values import first_uses, must_be_stored, values_in
from harness.programs.consensus.checkers.step_order.activity_timelines import ROUNDING_NS
from harness.programs.consensus.system import NOTE, PATTERNS, Declaration
from harness.record.log_lines import LogLine, Logs, Printed
from harness.record.pattern_search import all_matches
from harness.record.rows import NO_NODE, SUBMISSIONS, Operation, read_growing_rows
from harness.record.step_fields import FIELDS, field_of, groups_of
from harness.text.abridging import shortened
from harness.workloads.write_only import WriteOnly

REDIRECTED_NOTE = "redirected_output"
"""At the end: node -> the names of its processes whose standard output is a pipe or a file."""
ONLY_INSTANCE = "1"
MAX_SHOWN_CHARACTERS = 80
_NOUNS = {"learned": "learner", "promised": "acceptor", "accepted": "acceptor"}
_Author = tuple[str, str, str]
"""A node, its process, and the name of the agent that it has printed."""


class Step(msgspec.Struct, frozen=True, gc=False, cache_hash=True):
    """A match of one of the patterns. A line may have several. A field is empty if the pattern has no such group."""

    line: LogLine
    agent: str
    instance: str
    ballot: str
    value: str
    open_field: str = ""
    """In a line that may have been cut short: the field that may be incomplete."""
    time_ns: int = 0
    """Always that of the line. It is read too often to be a property."""

    def __post_init__(self) -> None:
        force_setattr(self, "time_ns", self.line.time_ns)


class Request(msgspec.Struct, frozen=True, gc=False):
    value: str
    time_ns: int
    node: int = NO_NODE
    error: str = ""
    """What the hook that submitted it has raised."""
    is_refused: bool = False
    learned_ns: int | None = None
    refusals: tuple[tuple[int, int], ...] = ()
    """(time, node) of each earlier offer of this value, which was refused. The other fields describe the last offer."""
    redirected_ns: int = 0
    """How long those offers took."""
    acknowledged_ns: int | None = None
    """When a client's write returned, if it always stores its value."""


class ConsensusRecord:
    def __init__(
        self, declared: Declaration, logs: Logs, directory: Path, started_ns: int, is_whole: LineTest = lambda _: False
    ) -> None:
        """``is_whole`` says whether a line without a newline is complete."""
        self.declared = declared
        self.logs = logs
        self._directory = directory
        self._started_ns = started_ns
        self._is_whole = is_whole
        self.redirected_output: dict[str, list[str]] = {}
        self.client_requests: list[Request] = []
        """With clients: the first call that has sent each value."""
        self.has_workload = False
        """Whether the clients send more than plain writes, so that the log may hold anything."""
        self._printed: dict[str, list[Printed]] = {}
        self._all_steps: dict[str, list[Step]] = {}
        self._certain_steps: dict[str, list[Step]] = {}
        self._items: dict[str, list[str]] = {}
        if not declared.has_clients:  # the items then depend on nothing that the run adds
            self._items = cached_for_run((ConsensusRecord.items_of, declared.items, declared.no_op), dict)

    def pattern(self, pattern_name: str) -> re.Pattern[str]:
        return re.compile(getattr(self.declared, pattern_name))

    def group_names(self, pattern_name: str, group: str) -> list[str]:
        """Such as ``ballot`` and ``ballot2``, the most significant first."""
        return groups_of(self.pattern(pattern_name), group)

    def has_group(self, pattern_name: str, group: str) -> bool:
        return bool(self.group_names(pattern_name, group))

    def applies_to(self, pattern_name: str, line: LogLine) -> bool:
        roles = self.declared.learner_roles
        return pattern_name != "learned" or not roles or self.declared.roles[line.node] in roles

    def printed(self, pattern_name: str) -> list[Printed]:
        """The matches of a pattern, including those in cut lines."""
        if pattern_name not in self._printed:
            pattern = self.pattern(pattern_name)
            found = printed_steps(self.logs, pattern, self._is_whole) if pattern.pattern else []
            if self.declared.learner_roles and pattern_name == "learned":
                found = [one for one in found if self.applies_to(pattern_name, one.line)]
            self._printed[pattern_name] = found
        return self._printed[pattern_name]

    def steps(self, pattern_name: str) -> list[Step]:
        """Without those that a cut line leaves uncertain."""
        if pattern_name not in self._certain_steps:
            steps = self._with_cut_steps(pattern_name)
            if self.logs.has_cut_lines:
                steps = [step for step in steps if not step.open_field or self._is_certain(pattern_name, step)]
            self._certain_steps[pattern_name] = steps
        return self._certain_steps[pattern_name].copy()

    @cached_property
    def uncertain_steps(self) -> list[Step]:
        if not self.logs.has_cut_lines:
            return []
        steps = ((name, step) for name in PATTERNS for step in self._with_cut_steps(name))
        return [step for name, step in steps if step.open_field and not self._is_certain(name, step)]

    def _with_cut_steps(self, pattern_name: str) -> list[Step]:
        if pattern_name not in self._all_steps:
            steps = self._parsed(pattern_name)
            needs_positions = pattern_name == "learned" and not self.has_numbered_instances
            self._all_steps[pattern_name] = _with_positions(steps) if needs_positions else steps
        return self._all_steps[pattern_name]

    def _parsed(self, pattern_name: str) -> list[Step]:
        printed = self.printed(pattern_name)
        examples: dict[_Author, Printed] = folded_for_run((_with_authors, pattern_name), _with_authors, {}, printed)
        sources = {author: one.line.source for author, one in examples.items()}
        agents = {(source, process, agent) for (_, process, agent), source in sources.items()}
        names = self._names_of(agents, _NOUNS.get(pattern_name, "agent"))
        name_of = {(node, process, agent): names[source, agent] for (node, process, agent), source in sources.items()}
        only_instance = ONLY_INSTANCE if self.declared.single_decree else ""

        def step_of(one: Printed) -> Step:
            line, fields = one.line, one.fields
            name = name_of[line.node, line.process, fields.agent]
            open_field = _open_field(one.open_group) if one.open_group else ""
            return Step(line, name, only_instance or fields.instance, fields.ballot, fields.value, open_field)

        return mapped_for_run((Step, pattern_name, only_instance, *name_of.items()), step_of, printed)

    def _is_certain(self, pattern_name: str, step: Step) -> bool:
        """Whether complete lines confirm the open field of a cut line, or contradict it however it would go on."""
        field = step.open_field
        if field == "agent":
            return False
        shared = attrgetter(*(name for name in ("instance", "ballot", "value") if name != field))
        rivals = [other for other in self._with_cut_steps(pattern_name) if shared(other) == shared(step)]
        whole = {getattr(other, field) for other in rivals if not other.open_field}
        if field != "value":
            return is_confirmed(getattr(step, field), whole)
        cut = {other.value for other in rivals if other.open_field == field}
        if step.instance and pattern_name in _NOUNS and must_differ(step.value, whole, cut):
            return True
        return is_confirmed(step.value, whole or self._whole_values(pattern_name, step))

    def _whole_values(self, pattern_name: str, step: Step) -> set[str]:
        """The values that complete lines show for its instance; for a request, all that were learned."""
        steps = [one for name in ("learned", "accepted") for one in self._with_cut_steps(name) if not one.open_field]
        if pattern_name in _NOUNS:
            return {one.value for one in steps if one.instance == step.instance}
        return {item for one in steps for item in self.items_of(one.value)}

    def _names_of(self, agents: set[tuple[str, str, str]], noun: str) -> dict[tuple[str, str], str]:
        """``agents``: the source, the process and the printed name of each. Returns (source, printed name) -> name.

        An agent that has a process to itself goes by the name of that.
        """
        is_alone = len(self.declared.roles) == 1
        counts = Counter(source for source, _, _ in agents)
        names = {}
        for source, process, agent in agents:
            name = agent if noun in agent.lower() else f"{noun} {agent}"
            if not agent or (counts[source] == 1 and not is_alone):
                name = source
            elif not is_alone or process:
                name = f"{name} of {source}"
            names[source, agent] = name
        return names

    @cached_property
    def has_numbered_instances(self) -> bool:
        """If not, a value's position in a learner's output is its instance."""
        return self.declared.single_decree or self.has_group("learned", "instance")

    @cached_property
    def decisions(self) -> list[Step]:
        return self.steps("learned")

    @cached_property
    def values(self) -> LearnedValues[str, Step]:
        return folded_for_run(values_of, _with_decisions, LearnedValues(), self.decisions)

    @cached_property
    def learners(self) -> dict[str, str]:
        return self.agents_like(self.decisions, self.declared.learner_roles)

    def agents_like(self, steps: list[Step], roles: tuple[str, ...] = ()) -> dict[str, str]:
        """Agent -> its node, for those that took these steps, and for the silent nodes of their roles."""
        role_of = self.declared.roles
        agents = {step.agent: step.line.node for step in steps}
        wanted = {*roles, *(role_of[node] for node in agents.values())}
        silent = {node: node for node in role_of if role_of[node] in wanted and node not in agents.values()}
        return dict(sorted((agents | silent).items()))

    def is_printed_before(self, first: LogLine, second: LogLine) -> bool:
        """Compares the lines of two steps. Those of one write have the same time, but still have an order."""
        if first.time_ns != second.time_ns:
            return first.time_ns < second.time_ns
        return self._positions[first] < self._positions[second]

    @cached_property
    def _positions(self) -> dict[LogLine, int]:
        """The order of the lines that have a step."""
        wanted = {one.line for name in PATTERNS for one in self.printed(name)}
        first_printed = dict.fromkeys(line for line in self.logs.unsorted() if line in wanted)
        return {line: position for position, line in enumerate(first_printed)}

    def items_of(self, value: str) -> list[str]:
        """The submitted values that a learned one claims to hold."""
        if value not in self._items:
            self._items[value] = self._find_items(value)
        return self._items[value]

    def _find_items(self, value: str) -> list[str]:
        if self.is_no_op(value):
            return []
        if not self.declared.has_clients:
            return self.declared_items(value)
        parts = self._matches_of_items(value) if self.declared.items else [value]
        return [item for part in parts for item in values_in(part) if item in self.client_request_of]

    def declared_items(self, value: str) -> list[str]:
        """By the pattern ``items``. Without a match, the whole value is one."""
        if self.is_no_op(value):
            return []
        return [item for item in self._matches_of_items(value) or [value] if not self.is_no_op(item)]

    def _matches_of_items(self, value: str) -> list[str]:
        matches = all_matches(re.compile(self.declared.items), value) if self.declared.items else ()
        return [match.groupdict().get("value") or match[0] for match in matches if match[0]]

    @cached_property
    def client_request_of(self) -> dict[str, Request]:
        return {request.value: request for request in self.client_requests}

    @cached_property
    def has_one_value_in_each_entry(self) -> bool:
        """If so, the entries hold no other words that look like a client's value."""
        return all(len(values_in(first.evidence.value)) <= 1 for first in self.values.first.values())

    def is_no_op(self, value: str) -> bool:
        return self._no_op is not None and self._no_op.fullmatch(value) is not None

    @cached_property
    def _no_op(self) -> re.Pattern[str] | None:
        return self.pattern("no_op") if self.declared.no_op else None

    @cached_property
    def requests(self) -> list[Request]:
        """In the order of time. If a value is submitted twice, each request needs an instance of its own."""
        learned_ns: dict[str, list[int]] = defaultdict(list)
        """The latest first."""
        for step in reversed(self._first_decisions()):
            for item in self.items_of(step.value):
                learned_ns[item].append(step.time_ns)
        requests = []
        for request in self._submissions():
            times_ns = learned_ns.get(request.value)
            while times_ns and self.declared.has_clients and times_ns[-1] < request.time_ns - ROUNDING_NS:
                times_ns.pop()  # another word of an entry, such as a request's id
            requests.append(replace(request, learned_ns=times_ns.pop()) if times_ns else request)
        is_hidden = self.declared.has_clients and all(request.learned_ns is None for request in requests)
        return [] if is_hidden else requests

    def _first_decisions(self) -> list[Step]:
        """The first line of each value in each instance."""
        if not self.values.conflicts and self.values.count == len(self.decisions):
            return [first.evidence for first in self.values.first.values()]
        firsts: dict[tuple[str, str], Step] = {}
        for step in self.decisions:
            firsts.setdefault((step.instance, step.value), step)
        return list(firsts.values())

    @property
    def knows_submissions(self) -> bool:
        """Not if the program makes its own values in silence, or if the log does not show those of a workload."""
        if self.declared.has_clients:
            return bool(self.requests)
        return bool(self.declared.has_load or self.declared.submitted)

    def _submissions(self) -> list[Request]:
        if self.declared.has_clients:
            return self.client_requests
        if not self.declared.has_load:
            return [Request(step.value, step.time_ns) for step in self.steps("submitted")]
        path = self._directory / SUBMISSIONS
        rows = read_growing_rows(path, Operation)[0] if path.exists() else []
        by_seq: dict[int, Request] = folded_for_run((Request, self._started_ns), self._with_rows, {}, rows)
        return sorted(by_seq.values(), key=attrgetter("time_ns"))

    def _with_rows(self, by_seq: dict[int, Request], rows: list[Operation]) -> dict[int, Request]:
        requests = by_seq.copy()
        for row in rows:
            if row.type == "invoke":
                request = Request(row.value, row.time_ns - self._started_ns, row.node)
                if earlier := requests.get(row.seq):
                    refusals = (*earlier.refusals, (earlier.time_ns, earlier.node))
                    request = replace(request, refusals=refusals, redirected_ns=row.time_ns - row.intended_ns)
                requests[row.seq] = request
            else:
                requests[row.seq] = replace(requests[row.seq], error=row.error or "", is_refused=row.type == "fail")
        return requests


_RECORDS: WeakKeyDictionary[Case, ConsensusRecord] = WeakKeyDictionary()


def record_of(case: Case) -> ConsensusRecord:
    if case not in _RECORDS:
        declared = msgspec.convert(note(case, NOTE), Declaration)
        is_whole = whole_at_clean_exit(case)
        _RECORDS[case] = ConsensusRecord(declared, case.logs, case.run.directory, case.started_ns, is_whole)
        _RECORDS[case].redirected_output = dict(note(case, REDIRECTED_NOTE))
        if declared.has_clients:
            _RECORDS[case].client_requests = [
                _request_of(value, call, case.started_ns) for value, call in first_uses(case)
            ]
            _RECORDS[case].has_workload = note(case, "workload").get("name") != WriteOnly.name
    return _RECORDS[case]


def _with_authors(examples: dict[_Author, Printed], printed: list[Printed]) -> dict[_Author, Printed]:
    return examples | {(one.line.node, one.line.process, one.fields.agent): one for one in printed}


def _request_of(value: str, call: Call, started_ns: int) -> Request:
    acknowledged_ns = call.ret_ns - started_ns if call.ret_ns and must_be_stored(call) else None
    sent_ns = call.call_ns - started_ns
    return Request(value, sent_ns, call.node, call.error or "", call.type == "fail", acknowledged_ns=acknowledged_ns)


def values_of(decisions: list[Step]) -> LearnedValues[str, Step]:
    return _with_decisions(LearnedValues(), decisions)


def _with_decisions(earlier: LearnedValues[str, Step], decisions: list[Step]) -> LearnedValues[str, Step]:
    values = earlier.copy()
    for step in decisions:
        if step.instance:
            values.add(step.agent, step.instance, step.value, step)
    return values


def quoted(text: str) -> str:
    return f"`{shortened(text, MAX_SHOWN_CHARACTERS)}`"


def _open_field(group: str) -> str:
    field = field_of(group)
    return field if field in FIELDS else ""


def _with_positions(decisions: list[Step]) -> list[Step]:
    """A position is unknown after a restart, since a learner may go on or begin again. The instance is then empty."""
    positions: Counter[str] = Counter()
    numbered = []
    for step in decisions:
        positions[step.agent] += 1
        instance = str(positions[step.agent]) if step.line.incarnation == 1 else ""
        numbered.append(replace(step, instance=instance))
    return numbered

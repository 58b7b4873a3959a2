"""Finds a client's call among the instances that the nodes have printed.

The format of those lines is unknown. So a way of matching is used only if it finds most other calls of that operation.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from functools import cached_property

from harness.checkers.recording import Op
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.exchanges import has_word, words_of
from harness.failures.explaining.learning import Entry
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import words_in
from harness.record.observations import Message
from harness.workloads.specified.calls import is_call, operation_name

SAMPLED_CALLS = 9
_IDENTIFIER = re.compile(r"(?=.*\d)[\w-]{6,}")

_Matcher = Callable[[Op], list[Entry]]


def identifiers_in(text: str) -> set[str]:
    """The words that may name a client or a request."""
    return set(filter(_IDENTIFIER.fullmatch, words_in(text)))


class Placing:
    def __init__(self, scene: Scene) -> None:
        self._scene = scene
        self._subject = scene.subject
        self._matchers: dict[str, _Matcher | None] = {}
        self._values = {(op.process, op.seq): value for value, op in scene.subject.writes.items()}
        self._accepted = set(scene.learning.accepted)

    def value_of(self, op: Op) -> str:
        """The unique value that the call has brought, or ""."""
        return self._values.get((op.process, op.seq), "")

    def is_logged(self, op: Op) -> bool:
        """Whether such calls can be found. Only then does it mean something if this one is not."""
        return self._matcher(op) is not None and bool(self.value_of(op) or self._is_distinct(op))

    def learned(self, op: Op) -> list[Entry]:
        """Also the lines after the failure."""
        return [one for one in self._entries(op) if one not in self._accepted]

    def accepted(self, op: Op) -> list[Entry]:
        return [one for one in self._entries(op) if one in self._accepted]

    def requests(self, op: Op) -> list[Message]:
        """The sends with the call's arguments while it lasted. Those of a concurrent twin may be among them."""
        evidence = self._scene.evidence
        words = words_of(op) if is_call(op.f) else [op.key, self.value_of(op) or op.key]

        def carries(message: Message) -> bool:
            data = evidence.headings.get(message.number, "").encode() + b" " + message.content
            return all(has_word(data, word) for word in words)

        return list(filter(carries, self._scene.traffic.sent_by(CLIENTS, op.start_ns, self._subject.given_up_ns(op))))

    def attempts(self, op: Op) -> list[Message]:
        """The call's first request, and those with the same identifiers and name. None if a twin's would pass too."""
        requests = self.requests(op)
        name = operation_name(op.f).encode()
        requests = [one for one in requests if name in one.content] or requests
        if not requests or self.value_of(op):
            return requests
        own = identifiers_in(requests[0].content.decode("latin-1")) - set(words_of(op) if is_call(op.f) else ())
        if not own:
            return [] if self._has_twin(op) else requests
        return [one for one in requests if own <= identifiers_in(one.content.decode("latin-1"))]

    def _entries(self, op: Op) -> list[Entry]:
        matcher = self._matcher(op) or self._by_value
        return sorted(set(matcher(op)), key=lambda one: (one.line.time_ns, one.line.node, one.instance))

    def _is_distinct(self, op: Op) -> bool:
        return bool(self.attempts(op)) if self._matcher(op) == self._by_request else not self._has_twin(op)

    def _matcher(self, op: Op) -> _Matcher | None:
        if op.f not in self._matchers:
            history = self._subject.run.history if self._scene.learning.learned else []
            done = [
                one for one in history if (one.f, one.type) == (op.f, "ok") and one.time_ns <= self._subject.until_ns
            ]
            sample = done[-SAMPLED_CALLS:]
            ways = (self._by_name_and_value, self._by_value, self._by_request, self._by_time)
            fitting = (way for way in ways if 2 * sum(bool(way(one)) for one in sample) > len(sample))
            self._matchers[op.f] = next(fitting, None)
        return self._matchers[op.f]

    # -- the ways of matching

    def _by_name_and_value(self, op: Op) -> list[Entry]:
        return [one for one in self._by_value(op) if operation_name(op.f) in words_in(one.value)]

    def _by_value(self, op: Op) -> list[Entry]:
        """A compare-and-set also quotes the value that it expects."""
        value = self.value_of(op)
        found = self._having([value], op) if value else []
        quoting = self._successors.get(value, set())
        counted = ((one, words_in(one.value)) for one in found)
        return [one for one, words in counted if words.count(value) > sum(word in quoting for word in words)]

    def _by_request(self, op: Op) -> list[Entry]:
        """By all numbers of a request, if one of them names its client."""
        texts = {one.content.decode("latin-1") for one in self.attempts(op)} if is_call(op.f) else set()
        named = [text for text in texts if identifiers_in(text) - set(words_of(op))]
        numbers = ([word for word in words_in(text) if any(map(str.isdigit, word))] for text in named)
        return [entry for words in numbers for entry in self._having(words, op)]

    def _by_time(self, op: Op) -> list[Entry]:
        """By its name and arguments, in the instances that were first learned while it lasted."""
        if not is_call(op.f) or self._has_twin(op):
            return []
        firsts = self._scene.learning.firsts
        during = range(op.start_ns, self._subject.given_up_ns(op) + 1)
        found = self._having([operation_name(op.f), *set(words_of(op)) - {operation_name(op.f)}], op)
        return [one for one in found if one.instance in firsts and firsts[one.instance].line.time_ns in during]

    def _has_twin(self, op: Op) -> bool:
        subject = self._subject
        same = (one for one in subject.run.history if (one.f, one.key, one.value) == (op.f, op.key, op.value))
        others = (one for one in same if (one.process, one.seq) != (op.process, op.seq))
        until_ns = subject.given_up_ns(op)
        return any(one.start_ns <= until_ns and subject.given_up_ns(one) >= op.start_ns for one in others)

    def _having(self, words: Iterable[str], op: Op) -> list[Entry]:
        """The lines since the call began that have all of these words."""
        wanted = Counter(words)
        candidates = min((self._by_word.get(word, []) for word in wanted), key=len)
        later = (one for one in candidates if one.line.time_ns >= op.start_ns)
        return [one for one in later if wanted <= Counter(words_in(one.value))]

    @cached_property
    def _by_word(self) -> dict[str, list[Entry]]:
        by_word = defaultdict(list)
        for entry in (*self._scene.learning.learned, *self._scene.learning.accepted):
            for word in set(words_in(entry.value)):
                by_word[word].append(entry)
        return by_word

    @cached_property
    def _successors(self) -> dict[str, set[str]]:
        """Each value -> the unique values of the later calls that have it as an argument."""
        successors = defaultdict(set)
        for value, op in self._subject.writes.items():
            for word in self._subject.load_words_in(str(op.value)):
                if word in self._subject.writes and self._subject.writes[word] is not op:
                    successors[word].add(value)
        return successors

"""The protocol knows only the interface of its timing, and timing can reach no promise, vote or chosen value."""

import ast
from functools import cache
from pathlib import Path

import pytest

import paxos_impl
from paxos_impl import messages

PACKAGE = Path(paxos_impl.__file__).parent
TIMING = sorted(PACKAGE.glob("timing/*.py"))
PROTOCOL = sorted(
    path
    for path in PACKAGE.rglob("*.py")
    if path.relative_to(PACKAGE).parts[0] not in ("timing", "process", "ipc", "library", "mutants")
)
CONFIG = PACKAGE / "runtime/config.py"
PARTS = PACKAGE / "parts.py"
"""It lists the classes that a planted bug may replace, which include two mechanisms."""
VIEWS = PACKAGE / "timing/views.py"
FOR_THE_PROTOCOL = tuple(f"paxos_impl.timing.{name}." for name in ("interface", "views", "choice"))
FOR_TIMING = tuple(f"paxos_impl.{name}." for name in ("timing", "messages", "runtime.config", "proposing.states"))
PROTOCOL_MESSAGES = {kind.__name__ for kind in {*messages.Message.__subclasses__()} - messages.ADAPTIVE_MESSAGES}
MUTATORS = {"add", "append", "clear", "discard", "pop", "popitem", "remove", "setdefault", "update"}
CONTAINER_METHODS = {*dir(dict), *dir(list), *dir(set), "popleft"}


@cache
def nodes_of(text):
    return list(ast.walk(ast.parse(text)))


def all_of(kind, text):
    return [node for node in nodes_of(text) if isinstance(node, kind)]


def imported(text):
    names = [f"{node.module}.{alias.name}." for node in all_of(ast.ImportFrom, text) for alias in node.names]
    return names + [f"{alias.name}." for node in all_of(ast.Import, text) for alias in node.names]


def fields_of(text):
    declared = {node.target.id for node in all_of(ast.AnnAssign, text) if isinstance(node.target, ast.Name)}
    stored = [node for node in all_of(ast.Attribute, text) if isinstance(node.ctx, ast.Store)]
    return declared | {node.attr for node in stored if ast.unparse(node.value) == "self"}


def methods_of(text):
    return {node.name for node in all_of(ast.FunctionDef, text)}


@cache
def known_to_timing():
    """The members of its own classes, of its views, of the messages and of the configuration."""
    texts = [path.read_text() for path in (*TIMING, CONFIG, PACKAGE / "messages.py")]
    return CONTAINER_METHODS.union(*map(fields_of, texts), *map(methods_of, texts))


def protocol_offences(text):
    found = [name for name in imported(text) if ".timing." in name and not name.startswith(FOR_THE_PROTOCOL)]
    return found + [ast.unparse(node) for node in all_of(ast.Attribute, text) if node.attr == "adaptive"]


def changed_attributes(text):
    changed = [node for node in all_of(ast.Attribute, text) if not isinstance(node.ctx, ast.Load)]
    changed += [node.value for node in all_of(ast.Subscript, text) if not isinstance(node.ctx, ast.Load)]
    changed += [node.value for node in all_of(ast.Attribute, text) if node.attr in MUTATORS]
    return [node for node in changed if isinstance(node, ast.Attribute)]


@cache
def writable_by_timing():
    return set().union(*(fields_of(path.read_text()) for path in TIMING)) - {"slots", "proposals", "leadership"}


def timing_offences(text):
    found = [name for name in imported(text) if name.startswith("paxos_impl.") and not name.startswith(FOR_TIMING)]
    members = [node for node in all_of(ast.Attribute, text) if not node.attr.isupper()]
    found += [f"uses {ast.unparse(node)}" for node in members if node.attr not in known_to_timing()]
    of_others = [node for node in changed_attributes(text) if ast.unparse(node.value) != "self"]
    found += [f"changes {ast.unparse(node)}" for node in of_others if node.attr not in writable_by_timing()]
    for node in all_of(ast.Call, text):
        called = ast.unparse(node.func).rpartition(".")[2]
        if called in PROTOCOL_MESSAGES or called in ("replace", "setattr", "cast"):
            found.append(f"calls {called}")
    return found


def test_protocol_neither_tests_the_flag_nor_imports_a_mechanism():
    texts = {path: path.read_text() for path in PROTOCOL if path not in (CONFIG, PARTS)}
    suspects = {path: text for path, text in texts.items() if "adaptive" in text or "timing" in text}
    assert PACKAGE / "acceptor.py" in suspects
    assert [(path.name, one) for path, text in suspects.items() for one in protocol_offences(text)] == []


def test_timing_keeps_to_its_views():
    assert VIEWS in TIMING
    assert [(path.name, one) for path in TIMING for one in timing_offences(path.read_text())] == []


def test_views_offer_no_promise_vote_or_value():
    text = VIEWS.read_text()
    state = {"log", "acceptor", "learner", "phases", "collector", "promised", "votes", "decided", "value", "learn"}
    assert not state & (fields_of(text) | methods_of(text))


@pytest.mark.parametrize(
    "line",
    [
        "if self.config.adaptive: pass",
        "from paxos_impl.timing.round_trips import RoundTrips",
        "from paxos_impl.timing import adaptive",
    ],
)
def test_check_of_the_protocol_rejects(line):
    assert protocol_offences(line)


@pytest.mark.parametrize(
    "line",
    [
        "from paxos_impl.acceptor import Acceptor",
        "self.agent.promised = ballot",
        "self.agent.votes.clear()",
        "self.leadership.ballot = ballot",
        "self.slots.commit += 1",
        "del self.slots.proposals[slot]",
        "proposal.value = NO_OP",
        "proposal.accepted_by.add(source)",
        "self.context.log.append(record)",
        "self.local.learn(slot, None, value)",
        "self.proposer.become_leader()",
        "self.send(source, Accepted(ballot, slot))",
    ],
)
def test_check_of_the_timing_rejects(line):
    assert timing_offences(line)

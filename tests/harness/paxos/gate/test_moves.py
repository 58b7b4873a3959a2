"""Code that only moves to another module is no changed code, and a move hides no edit."""

from pathlib import Path

from hypothesis import given, settings
from hypothesis import strategies as st

from harness.host.temporary import TemporaryDirectory
from harness.paxos.gate.sources import scope_of

FIRST, SECOND, THIRD = PATHS = ("paxos_impl/a.py", "paxos_impl/b.py", "paxos_impl/package/a.py")
DEFINITIONS = {
    "limit": "LIMIT = 1\ndef limit():\n    return LIMIT\n",
    "size": "def size():\n    return 1\n",
    "Box.get": "class Box:\n    def get(self):\n        return 1\n    def put(self):\n        return 0\n",
}
"""The function that changes if 1 becomes 2 -> the code."""
placements = st.tuples(*[st.sampled_from(PATHS)] * len(DEFINITIONS))


def modules(placement, edited=()):
    texts = {}
    for path, (function, code) in zip(placement, DEFINITIONS.items(), strict=True):
        texts.setdefault(path, "")
        texts[path] += code.replace("1", "2") if function in edited else code
    return texts


def scope_between(old, new):
    with TemporaryDirectory() as tree:
        for path, text in new.items():
            Path(tree, path).parent.mkdir(parents=True, exist_ok=True)
            Path(tree, path).write_text(text)
        return scope_of({path: old.get(path, "") for path in PATHS if old.get(path) != new.get(path)}, tree)


def required_functions(scope):
    return {scope.lines[index].function for index in scope.entries}


@settings(max_examples=30)
@given(placements, placements, st.sets(st.sampled_from(list(DEFINITIONS))))
def test_only_edits_count_wherever_the_code_moves(before, after, edited):
    scope = scope_between(modules(before), modules(after, edited))
    assert {line.function for line in scope.lines} == edited
    assert required_functions(scope) == edited - {"limit"}
    if before != after:
        assert not scope.is_confined


def test_copy_is_new_code():
    code = DEFINITIONS["size"]
    scope = scope_between({FIRST: code}, {FIRST: f"import os\n{code}", SECOND: code})
    assert required_functions(scope) == {"size"}


def test_function_that_replaces_two_different_ones_is_new_code():
    code = DEFINITIONS["size"]
    scope = scope_between({FIRST: code, SECOND: code.replace("1", "2")}, {THIRD: code})
    assert required_functions(scope) == {"size"}

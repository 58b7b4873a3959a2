"""Which lines a change affects, how the search goes after them, and the counters of work."""

import sys
import types
from collections import Counter
from random import Random

import pytest

from harness.paxos.meters import work
from harness.regression.aim import Aim
from harness.regression.changed_lines import Line, affected_lines, is_confined_to_functions, same_code, with_probes
from harness.regression.work_counters import with_counters

OLD = '''"""A module."""
from __future__ import annotations
LIMIT = 5

class Queue:
    def add(self, item):
        """Add it."""
        if item > LIMIT:
            self.refuse()
            return False
        elif item < 0:
            raise ValueError
        return True
'''


def changed_numbers(new, **other_files):
    lines = affected_lines({"a.py": OLD}, {"a.py": new} | other_files)
    return [(line.path, line.number) for line in lines if line.changed]


def test_comments_docstrings_and_layout_are_no_change():
    new = OLD.replace("Add it.", "Add an item.").replace("item > LIMIT", "(item  >  LIMIT)") + "# The end.\n"
    assert same_code(OLD, new)
    assert changed_numbers(new) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("item > LIMIT", "item >= LIMIT"),
        ("        return True", "            return True"),
        ("elif", "if"),
        ("False", "0"),
        ("return True", "return ("),
    ],
)
def test_small_edits_are_changes(old, new):
    assert not same_code(OLD, OLD.replace(old, new))


def test_changed_condition_also_aims_at_the_branches_of_its_function():
    lines = affected_lines({"a.py": OLD}, {"a.py": OLD.replace(">", ">=")})
    assert [line for line in lines if line.changed] == [Line("a.py", 8, "Queue.add")]
    assert [line.number for line in lines if not line.changed] == [9, 11, 12]


def test_removed_statement_counts_as_its_neighbour_in_the_same_block():
    assert changed_numbers(OLD.replace("            return False\n", "")) == [("a.py", 9)]


def test_changed_constant_counts_as_its_uses_in_all_files():
    user = "TWICE = 2 * a.LIMIT\ndef size():\n    print()\n    return TWICE\n"
    assert changed_numbers(OLD.replace("5", "6"), user=user) == [("a.py", 8), ("user", 4)]


def test_probes_mark_only_what_ran_and_keep_line_numbers(monkeypatch):
    hits = bytearray(3)
    monkeypatch.setitem(sys.modules, "test_hits", types.SimpleNamespace(HITS=hits))
    module = {}
    exec(compile(with_probes(OLD, {9: 0, 11: 1, 12: 2}, "test_hits"), "a.py", "exec"), module)
    with pytest.raises(ValueError) as raised:
        module["Queue"]().add(-1)
    assert list(hits) == [0, 1, 1]
    assert raised.traceback[-1].lineno + 1 == 12


@pytest.mark.parametrize(
    ("old", "new", "is_confined"),
    [
        ("raise ValueError", "raise KeyError", True),
        ("class Queue:", "import math\nFLOOR = 1\nclass Queue:\n    def clear(self):\n        pass", True),
        ("LIMIT = 5", "LIMIT = 6", False),
        ("LIMIT = 5", "LIMIT = 5\nfrom other import LIMIT", False),
        ("LIMIT = 5", "LIMIT = 5\nother.patch()", False),
        ("class Queue:", "class Queue:\n    size = 0", False),
        ("class Queue:", "class Queue(Base):", False),
        ("def add(", "def push(", False),
    ],
)
def test_only_a_change_inside_functions_leaves_other_runs_as_they_were(old, new, is_confined):
    assert is_confined_to_functions(OLD, OLD.replace(old, new)) == is_confined


def test_search_concentrates_on_a_line_that_one_small_source_seldom_reaches():
    aim = Aim({"usual": 20.0, "other": 1.0, "leases": 1.0}, [Line("a.py", 1, "f"), Line("a.py", 2, "f")])
    sources = Counter()
    rare = 0
    for _ in range(1000):
        choice = aim.choose()
        sources[choice.source] += 1
        reaches = choice.source == "leases" and Random(choice.seed).random() < 0.3
        rare += reaches
        aim.record(choice, [0, 1] if reaches else [0])
    assert rare > 250  # without aim, 14 are expected
    assert sources["usual"] > 150


@pytest.mark.parametrize(
    ("body", "result", "units"),
    [
        ("a = 1\n    b = 2\n    return a + b", 3, 3),
        ("if items:\n        return 1\n    a = 2\n    return a", 1, 2),
        ("return len([item for item in items if item < 0])", 0, 101),
        ("return max(items, key=lambda item: -item)", 0, 126),
        ("return 7 in items", True, 26),
        ("table = {1: 2}\n    return 1 in table", True, 2),
    ],
)
def test_counters_measure_work_without_changing_results(body, result, units, monkeypatch):
    monkeypatch.setattr(work, "_modules", [])
    module = {}
    text = f'def function(items):\n    """Text."""\n    {body}\n'
    exec(compile(with_counters(text, "a.py", work.__name__), "a.py", "exec"), module)
    assert module["function"](list(range(100))) == result
    assert module["function"].__doc__ == "Text."
    assert work.work_done() == {"function in a.py": units}

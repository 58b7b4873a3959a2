"""On generated modules and edits, the gate sees a change exactly if the syntax tree has changed."""

import ast
from random import Random

import pytest

from harness.regression.changed_lines import affected_lines, same_code

SIMPLE = ("a()", "b()", "x = 1", "x = 1.0", "x = True", "return x", "del x, y", "raise A from B", "x = 'text'")
COMPOUND = (
    ("if a:", "elif b:", "else:"),
    ("for x in y:", "else:"),
    ("with a as x:",),
    ("try:", "except A:", "except B:", "except B:"),
    ("try:", "except A:", "else:", "finally:"),
    ("def inner():",),
    ("class C(A):",),
)


def indented(lines):
    return [f" {line}" for line in lines]


def block(random, depth):
    return [line for _ in range(random.randint(1, 2)) for line in statement(random, depth)]


def clauses(random, headers, depth):
    return [line for header in headers for line in (header, *indented(block(random, depth - 1)))]


def statement(random, depth):
    if depth == 0 or random.random() < 0.5:
        return [random.choice(SIMPLE)]
    if random.random() < 0.2:
        return ["match x:", *indented(clauses(random, ("case 1:", "case [y] if y:", "case _:"), depth))]
    return clauses(random, random.choice(COMPOUND), depth)


def margin(line):
    return line.removesuffix(line.lstrip())


def edited(random, lines):
    index = random.randrange(len(lines) - 1)
    line, following = lines[index : index + 2]
    replacements = (
        [following, line],
        [following, margin(following) + " " + line.lstrip()],
        [following],
        [line, line, following],
        [" " + line, following],
        [line.removeprefix(" "), following],
        [margin(line) + random.choice(SIMPLE), following],
        [margin(line) + "@A", line.replace("(A)", ""), following],
    )
    return [*lines[:index], *random.choice(replacements), *lines[index + 2 :]]


def module(lines):
    return "\n".join(["def function():", *indented(lines)])


def restyled(random, text):
    """The same code with other comments, docstrings and layout."""
    lines = []
    follows_definition = False
    for line in text.replace(" ", "  ").replace("'", '"').splitlines():
        if follows_definition:
            lines.append(f"{margin(line)}'''Größe.'''")
        lines.append(line + random.choice(["", "  # why", "\n"]))
        follows_definition = line.lstrip().startswith(("def ", "class "))
    return random.choice(["\n", "\r\n"]).join(lines)


@pytest.mark.slow
@pytest.mark.parametrize("edits", [200, pytest.param(5000, marks=pytest.mark.nightly)])
def test_change_is_seen_exactly_if_the_syntax_tree_differs(edits):
    outcomes = set()
    for seed in range(edits):
        random = Random(seed)
        lines = [*block(random, depth=2), "return"]
        old = module(lines)
        new = module(edited(random, lines))
        try:
            is_same = ast.dump(ast.parse(new)) == ast.dump(ast.parse(old))
        except SyntaxError:
            assert not same_code(old, new), seed
            continue
        new = restyled(random, new)
        assert same_code(old, new) == is_same, seed
        assert bool(affected_lines({"a.py": old}, {"a.py": new})) != is_same, seed
        outcomes.add(is_same)
    assert outcomes == {True, False}


def test_declared_encoding_is_code_and_a_byte_order_mark_is_not():
    text = "name = 'größe'\n"
    assert not same_code(text, f"# coding: latin-1\n{text}")
    assert same_code(text, f"\ufeff{text}")

"""How a program prints its steps, and which secrets the shell has, never hides a bug or makes a correct Paxos fail."""

from itertools import count

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.harness.programs.consensus.checkers.printed_runs import (
    BUGS,
    INSTANCES,
    NODES,
    Style,
    checked_run,
    plain_text,
    prints_of,
)

READABLE = {
    "Latin-1": {"encoding": "latin-1"},
    "BOM": {"encoding": "utf-8-sig"},
    "zeros": {"instance_format": "03d"},
    "CRLF": {"after": "\r\n"},
    "CRLF twice converted": {"after": "\r\r\n"},
    "NUL after each line": {"after": "\n\0"},
    "colours": {"before": "\x1b[1;32m", "after": "\x1b[0m\n"},
    "colours of tput and grep": {"before": "\x1b[38:5:2m\x1b[K", "after": "\x1b(B\x1b[m\n"},
    "newline first": {"before": "\n", "after": ""},
    "no last newline": {"ends_last_line": False},
    "several steps": {"separator": "; "},
    "short writes": {"write_bytes": 3},
    "lines on stderr": {"noise": b"tick\n", "write_bytes": 16},
    "dots on stderr": {"noise": b".", "ends_last_line": False},
}
"""The verdict stays the same, except for several steps that a greedy pattern takes for one value."""
UNREADABLE = {
    "spaces": {"instance_format": "2d"},
    "spaces at the end": {"after": "  \n"},
    "UTF-16": {"encoding": "utf-16"},
    "UTF-16 without BOM": {"encoding": "utf-16-le"},
    "UTF-16, big-endian": {"encoding": "utf-16-be"},
    "UTF-32": {"encoding": "utf-32-le"},
}
"""The patterns miss some of these lines, so the run may be INCONCLUSIVE."""
CHANGES = READABLE | UNREADABLE
FOLDERS = count()

bugs = st.sampled_from(["disagreement", "", "premature"]) | st.sampled_from(BUGS)
programs = st.tuples(st.sampled_from(["learned", "applied"]), bugs, st.sampled_from(range(INSTANCES)[::-1]))
value_patterns = st.sampled_from([r"\w+", ".*"])
printers = st.sampled_from([NODES, ("n3",), ("n1", "n2")])


def examples(number):
    """More with ``--hypothesis-profile explore``."""
    is_exploring = not settings().derandomize
    return settings(max_examples=number * (10 if is_exploring else 1), phases=[Phase.generate])


def assert_harmless(folder, changes, program, value, nodes):
    style = Style(**{field: setting for name in changes for field, setting in CHANGES[name].items()})
    # A value in another encoding has other bytes, and so is another value.
    usual = Style("latin-1") if style.encoding == "latin-1" else Style()
    styles = {node: style if node in nodes else usual for node in NODES}
    results = checked_run(folder / str(next(FOLDERS)), prints_of(*program), styles, value)
    _, bug, _ = program
    allowed = ["FAIL" if bug else "PASS"]
    if not UNREADABLE.keys().isdisjoint(changes) or ("several steps" in changes and value == ".*"):
        allowed.append("INCONCLUSIVE")
    assert results.verdict in allowed, results.sentence


@pytest.mark.slow
@pytest.mark.parametrize("change", CHANGES)
@examples(3)
@given(program=programs, value=value_patterns, nodes=printers)
def test_one_change_of_style(tmp_path_factory, change, program, value, nodes):
    assert_harmless(tmp_path_factory.getbasetemp() / "styles", [change], program, value, nodes)


def test_failed_assertion_is_read_in_latin_1(tmp_path):
    results = checked_run(tmp_path, prints_of("learned", "assertion"), dict.fromkeys(NODES, Style("latin-1")))
    assert [violation.rule for violation in results.violations] == ["assertion/always"]


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("nodes", [NODES, ("n3",)], ids=["all", "one"])
def test_output_in_utf_16_is_named_as_the_cause(tmp_path, encoding, nodes):
    results = checked_run(tmp_path, prints_of("learned"), dict.fromkeys(nodes, Style(encoding)))
    assert results.verdict == "INCONCLUSIVE"
    assert "print UTF-8" in results.sentence


@pytest.mark.nightly
@examples(60)
@given(st.lists(st.sampled_from(list(CHANGES)), min_size=2, max_size=4), programs, value_patterns, printers)
def test_several_changes_of_style(tmp_path_factory, changes, program, value, nodes):
    assert_harmless(tmp_path_factory.getbasetemp() / "styles", changes, program, value, nodes)


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@examples(8)
@given(data=st.data())
def test_line_that_a_kill_cuts_short_never_fails_a_correct_paxos(tmp_path_factory, encoding, data):
    prints = prints_of("learned")
    last = data.draw(st.sampled_from([one for one in prints if one.node == "n3"][3:]))
    kept = [one for one in prints if one.node != "n3" or prints.index(one) <= prints.index(last)]
    style = Style(encoding, lost_bytes=data.draw(st.integers(1, 18)))
    value = data.draw(value_patterns)
    results = checked_run(tmp_path_factory.mktemp("cut"), kept, {"n3": style}, value, killed={"n3": last.at_s})
    assert [one.sentence for check in results.checks if check.name != "crashes" for one in check.violations] == []


@pytest.mark.parametrize(("value", "advice"), [(".*?", "lazy group"), (r"\d*", "captures nothing")])
def test_pattern_that_captures_nothing_is_named(tmp_path, value, advice):
    results = checked_run(tmp_path, prints_of("learned", "disagreement"), value=value)
    assert results.verdict == "INCONCLUSIVE"
    assert advice in results.sentence


def outcome(results):
    return {check.name: (check.verdict, [one.rule for one in check.violations]) for check in results.checks}


@st.composite
def pieces_of(draw, prints):
    """A part of a printed line, preferably of one that matters."""
    texts = [plain_text(one) for one in prints]
    text = draw(st.sampled_from(sorted(dict.fromkeys(texts), key=texts.count)))
    begin = draw(st.integers(0, len(text) - 12))
    return text[begin : begin + draw(st.integers(12, 30))].strip()


@pytest.mark.slow
@pytest.mark.parametrize("bug", ["", *BUGS])
@examples(3)
@given(data=st.data())
def test_secrets_in_the_lines_change_no_check_and_are_not_stored(tmp_path_factory, bug, data):
    prints = prints_of(data.draw(st.sampled_from(["learned", "applied"])), bug, data.draw(st.integers(0, 3)))
    secrets = data.draw(st.lists(pieces_of(prints), min_size=1, max_size=2))
    shell = {f"API_TOKEN_{number}": secret for number, secret in enumerate(secrets)}
    folder = tmp_path_factory.mktemp("secrets")
    assert outcome(checked_run(folder / "masked", prints, shell=shell)) == outcome(
        checked_run(folder / "plain", prints)
    )
    system_file = (folder / "masked" / "plan.json").read_text()
    stored = b"".join(file.read_bytes() for file in (folder / "masked").rglob("*") if file.is_file())
    assert [secret for secret in secrets if secret.encode() in stored and secret not in system_file] == []


@pytest.mark.parametrize(
    "shell",
    [
        {"DB_PASSWORD": "slot=1"},
        {"DASHBOARD": "http://localhost/?ballot=7000002"},
        {"DB_PASSWORD": "Müller1000002", "OTHER_PASSWORD": "Möller1000002"},
        {"DASHBOARD": "http://localhost/?a=Müller1000002&b=Möller1000002"},
    ],
    ids=["instance", "ballot", "two values", "two values with one name"],
)
@pytest.mark.parametrize("bug", ["", "disagreement"])
def test_secret_that_is_a_field_of_the_protocol(tmp_path, shell, bug):
    results = checked_run(tmp_path, prints_of("learned", bug, bad_instance=1), shell=shell)
    assert "${secret:" in (tmp_path / "logs" / "n3.1.log").read_text()
    assert results.verdict == ("FAIL" if bug else "PASS"), results.sentence

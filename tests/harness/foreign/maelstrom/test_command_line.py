"""Mistakes on the command line get one sentence that says what to do."""

import zipfile
from pathlib import Path

import click
import pytest

from harness.commands.cli import torture
from harness.errors import UserError
from harness.foreign.maelstrom.backend.program import last_output
from harness.foreign.maelstrom.command_line import command_at, maelstrom_words
from harness.foreign.maelstrom.messages import explain_malformed

OPTIONS = ("-w", "--bin", "--nemesis", "--node-count")


def unsaid(text: str) -> None:
    raise AssertionError(text)


def test_leading_test_subcommand_is_ignored() -> None:
    assert maelstrom_words(["test", "-w", "echo"], OPTIONS, unsaid) == ["-w", "echo"]


@pytest.mark.parametrize(
    ("word", "meant"), [("–-nemesis", "--nemesis"), ("—nemesis=pause", "--nemesis=pause"), ("–w", "-w")]
)
def test_long_dash_is_read_as_hyphens_with_a_note(word: str, meant: str) -> None:
    told: list[str] = []
    assert maelstrom_words(["--bin", "n", word, "partition"], OPTIONS, told.append)[2] == meant
    assert "long dash" in told[0]


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (["--bin", "n", "–-nemsis", "partition"], "long dash"),
        (["--bin", "n", "node-count", "5"], "type --node-count"),
        (["-bin", "n"], "type --bin"),
        (["--bin", "n", "-node-count=5"], "type --node-count=5"),
        (["serve"], "store/index.html"),
    ],
)
def test_flag_that_would_be_ignored_is_refused(words: list[str], told: str) -> None:
    with pytest.raises(UserError, match=told):
        maelstrom_words(words, OPTIONS, unsaid)


def test_error_explains_a_misplaced_test_subcommand() -> None:
    told: list[str] = []
    words = ["--bin", "n", "test", "-w", "echo"]
    assert maelstrom_words(words, OPTIONS, told.append) == words
    assert "your program" in told[0]


def test_program_arguments_are_passed_through() -> None:
    for words in (["--bin", "n", "--", "–x", "node-count"], ["--bin", "n", ""]):
        assert maelstrom_words(words, OPTIONS, unsaid) == words


@pytest.mark.parametrize(
    ("text", "mode", "told"),
    [
        (b"#!/usr/bin/env python3\n", 0o644, r"chmod \+x"),
        (b"import sys\n", 0o755, "#!/usr/bin/env python3"),
        (b"#!/usr/bin/env python3\r\n", 0o755, "Windows"),
        (b"#!/usr/bin/env no-such-language\n", 0o755, "no-such-language.* not installed"),
        (b"\xef\xbb\xbf#!/usr/bin/env python3\n", 0o755, "byte order mark"),
        (b"PK\x03\x04", 0o644, "-- -jar"),
    ],
)
def test_program_that_cannot_start_is_explained(tmp_path: Path, text: bytes, mode: int, told: str) -> None:
    program = tmp_path / "node.py"
    program.write_bytes(text)
    program.chmod(mode)
    with pytest.raises(UserError, match=told):
        command_at(str(program))


@pytest.mark.parametrize(
    ("name", "text", "told"),
    [
        ("node.clj", "(ns node)", "#!/usr/bin/env bb"),
        ("node.java", "class Node {}", "compile it"),
        ("node", "for line in sys.stdin:\n    print(line)", "#!"),
    ],
)
def test_file_that_no_shell_can_run_is_refused(name: str, text: str, told: str, tmp_path: Path) -> None:
    program = tmp_path / name
    program.write_text(text)
    program.chmod(0o755)
    with pytest.raises(UserError, match=told):
        command_at(str(program))


def test_script_without_shebang_runs_in_a_shell(tmp_path: Path) -> None:
    """Also an archive of Java behind a few lines of shell, as build tools write it."""
    script, archive = tmp_path / "node", tmp_path / "node.jar"
    script.write_text('exec python3 "$(dirname "$0")/node.py"\n')
    archive.write_text('exec java -cp "$0" Node "$@"\n')
    with zipfile.ZipFile(archive, "a") as file:
        file.writestr("Node.class", b"\0")
    for program in (script, archive):
        program.chmod(0o755)
        assert command_at(str(program)) == ("/bin/sh", str(program))


def test_error_explains_program_and_arguments_quoted_as_one_argument() -> None:
    with pytest.raises(UserError, match=r"--bin python3 … -- -u node\.py"):
        command_at("python3 -u node.py")


def test_missing_program_is_explained(tmp_path: Path) -> None:
    with pytest.raises(UserError, match="no such program"):
        command_at(str(tmp_path / "node.py"))


def test_crash_reason_comes_before_the_stack_trace(tmp_path: Path) -> None:
    log = tmp_path / "n0.1.log"
    places = [f"    0.204 \tat Node.step{number}(Node.java:{number})" for number in range(50)]
    log.write_text("\n".join(["    0.203 Exception in thread main: no such host", *places, "    0.204 \t... 3 more"]))
    assert last_output(log) == ["Exception in thread main: no such host"]


@pytest.mark.parametrize(
    ("line", "kind", "told"),
    [
        (b"starting up", "print", "standard error"),
        (b"[0.012s][warning][cds] shared class paths mismatch", "print", "-Xlog:disable"),
        (b'{"src":"n0","dest":"c1","body":{}}{"src":"n0"', "newline", "end each with a newline"),
        (b'{"src":"n0","body":{}}', "shape", "a message is"),
        (b'{"src":"n0","dest":"c1","body":{},"type":"echo_ok"}', "envelope", "into the body"),
    ],
)
def test_line_that_is_not_a_message_is_explained(line: bytes, kind: str, told: str) -> None:
    found = explain_malformed(line)
    assert found[0] == kind
    assert told in found[1]


def test_word_after_a_flag_is_not_taken_for_its_value():
    command = torture.get_command(click.Context(torture), "maelstrom")
    with pytest.raises(UserError, match="type --node-count"):
        command.make_context("maelstrom", ["-w", "echo", "--bin", "n", "--log-stderr", "node-count", "3"])

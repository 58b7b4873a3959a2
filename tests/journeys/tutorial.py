"""Follows a tutorial or a guide as its reader does. Comments in the page mark the blocks to act on.

* ``<!-- file: NAME -->``: save the block. ``<!-- edit: NAME -->``: apply it as a diff.
* ``<!-- typed -->``: type its commands. They must print what it shows, but numbers may differ, and ``…`` is anything.
* ``<!-- typed, showing: A | B -->``: the output depends on real time or on generated plans. Only the verdict and these
  phrases must be both in the block and on the screen.
"""

import re
from dataclasses import dataclass

from tests.harness.documents.examples import edit
from tests.journeys.installation import ROOT

BLOCK = re.compile(
    r"<!-- (?P<action>file|edit|typed)(?:, showing)?(?:: (?P<argument>[^\n]+))? -->\n```\w*\n(?P<text>.*?)^```$",
    re.DOTALL | re.MULTILINE,
)
VERDICT = re.compile("✔ PASS|✘ FAIL")
NUMBER = re.compile(r"\d+(?:[.,]\d+)*")


@dataclass(frozen=True)
class Tutorial:
    text: str

    @classmethod
    def read(cls, name, folder="tutorials"):
        return cls((ROOT / "docs" / folder / name).read_text(encoding="utf-8"))

    def split(self, *titles):
        """The parts of the page before, between and after the numbered steps with these titles."""
        starts = [re.search(rf"^## \d+\. {title}$", self.text, re.MULTILINE).start() for title in titles]
        return [Tutorial(self.text[start:end]) for start, end in zip([0, *starts], [*starts, None], strict=True)]

    @property
    def edited_files(self):
        return {block["argument"] for block in BLOCK.finditer(self.text) if block["action"] == "edit"}

    def follow(self, user, extra_words=None):
        """Returns the last outcome of each command, by its first two words. ``extra_words`` has the same keys."""
        assert self.text.count("```console") == self.text.count("<!-- typed"), "a block of commands is not marked"
        outcomes = {}
        for block in BLOCK.finditer(self.text):
            if block["action"] == "file":
                (user.folder / block["argument"]).write_text(block["text"], encoding="utf-8")
            elif block["action"] == "edit":
                edit(user.folder / block["argument"], block["text"])
            else:
                outcomes.update(_type_commands(user, block["text"], block["argument"], extra_words or {}))
        return outcomes


def _type_commands(user, console, phrases, extra_words):
    phrases = phrases.split(" | ") if phrases else []
    assert [phrase for phrase in phrases if phrase not in _one_line(console)] == []
    for example in re.split(r"^\$ ", console, flags=re.MULTILINE)[1:]:
        line, _, shown = example.partition("\n")
        command = " ".join(line.split()[:2])
        outcome = user.run(f"{line} {extra_words.get(command, '')}", exit_code=_exit_code(line, shown))
        if phrases:
            for phrase in [*VERDICT.findall(shown), *phrases]:
                assert phrase in _one_line(outcome.text) or phrase not in _one_line(shown), outcome.text
        else:
            _check_excerpts(shown, outcome.text)
        yield command, outcome


def _exit_code(line, shown):
    if line.startswith("make ") and "✘ FAIL" in shown:
        return 2
    if "Either side may be wrong" in shown:
        return 2
    if "Worse than the baseline" in shown:
        return 4
    return 1 if "✘ FAIL" in shown else 0


def _check_excerpts(shown, printed):
    rest = NUMBER.sub("0", _one_line(printed))
    for excerpt in shown.split("…"):
        expected = NUMBER.sub("0", _one_line(excerpt))
        assert expected in rest
        rest = rest[rest.index(expected) + len(expected) :]


def _one_line(text):
    return " ".join(text.split())


MAKE_TORTURE, BREAK_A_RULE, GATE = Tutorial.read("paxos.md").split("Break a rule", "Record a baseline")
"""Each part has a test file of its own, so that they can run side by side."""

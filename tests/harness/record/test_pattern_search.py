"""The filtered search finds what ``re`` finds, with a number of attempts that does not depend on a value's length."""

import random
import re
from typing import Any

import pytest

from harness.record import pattern_search
from harness.record.line_matches import allowing_padding
from harness.record.pattern_search import all_matches, first_match

CHARACTERS = ["a", "b", "A", "1", " ", r"\w", r"\d", r"\s", r"\S", ".", "[ab]", "[^a]", r"\n"]
ASSERTIONS = ["^", "$", r"\b", r"\B", r"\Z", "(?<!a)", "(?<=b)", "(?=a)", r"(?!\d)", r"(?=\w+ )"]
QUANTIFIERS = ["", "", "", "+", "+", "*", "?", "+?", "*?", "??", "{2}", "{2,}", "{1,2}", "{0}"]
GROUPS = ["(", "(", "(?:", "(?i:", "(?>"]


def _generated(rng: random.Random, depth: int = 0) -> str:
    parts = []
    for _ in range(rng.randint(1, 3)):
        kind = rng.random()
        if kind < 0.1:
            parts.append(rng.choice(ASSERTIONS))
        elif kind < 0.35 and depth < 2:
            alternatives = "|".join(_generated(rng, depth + 1) for _ in range(rng.randint(1, 2)))
            parts.append(f"{rng.choice(GROUPS)}{alternatives}){rng.choice(QUANTIFIERS)}")
        else:
            parts.append(rng.choice(CHARACTERS) + rng.choice([*QUANTIFIERS, "++", "*+", "?+"]))
    return "".join(parts)


def _spans(matches: Any) -> list[Any]:
    return [match.regs for match in matches if match]


@pytest.mark.parametrize("seed", range(4))
def test_generated_patterns_match_as_in_re(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pattern_search, "SHORT_LINE", 0)
    rng = random.Random(seed)
    for _ in range(300):
        source = rng.choice(["", "", "(?i)", "(?m)", "(?s)", "(?a)"]) + _generated(rng)
        if re.compile(source).groups and rng.random() < 0.2:
            source += r"\1"
        encode: Any = rng.choice([str, str, str.encode])
        pattern = re.compile(encode(source))
        for _ in range(15):
            line = encode("".join(rng.choices("aaabbA1é  \n", k=rng.randint(1, 10))))
            start = rng.choice([0, rng.randint(0, len(line))])
            end = rng.choice([len(line), rng.randint(start, len(line))])
            found = _spans(all_matches(pattern, line, start, end))
            assert found == _spans(pattern.finditer(line, start, end)), (source, line, start, end)
            assert _spans([first_match(pattern, line, start, end)]) == found[:1]


class CountedPattern:
    """Counts the attempts at a match. It cannot search, because a search makes attempts that nobody counts."""

    def __init__(self, compiled: re.Pattern[str]) -> None:
        self.pattern = compiled.pattern
        self.flags = compiled.flags
        self.attempts = 0
        self._compiled = compiled

    def match(self, line: str, start: int, end: int) -> re.Match[str] | None:
        self.attempts += 1
        return self._compiled.match(line, start, end)


@pytest.mark.parametrize(
    "line", ["A1 voted 7 {}\n", "A1 learned 7 {}\n", "{} A1 learned 7 x\n", "{} learned nothing\n"]
)
@pytest.mark.parametrize(
    "source",
    [
        r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>\w+)",
        r"(?P<agent>\S+) (?:learned|decided) (?P<instance>\d+)",
        r"(?P<agent>[A-Za-z]\w*) learned (?P<instance>\d+)",
        r"\s*\[?(?P<agent>[\w-]+)\]? learned (?P<instance>\d+)",
        r"(?:(?P<agent>\w+) )?learned (?P<instance>\d+)",
        r"(?i).*LEARNED (?P<instance>\d+)",
        r"\w+ learned \d|\w+ decided \d",
    ],
)
def test_a_longer_value_takes_no_more_attempts(source: str, line: str) -> None:
    def attempts(compiled: re.Pattern[str], size: int) -> int:
        counted: Any = CountedPattern(compiled)
        list(all_matches(counted, line.format("0123456789ab" * size)))
        return int(counted.attempts)

    for compiled in re.compile(source), allowing_padding(re.compile(source)):
        assert attempts(compiled, 200) == attempts(compiled, 20)


def test_a_line_without_the_keyword_takes_no_attempt() -> None:
    counted: Any = CountedPattern(re.compile(r"(?P<agent>\w+) .*(?:learned|decided) (?P<value>.*)"))
    assert first_match(counted, "many short words " * 100) is None
    assert counted.attempts == 0

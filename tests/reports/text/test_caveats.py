"""The rule of an excuse, as a report shows it."""

from harness.record.excuses import RULES, Excuse
from reports.text.caveats import _rows


def test_rules_are_shown_without_the_links_of_the_manual() -> None:
    shown = {name: next(_rows(Excuse(name, "an example"))).only_if for name in RULES}
    assert "a power cut that left writes out of order on that node" in shown["exit/reordered-writes"]
    assert [name for name, text in shown.items() if "](" in text] == []

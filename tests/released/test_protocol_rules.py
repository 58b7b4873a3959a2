"""The rules and citations that the released module ``paxos_impl.rules`` takes from the docstrings."""

from __future__ import annotations

from harness._compat.protocol_rules import rule_classes, rules_of, source_of
from paxos_impl.acceptor import Acceptor


def test_rules_page_cites_paper_sections() -> None:
    found = {rule.name: rule for class_ in rule_classes() for rule in rules_of(class_)}
    for name in ("may_promise", "may_accept", "raise_promise"):
        assert found[f"Acceptor.{name}"].source.startswith("Paxos Made Simple, section 2.2")
    for name in ("Agent.is_quorum", "Leadership.next_ballot", "Phases.value_to_propose", "ChosenValues.is_chosen_vote"):
        assert found[name].text and found[name].source


def test_event_handlers_are_not_listed_as_rules() -> None:
    assert not {"receive", "start", "flush", "recover"} & {rule.name.partition(".")[2] for rule in rules_of(Acceptor)}


def test_citations_are_found_and_abbreviations_expanded() -> None:
    assert source_of("Ordered (PTP section 2.1, B1).") == "The Part-Time Parliament section 2.1, B1"
    assert source_of("Rules (Paxos Made Simple, sections 2.2 to 3; PML, section 5.5)") == (
        "Paxos Made Simple, sections 2.2 to 3; Paxos Made Live, section 5.5"
    )
    assert source_of("nothing cited") == ""

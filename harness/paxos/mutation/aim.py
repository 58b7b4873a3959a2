"""Chooses a strategy (a generator of fault plans) whose plans can trigger a given planted bug.

Much of the protocol runs only with a feature or fault that few plans of the default strategy (the *portfolio*) have,
such as leases, membership changes or a lost disk. A bug in such code gets most of its plans from that feature's
strategy. The feature is inferred from the methods that the bug overrides and the names that it uses, so this also works
for a user's bugs.
"""

from collections.abc import Iterator, Sequence
from inspect import isfunction, unwrap
from types import FunctionType

from paxos_impl.mutants.registry import Mutant
from paxos_impl.parts import CORRECT

PORTFOLIO = "portfolio"
PORTFOLIO_EVERY = 4
"""One plan in this many still comes from the portfolio, because the method may matter elsewhere too."""

MODULES = {
    "members": ("members", "changes", "quorums"),
    "damaged-disk": ("marker",),
    "reads": ("reads", "leases", "leader_leases"),
    "checksums": ("checksums",),
    "epochs": ("epochs",),
    "multi_ops": ("multi_op",),
}
"""For each strategy, the modules of ``paxos_impl`` whose bugs need that strategy."""
METHODS = {
    "members": (
        "check_next_members", "resign", "fill_to_new_members", "knows_as_removed", "ask_for_missing_values",
        "has_pre_votes", "log_change",
    ),
    "damaged-disk": (
        "may_answer", "may_campaign_after_data_loss", "may_vote_in", "may_confirm", "floor_to_report",
        "knows_all_before", "rejoin", "on_join", "on_join_due", "admit", "first_slot_of", "is_member",
        "note_incarnation", "begin_as_new_member",
    ),
    "checksums": (
        "checksum_of", "checksum_of_rest", "clear", "is_checksum_due", "may_lead", "step_down_if_unsound",
        "withdraw_answers", "is_usable", "discard_state", "forget_checksums", "on_rebuild_due", "may_send_snapshots",
    ),
    "reads": ("confirm_reads", "note_vote", "is_quorum_of"),
    "epochs": ("begin_epoch", "epoch_has_begun", "bind"),
    "resumed-election": ("holds_since", "still_holds", "add_promise_page", "prepare_for"),
    "long_promise": ("is_same_promise", "add_promise_page", "prepare_for", "ask_for_more"),
    "large-values": (
        "is_large", "is_large_snapshot_due", "on_piece_due", "_write_piece", "has_room", "report_position",
        "applied_by_a_learner", "needs_skipped_slot", "stable_slot_of_reachable", "forget_long_results", "freeze",
        "thaw", "reads_frozen_entries", "on_snapshot_taken", "fetch_pages", "send_page",
    ),
    "malformed": ("problem_with",),
    PORTFOLIO: ("has_promises", "is_quorum", "is_chosen"),
}  # fmt: skip
"""For each strategy, the methods (in any module) whose bugs need that strategy."""
IDENTIFIERS = {
    "large-values": ("FORGOTTEN", "forget_long_results", "size_bytes", "batch_bytes", "is_large", "freeze", "thaw"),
    "resumed-election": ("voted", "earlier_pages", "told_before"),
    "long_promise": ("floors",),
    "reads": ("leased_until_ns", "leased_from_ns", "answer_read"),
    "epochs": ("is_outdated", "epoch"),
    "damaged-disk": ("forgot", "votes_from"),
}
"""For each strategy, identifiers whose use in a bug's code suggests that strategy. This hint is consulted last."""
FAMILIES = {
    "checksums": "checksums",
    "epochs": "epochs",
    "reads": "reads",
    "member_changes": "members",
    "multi_op": "multi_ops",
}
"""The strategy for each file of planted bugs. It is used for bugs whose methods give no hint."""


def strategy_for(strategy: str, mutants: Sequence[Mutant], seed: int = 0) -> str:
    """The strategy that generates this seed's plan in a trial of ``strategy``. Only the portfolio is ever replaced.

    Seeds form groups of ``PORTFOLIO_EVERY``. The last seed of a group keeps the portfolio, and the others follow the
    first hint. If that hint names several strategies, the groups use them in turn.
    """
    group, place_in_group = divmod(seed, PORTFOLIO_EVERY)
    if strategy != PORTFOLIO or place_in_group == PORTFOLIO_EVERY - 1:
        return strategy
    for mutant in mutants:
        for candidates in _hints(mutant):
            if candidates:
                return candidates[group % len(candidates)]
    return strategy


def _hints(mutant: Mutant) -> Iterator[list[str]]:
    """The strategies that each hint suggests for a planted bug, the most reliable hint first. A list may be empty."""
    for method in _overridden_methods(mutant):
        _package, _, module = method.__module__.rpartition(".")
        yield [strategy for strategy, methods in METHODS.items() if method.__name__ in methods]
        yield [strategy for strategy, modules in MODULES.items() if module in modules]
    if mutant.family in FAMILIES:
        yield [FAMILIES[mutant.family]]
    used = _identifiers_used(mutant)
    yield [strategy for strategy, identifiers in IDENTIFIERS.items() if used.intersection(identifiers)]


def _overridden_methods(mutant: Mutant) -> Iterator[FunctionType]:
    """The correct methods that the bug replaces. A bug is a subclass of a part of the node, such as ``acceptor``."""
    for part, buggy_class in mutant.classes:
        correct_class = getattr(CORRECT, part)
        for name in vars(buggy_class):
            method = getattr(correct_class, name, None)
            if isfunction(method):
                yield method


def _identifiers_used(mutant: Mutant) -> set[str]:
    """The attributes and global names that the bug's own methods mention."""
    identifiers: set[str] = set()
    for _, buggy_class in mutant.classes:
        for method in filter(isfunction, vars(buggy_class).values()):
            original = unwrap(method)  # during a trial, methods are wrapped to count their calls
            identifiers.update(original.__code__.co_names)
    return identifiers

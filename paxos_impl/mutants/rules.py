"""The rule methods that planted bugs override. Each is a small method of the protocol code for one rule of the papers."""

from __future__ import annotations

RULE_METHODS: dict[str, tuple[str, ...]] = {
    "acceptor": (
        "precedes", "may_promise", "make_promise", "log_promise", "promise_content", "promise_pages", "holds_since",
        "may_accept", "may_vote_in", "raise_promise", "has_voted", "cast_vote", "keep_chosen", "log_vote", "chosen_in_log",
        "may_pre_vote", "grant_lease", "lease_end_ns", "is_leased_to_others", "must_wait_for_leases", "recover_leases",
        "is_caught_up", "is_deposed", "may_answer", "on_stable", "cut", "floor_to_report", "may_confirm", "is_same_promise",
        "checkpoint", "recover_checkpoint", "recover_promise", "recover_vote", "is_stale",
    ),
    "proposer": (
        "resign", "check_next_members", "fill_to_new_members", "skip_compacted", "is_full", "on_truncated",
        "leave_to_learners", "on_catch_up", "is_catch_up_stalled", "on_stepped_down",
    ),
    "quorums": (
        "is_quorum", "is_member", "majority_of", "memberships_from", "leads_among", "may_campaign", "voters", "counts_vote",
        "is_ready_for", "promised_by", "is_quorum_among", "is_chosen",
    ),
    "leadership": ("next_ballot", "note_round", "log_round", "recover_round", "may_lead"),
    "election": (
        "election_wait_ns", "backoff_factor", "ask_for_pre_votes", "counts_pre_vote", "may_campaign_after_data_loss",
        "on_phase_1_timeout", "is_refused", "must_yield", "step_down", "follow", "has_pre_votes",
    ),
    "followers": ("hears_quorum", "is_sign_of_life", "note_vote", "is_quorum_of"),
    "learners": (
        "known_prefix", "on_floor", "stable_slot", "stable_slot_of_reachable", "note_stable", "applied_by_a_learner",
        "needs_skipped_slot",
    ),
    "phases": (
        "first_slot_to_prepare", "counts_promise", "inherit", "top_slot", "slots_to_close", "value_to_propose", "may_begin",
        "counts_accepted", "slots_acknowledged", "learn_chosen", "retransmit", "value_to_retransmit", "has_room",
    ),
    "changes": (
        "has_led_since_asked", "new_members_know_change", "can_vote", "is_done", "knows_latest_members", "has_live_quorum",
        "has_caught_up",
    ),
    "collector": ("note_incarnation", "still_holds", "promised"),
    "requests": ("is_in_progress", "refuse", "finish"),
    "decrees": ("next_batch", "is_checksum_due", "begin_epoch"),
    "slots": ("advance_commit", "commit_index"),
    "read_only": ("skips_log", "read_index", "note_beat", "has_led_since", "is_applied", "answer_reads"),
    "leases": ("note_lease", "lease_ns", "holds_lease", "give_up_leases"),
    "promise_book": ("add", "complete", "first_uncovered"),
    "learner": (
        "note_commit", "apply_ready", "may_apply", "answers_clients", "may_read_locally", "install", "restore",
        "discard_state", "forget_checksums",
    ),
    "chosen": ("is_chosen_vote", "on_second_value", "log_chosen", "cut", "recover_chosen"),
    "snapshots": ("chosen_in_log", "is_usable"),
    "applier": ("answer", "snapshot_content"),
    "catch_up": ("catch_up_peer",),
    "server": ("is_cut", "values_to_serve", "cut_slot"),
    "schedule": ("wants_snapshot",),
    "fetcher": ("same_snapshot", "pages_to_fetch", "assemble", "may_install"),
    "checksums": ("is_sound", "begin_checksum", "note_checksum", "agreed_by_majority", "on_comparison_due"),
    "scans": ("reads_frozen_entries",),
    "replica": (
        "knows_all_before", "knows_as_removed", "outcome_of", "progress", "chosen_in_log", "learned", "checkpoint",
        "on_checkpoint_durable", "ask_for_missing_values",
    ),
    "tally": ("add", "counted_under", "forget"),
    "state_machine": (
        "open", "session_of", "without_session", "is_duplicate", "answer_again", "remember", "result_to_keep",
        "session_to_evict", "cached", "image", "restore", "checksum_of", "checksum_of_rest", "begin_epoch", "is_outdated",
        "refuse", "forget_long_results",
    ),
    "store": (
        "read", "write", "compare_and_set", "delete", "matches", "append", "snapshot", "restore", "multi", "guard_holds",
        "test_holds", "execute_all", "add", "freeze", "thaw",
    ),
    "log": (
        "frame", "on_failed_append", "begin_sync", "end_of_sync", "end_sync", "on_failed_sync", "checkpoint_order",
        "remove_before", "read_checkpoint", "read_record", "is_intact", "on_bad_record", "cut_tail", "durable_after_recovery",
    ),
    "gate": ("may_leave", "durable_offset", "release_durable"),
    "client": (
        "next_seq", "answers", "note_version", "outcome_of_expiry", "is_definite_failure", "must_try_next_server",
        "next_server", "bind",
    ),
    "marker": ("is_lost", "lacks", "record_data_loss", "read", "note", "rejoin"),
    "members": ("at", "since", "first_slot_of", "in_force_from", "is_current", "is_settled", "after", "admit"),
}  # fmt: skip
"""Field of ``Parts`` -> methods."""

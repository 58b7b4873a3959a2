"""The rule methods: small named methods of the protocol code, each one rule of the papers. Mutants override them."""

from __future__ import annotations

RULE_METHODS: dict[str, tuple[str, ...]] = {
    "acceptor": (
        "precedes", "may_promise", "make_promise", "log_promise", "promise_content", "promise_pages", "holds_since",
        "may_accept", "may_vote_in", "raise_promise", "has_voted", "cast_vote", "keep_chosen", "log_vote", "chosen_in_log",
        "may_pre_vote", "grant_lease", "lease_end_ns",
        "is_leased_to_others", "must_wait_for_leases",
        "recover_leases", "is_caught_up", "is_deposed", "may_answer", "on_stable", "cut",
        "floor_to_report", "may_confirm", "is_same_promise",
        "checkpoint", "recover_checkpoint", "recover_promise", "recover_vote", "is_stale",
    ),
    "proposer": (
        "is_quorum", "next_ballot", "note_round", "log_round", "recover_round", "election_wait_ns", "backoff_factor",
        "ask_for_pre_votes", "counts_pre_vote", "may_stand", "on_phase_1_timeout", "hears_quorum", "is_sign_of_life",
        "is_refused", "must_yield", "step_down", "follow", "known_prefix", "first_slot_to_prepare", "counts_promise",
        "is_member", "majority_of", "memberships_from", "leads_among", "may_try", "has_pre_votes", "voters", "counts_vote",
        "has_led_since_asked", "can_do_without_the_old", "can_vote",
        "is_done", "knows_latest_members", "would_serve", "has_caught_up", "resign", "note_incarnation", "heed_members",
        "fill_to_new_members", "knows_members_of", "promised_by", "is_quorum_among", "still_holds", "promise_quorum",
        "heed_floors",
        "inherit", "top_slot", "slots_to_close", "value_to_propose", "on_floor", "is_full", "is_in_progress",
        "refuse", "may_begin", "next_batch", "counts_accepted", "slots_acknowledged", "is_chosen", "release",
        "learn_chosen", "advance_commit", "commit_index", "on_truncated", "pass_over", "retransmit", "value_to_retransmit",
        "stable_slot", "stable_without_the_gone", "note_stable", "on_catch_up", "waits_in_vain", "on_stepped_down",
        "skips_log", "read_index", "note_beat", "note_vote", "has_led_since", "is_quorum_of", "is_applied", "answer_reads",
        "note_lease", "lease_ns", "holds_lease", "give_up_leases",
        "is_checksum_due", "may_lead", "begin_epoch", "has_room", "applied_by_a_learner", "left_out_too_much",
    ),
    "promise_book": ("add", "complete", "told"),
    "learner": (
        "is_chosen_vote", "note_commit", "on_second_value", "log_chosen", "chosen_in_log", "apply_ready", "may_apply",
        "answers_clients", "answer", "may_read_locally", "catch_up_peer", "is_cut", "values_to_serve", "wants_snapshot",
        "snapshot_content", "same_snapshot", "pages_to_fetch", "assemble", "may_install", "install", "restore", "cut",
        "cut_slot", "recover_chosen", "is_sound", "begin_checksum", "note_checksum", "agreed_by_majority", "on_comparison_due",
        "counts_at_once", "discard_state", "forget_checksums", "reads_frozen_entries",
    ),
    "replica": (
        "knows_all_before", "knows_as_removed", "outcome_of", "progress", "chosen_in_log", "learned", "checkpoint",
        "on_checkpoint_durable", "ask_for_news",
    ),
    "tally": ("add", "counted_under", "forget"),
    "state_machine": (
        "open", "session_of", "without_session", "is_duplicate", "answer_again", "remember", "result_to_keep",
        "session_to_evict", "cached", "image", "restore", "checksum_of", "checksum_of_rest",
        "begin_epoch", "is_outdated", "refuse", "forget_long_results",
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
        "next_seq", "answers", "note_version", "outcome_of_expiry", "is_definite_failure", "must_turn_away", "next_server",
        "bind",
    ),
    "marker": ("is_lost", "lacks", "begin_anew", "read", "note", "rejoin"),
    "members": ("at", "since", "first_slot_of", "in_force_from", "is_current", "is_settled", "after", "admit"),
}  # fmt: skip
"""Place in ``Parts`` -> methods."""

"""Every released module, name and class member that has since moved or been renamed."""


def _into(old: str, new: str, modules: str) -> dict[str, str]:
    """Modules that moved from one package to another. ``a=b`` means that ``a`` was also renamed to ``b``."""
    return {f"{old}.{before}": f"{new}.{after or before}" for before, after in _renamed(modules).items()}


def _renamed(pairs: str) -> dict[str, str]:
    """Parse words of the form ``old=new``."""
    return {old: new for old, _, new in (pair.partition("=") for pair in pairs.split())}


def _now_in(module: str, names: str) -> dict[str, str]:
    return {old: f"{module}:{new or old}" for old, new in _renamed(names).items()}


def _client_members(owner: str) -> dict[str, str]:
    names = ("nodes", "offered", "clients_are_there", "last_reads", "all_is_there")
    return {f"{owner}.{name}": f"harness._compat.backends:{name}" for name in names}


def _members(owner: str, **fields: str) -> dict[str, str]:
    """Members of ``owner`` that are now in the object that a field holds; those under ``self`` were only renamed."""
    return {
        f"{owner}.{old}": f"{field}.{new or old}".removeprefix("self.")
        for field, names in fields.items()
        for old, new in _renamed(names).items()
    }


def _bugs(classes: str) -> dict[str, str]:
    """Bundled planted bugs that were subclasses of a role, as ``Class=ID``."""
    return {old: f"{_ROLES}:bundled_bug({id_})" for old, id_ in _renamed(classes).items()}


_ROLES = "harness._compat.paxos_roles"
_NEWS = "ask_for_news=ask_for_missing_values news_ns=last_progress_ns"

MODULES = {
    **dict.fromkeys(_into("paxos_impl", "", "changes election learner_watch own_decrees quorums reads"), _ROLES),
    **dict.fromkeys(_into("paxos_impl", "", "requests applier checksums snapshot_transfer snapshots"), _ROLES),
    "paxos_impl.mutants.rules": _ROLES,
    "paxos_impl.mutants.waiting": "paxos_impl.mutants.pairs",
    **_into("harness", "harness.paxos", "confirm hypothesis_machine mutation simulated_run"),
    **_into("harness", "harness.paxos.mutation", "matrix override_calls pure_rules"),
    **_into("harness", "harness.devtools", "compare documents known_bugs revisions"),
    **_into("harness", "harness.devtools.kill_matrix", "power"),
    **_into("harness.mutation", "harness.devtools.kill_matrix", "confirmation document gate page power record"),
    **_into("harness.paxos.mutation", "harness.devtools.kill_matrix", "confirmation document gate page power record"),
    **_into("harness", "harness.record", "availability figures results state_file store"),
    **_into("harness", "harness.regression", "gate measure"),
    **_into("harness.regression", "harness.devtools", "compare costs revisions"),
    **_into("harness", "harness.search", "campaign dask_cluster interrupt replay shrink shrunk time_limit"),
    **_into("harness.checkers", "harness.checkers.recorded", "availability evidence linearizable"),
    **_into(
        "harness.checkers",
        "harness.paxos.checkers",
        "agreement applied_order completeness crashes durability endgame=end_of_run exactly_once invariants "
        "last_members liveness local_reads misled=memory_damage positions sessions validity witness",
    ),
    **_into(
        "harness.checkers",
        "harness.paxos.oracles",
        "answers ballots catch_ups decisions durable_promises durable_votes elections heartbeats leaderships "
        "open_slots oracle promises recall retransmissions returned_votes situations votes",
    ),
    **_into(
        "harness.checkers.recorded",
        "harness.paxos.checkers",
        "agreement applied_order completeness crashes durability exactly_once invariants liveness local_reads "
        "sessions validity witness",
    ),
    **_into("harness.clients", "harness.paxos.clients", "malformed open_loop operator process"),
    **_into("harness.worlds", "harness.paxos.backends", "lockstep newest_record real rot simulated"),
    **_into(
        "nemesis.strategies",
        "harness.paxos.strategies",
        "aimed=critical_steps brink=crash_in_recovery castaway=isolated_leader checksums coup=random_quorums "
        "doubt=lost_replies echo=repeated_catch_up epochs forgetful=damaged_disk gaps=log_gaps hangover=bad_clocks "
        "heavy=large_values heir=leader_behind_compaction laggard=snapshot_catch_up legacy=only_witness_lost "
        "long_promise malformed margins=extreme_sizes members molasses=slow_everything multi_ops "
        "palimpsest=crash_before_first_sync portfolio power_sweep reads relapse=repeated_crash relay=rolling_outage "
        "scatter=lossy_leaders schism=conflicting_values second_try=resumed_election sizes "
        "succession=short_lived_leaders together=combined_features twins=same_round_leaders untimely=late_messages "
        "usurp=replace_live_leader",
    ),
    **_into(
        "nemesis.strategies",
        "nemesis.strategies",
        "ways_of_reads=read_modes endings=permanent_faults boundaries=crash_at_each_write calm=no_faults "
        "islands=random_link_cuts outside=fixed_scenarios takeover=leader_failover",
    ),
    "harness.calibrate": "harness.devtools.calibration",
    "harness.checkers.blackbox.whole": "harness.checkers.blackbox.complete_record",
    **_into(
        "harness.checkers.linearizability.models",
        "harness.checkers.linearizability.models",
        "fenced_lock=locks own_check=invariant owned_lock=locks reentrant_lock=locks",
    ),
    "harness.maelstrom.beginners": "harness.maelstrom.command_line",
    "harness.regression.calibrate": "harness.devtools.calibration",
    "reports.kill_matrix": "harness.devtools.kill_matrix.page",
    "harness.checkers.counted": "harness.paxos.oracles.counted_votes",
    "harness.checkers.formats": "harness.histories",
    "harness.checkers.heard": "harness.paxos.oracles.counted_promises",
    "harness.checkers.online": "harness.paxos.oracles",
    "harness.checkers.online.comparisons": "harness.paxos.oracles.checksum_quorums",
    "harness.checkers.online.confirmed_snapshots": "harness.paxos.oracles.checksum_quorums",
    "harness.checkers.online.floors": "harness.paxos.oracles.compaction",
    "harness.checkers.online.gone_learners": "harness.paxos.oracles.compaction",
    "harness.checkers.outside": "harness.checkers.blackbox",
    "harness.checkers.told": "harness.paxos.oracles.acceptor_memory",
    "harness.cli_reference": "harness.devtools.documents.commands",
    "harness.cluster_setup": "harness.paxos.system",
    "harness.commands.system_plan": "harness._compat.system_plan",
    "harness.histories.meaning": "harness.histories.interpretation",
    "harness.histories.unfolded": "harness.histories.flatten",
    "harness.search.shrink_by_trying": "harness._compat.shrink_by_trying",
    "harness.pytest_plugin": "harness._compat.pytest_plugin",
    "harness.moved": "harness._compat.moved",
    "harness.doctor": "harness.commands.probes",
    "harness.commands.closing_words": "harness.commands.make_summary",
    "harness.commands.machine": "harness.commands.probes",
    "harness.commands.plain_signs": "harness.commands.ascii_fallback",
    "harness.commands.watch": "harness.commands.output",
    "harness.judgement": "harness.runs.checking",
    "harness.kill_matrix_page": "harness.devtools.kill_matrix.page",
    "harness.matrix_confirmation": "harness.devtools.kill_matrix.confirmation",
    "harness.matrix_document": "harness.devtools.kill_matrix.document",
    "harness.matrix_gate": "harness.devtools.kill_matrix.gate",
    "harness.matrix_record": "harness.devtools.kill_matrix.record",
    "harness.memory": "harness.backends.memory",
    "harness.mutants_document": "harness.devtools.documents.planted_bugs",
    "harness.mutation.real_bugs": "harness.devtools.known_bugs",
    "harness.paxos.costs": "harness.devtools.costs",
    "harness.rules_document": "harness.devtools.documents.rules",
    "harness.run": "harness.runs.run",
    "harness.runs.simulated_run": "harness.paxos.simulated_run",
    "harness.runs.system_run": "harness.runs.black_box",
    "harness.sample_report": "harness.devtools.documents.sample_report",
    "harness.search.confirm": "harness.paxos.confirm",
    "harness.search.hypothesis_machine": "harness.paxos.hypothesis_machine",
    "harness.systems.multi_paxos": "harness.paxos.system",
    "harness.verdict": "harness.checkers.verdict",
    "harness.workloads.mixed": "harness.paxos.workload",
    "harness.worlds": "harness.backends",
    "harness.worlds.set_up": "harness.backends.startup",
    "harness.worlds.same_code": "harness.backends.python_command",
    "harness.worlds.real.orders": "harness.paxos.backends.real.messages",
    "harness.worlds.real.cluster": "harness.paxos.backends.real.backend",
    "harness.clients.last_reads": "harness.clients.final_reads",
    "harness.worlds.boxed.orders": "harness.backends.boxes.messages",
    "harness.worlds.lockstep.talk": "harness.paxos.backends.lockstep.messages",
    "harness.worlds.lockstep.world": "harness.paxos.backends.lockstep.simulation",
    "harness.worlds.simulated.operator": "harness._compat.simulator",
    "harness.worlds.simulated.rehearsal": "harness.paxos.backends.simulated.trial_restarts",
    "harness.worlds.simulated.world": "harness.paxos.backends.simulated.simulation",
    "harness.worlds.with_load": "harness.backends.client_processes",
    "harness.worlds.boxed": "harness.backends.boxes",
    "harness.worlds.simulated.hearsay": "harness.paxos.backends.simulated.seen_messages",
    "reports.compare_plot": "harness.regression.plot",
    "reports.gate": "harness.regression.decision",
    "reports.gate_text": "harness.regression.text",
    "harness.runs.judgement": "harness.runs.checking",
    "harness.clients.foreign_process": "harness.clients.processes",
    "harness.clients.foreign": "harness.clients.black_box",
    "nemesis.checks": "nemesis.validation",
    "nemesis.conductor": "nemesis.scheduler",
    "nemesis.patient_conductor": "nemesis.adaptive_scheduler",
    "harness.worlds.boxed.world": "harness.backends.boxes.backend",
    "harness.worlds.maelstrom.world": "harness.backends.maelstrom.backend",
    "harness.worlds.process_world": "harness.backends.real_time",
    "harness.worlds.served": "harness.backends.boxes.backend",
}
"""Old module -> current module. A package takes its modules along, except those that have their own entry."""

SPLIT = {"harness.record": "harness.record.rows", "harness.paxos.oracles": "harness.paxos.oracles.all_oracles"}
"""Package that replaced a module -> the submodule that now holds that module's names."""

NAMES = {
    "harness._compat.pytest_plugin": {
        "QUIET": "harness.pytest_fixture:PASSES_TO_FORGET",
        "SENTENCES": "harness.pytest_fixture:VERDICT_PREFIXES",
    }
    | _now_in("harness.pytest_fixture", "FAULTS_SHOWN Torture failure"),
    _ROLES: {"RULE_METHODS": "harness._compat.retired:RULE_METHODS"}
    | _now_in("paxos_impl.proposing.leadership", "FOLLOWING LEADING POLLING PREPARING ROUNDS_APART")
    | _now_in("paxos_impl.proposing.election", "MAX_BACKOFF")
    | _now_in("paxos_impl.proposing.changes", "ANSWER_TIMEOUTS WISHES_KEPT=REQUESTS_KEPT")
    | _now_in("paxos_impl.proposing.learner_watch", "GONE_TIMEOUTS")
    | _now_in("paxos_impl.proposing.reads", "BY_INDEX IN_LOG WaitingRead")
    | _now_in("paxos_impl.learning.applier", "FORGET_EVERY")
    | _now_in("paxos_impl.learning.checksums", "SLOTS_KEPT TIMES_SLOWER")
    | _now_in("paxos_impl.learning.fetcher", "FETCH_TRIES PAGES_ON_THE_WAY=PAGES_IN_FLIGHT")
    | _now_in("paxos_impl.learning.scans", "PIECES_PAUSE_NS")
    | _now_in("paxos_impl.learning.schedule", "LONGEST_LOG_BYTES")
    | _now_in("paxos_impl.learning.server", "READING_NS_PER_BYTE SILENT_TIMEOUTS")
    | _now_in("paxos_impl.learning.snapshots", "LARGE_BYTES"),
    "harness._compat.shrink_by_trying": {"FEW": "harness.search.tactics:FEW_FAULTS"}
    | _now_in("harness.search.blackbox_tactics", "AFTERWARDS_NS GAP_NS WARM_UP_NS earlier")
    | _now_in("harness.search.recorded_runner", "DATA KINDS NO_DATA NO_RECOVERY")
    | _now_in("msgspec.structs", "replace"),
    "harness.backends.boxes.backend": _renamed("BoxedWorld=BoxesBackend ServedWorld=BoxesBackend")
    | _now_in("harness._compat.backends", "GONE_S")
    | _now_in("harness.backends.exits", "BUG_LINES"),
    "harness.backends.boxes.disk.control": _renamed("Order=Command decode_order=decode_command"),
    "harness.backends.boxes.disk.plain_folder": _renamed("give_back=export_folder take_in=import_folder"),
    "harness.backends.boxes.namespaces": _renamed(
        "become_root_of_new_users=enter_user_namespace leave_the_machine=unshare_all name_this_process=set_process_name"
    ),
    "harness.backends.boxes.netlink": _renamed("lengthen_queue=set_queue_length make_cable=make_veth_pair"),
    "harness.backends.boxes.node": {"SCRATCH_PLACES": "harness.backends.boxes.private_files:PRIVATE"}
    | _now_in("harness._compat.retired", "have_own_scratch")
    | _now_in("harness.systems.incarnation", "PROXIES"),
    "harness.backends.boxes.messages": _renamed(
        "Began=ClockStarted Help=StartHelper Order=Request Place=NodeSetup Renew=ResetNetwork Said=LogEvent "
        "decode_order=decode_request"
    )
    | _now_in("harness.backends.launcher", "LONG MESSAGE_BYTES_MAX"),
    "harness.backends.boxes.supervisor": {"SCRATCH": "harness.backends.boxes.private_files:SCRATCH_OPTIONS"}
    | _now_in("harness.backends.launcher", "FDS_MAX")
    | _now_in("harness.ipc.children", "EXIT_CRASHED"),
    "harness.backends.client_processes": _now_in("harness._compat.backends", "WithLoad"),
    "harness.backends.maelstrom.backend": _renamed("Family=ProcessGroup LOOK_S=POLL_S MaelstromWorld=MaelstromBackend"),
    "harness.backends.maelstrom.host": _renamed(
        "OwnDelay=HostDelay PREFERRED=NICE_BOOST READS_NS=READ_POLL_NS SPEAKS_NS=FIRST_OUTPUT_NS "
        "be_served_first=raise_priority"
    ),
    "harness.backends.maelstrom.program": _renamed(
        "FIRST_LOOK_NS=FIRST_POLL_NS LAST_LOOK_NS=LONGEST_POLL_NS LAST_WORDS=FINAL_READS LOOKED_AT=SEARCHED_LINES "
        "said_last=last_output"
    ),
    "harness.backends.maelstrom.silence": _renamed("Stillness=IdleDetector is_at_work=is_busy"),
    "harness.backends.real_time": _renamed("ProcessWorld=RealTimeBackend")
    | {"WorldError": "harness.backends.contract:BackendError"},
    "harness.checkers.blackbox.consistency": _now_in("harness._compat.retired", "LATE_COUNTER"),
    "harness.checkers.blackbox.facts": _renamed("LAST_BLOWS=FINAL_FAULTS last_blow=final_fault"),
    "harness.checkers.blackbox.protocol": _renamed(
        "COMPLAINS=ERROR_LINE LOOKED_AT=LOG_LINES_SEARCHED TRIES=MIN_ATTEMPTS WRONG=BAD_ANSWER"
    ),
    "harness.checkers.blackbox.recovery": {"LOSES_ITS_DISK": "LOSES_DATA"},
    "harness.checkers.blackbox.set_up": _renamed("REACH_DISKS=DISK_FAULTS SURELY=MIN_FAILURES"),
    "harness.checkers.case": {"MOST_VIOLATIONS": "MAX_VIOLATIONS"},
    "harness.checkers.linearizability.backtracking": {"Waiting": "Postponed"},
    "harness.checkers.linearizability.choice": _renamed(
        "COUNTS=COUNTER_FUNCTIONS OTHER_STEPS=OTHER_MODEL_STEPS settle=compare_other_models "
        "strange_transaction=malformed_transaction"
    ),
    "harness.checkers.linearizability.configurations": _renamed("Extras=Debts owed=debt_count"),
    "harness.checkers.linearizability.encode": _renamed("Direct=EncodingViolation follow=split_text"),
    "harness.checkers.linearizability.explain": _renamed(
        "DATES=DATES_FROM_NS MOST_OPERATIONS=MAX_OPERATIONS at=format_time of_direct=encoding_violation "
        "of_finding=zones_violation of_search=search_violation"
    ),
    "harness.checkers.linearizability.frontier": {"Structure": "Snapshot"},
    "harness.checkers.linearizability.history": {"MOST_SHOWN": "MAX_CHARACTERS_SHOWN"},
    "harness.checkers.linearizability.models.invariant": _renamed("Broken=RuleViolation OwnCheck=InvariantModel"),
    "harness.checkers.linearizability.models.semaphore": _renamed("fewest=fewest_permits stuck_at=first_impossible"),
    "harness.checkers.linearizability.models.stale_counter": {"MOST_SUMS": "MAX_SUMS"},
    "harness.checkers.linearizability.queues": {"guess_taken": "guess_dequeued"},
    "harness.checkers.linearizability.recorded": {"ANSWERS_NOTHING": "WITHOUT_RESULT"},
    "harness.checkers.linearizability.search": {
        "Extras": "harness.checkers.linearizability.configurations:Debts",
        "FORGET_STATES": "MAX_CACHED_STATES",
    }
    | _now_in("harness.checkers.linearizability.configurations", "Path"),
    "harness.checkers.linearizability.shrink": _renamed(
        "Judge=IsIllegal MOST_LISTED=MAX_LISTED condensed=shrink_result"
    ),
    "harness.checkers.linearizability.zones": {"RULE_ONE_IN": "LINKS_PER_RULER"},
    "harness.checkers.recorded.evidence": _renamed("KEEPS_AWAY=DISABLING_KINDS LEAST_WINDOW_NS=MIN_WINDOW_NS"),
    "harness.checkers.recorded.linearizable": _renamed("around=context_of judge_history=check_history"),
    "harness.checkers.registry": _renamed("OF_MAELSTROM=MAELSTROM_CHECK OUTSIDE=BLACK_BOX_CHECKS judge_case=check_case")
    | _now_in("harness.paxos.checkers.registry", "CHECKERS MODULES SIMULATED"),
    "harness.checkers.transactions.cycles": _renamed(
        "MOST_LOOKED_AT=MAX_EDGES_FOLLOWED shortest_apart=shortest_nonadjacent"
    ),
    "harness.checkers.transactions.explain": _renamed(
        "MEANS=MEANINGS broken_told=describe_violated levels_told=describe_levels"
    ),
    "harness.checkers.transactions.graph": _renamed("FEW=SMALL_GROUP left_over=nodes_behind_cycles"),
    "harness.checkers.transactions.levels": _renamed(
        "BREAKS=WEAKEST_VIOLATED Judgement=LevelResults judge=check_levels"
    )
    | _now_in("harness._compat.retired", "ONLY_DIRTY breaks_read_uncommitted"),
    "harness.checkers.transactions.observed": {"Oddity": "Anomaly"},
    "harness.checkers.transactions.witness": _now_in("harness._compat.retired", "ROUNDS has_legal_order"),
    "harness.cli": {
        "EXIT_BROKE": "EXIT_HARNESS_ERROR",
        "EXIT_READER_GONE": "EXIT_OUTPUT_CLOSED",
        "REFUSALS": "USER_DISK_ERRORS",
        "ReaderGone": "OutputClosed",
    },
    "harness.clients.black_box": _renamed(
        "ForeignClients=BlackBoxClients LOOK_S=CHECK_S LOST_MAX=STUCK_MAX NOBODY=NOT_IN_LOAD plain=recordable "
        "told=describe_exception"
    ),
    "harness.clients.final_reads": _renamed("AGAIN_S=RETRY_S LastReads=FinalReads"),
    "harness.clients.processes": _renamed("ASK_S=POLL_S carry_load=run_load")
    | _now_in("harness._compat.retired", "opened"),
    "harness.commands.ascii_fallback": {
        "NAME": "HANDLER_NAME",
        "PLAIN": "REPLACEMENTS",
        "plain": "replace_with_ascii",
        "write_plain_signs": "install_ascii_fallback",
    },
    "harness.commands.gate": _now_in("harness.regression.gate", "BASELINE HERE PLANS"),
    "harness.commands.gate_output": _now_in("harness.commands.output", "MARKS"),
    "harness.commands.maelstrom": {"LIKE": "LIKE_MAELSTROM", "SAFE_SO_FAR": "CHECKABLE_EARLY"},
    "harness.commands.maelstrom_plan": {
        "ALONE": "LOCAL_WORKLOADS",
        "ALONE_S": "LOCAL_SETTLE_S",
        "NEARLY_NEVER": "SINGLE_REQUEST_RATE",
    },
    "harness.commands.make_summary": {"words": "summary_lines", "worse": "worst_exit_code"},
    "harness.commands.matrix": _now_in("harness.commands.matrix_output", "FEW PLAIN_EVERY_S SLIPS"),
    "harness.commands.matrix_output": {
        "FEW": "FEW_TRIALS",
        "SLIPS": "TYPO_ERRORS",
        "Watch": "ProgressPrinter",
        "fate": "outcome",
        "power_document": "harness.devtools.kill_matrix.power:document",
        "sentence_of": "headline",
        "short": "short_name",
        "slips_in": "suspected_typos",
        "verdict": "harness.commands.output:verdict_of",
    },
    "harness.commands.options": _now_in("harness._compat.retired", "deployment_for note_changes")
    | _now_in("harness.commands.output", "emit")
    | _now_in("harness.search.time_limit", "LOAD_S loading"),
    "harness.commands.probes": {"LEAST_PYTHON": "MIN_PYTHON"},
    "harness.commands.run": _now_in("harness.commands.progress", "PLAIN_EVERY_S")
    | _now_in("harness.paxos.planning", "LARGE_STATE_BYTES SEEDS_TRIED"),
    "harness.commands.simulate": _now_in("harness.api.running", "REPORTS_AT_MOST")
    | _now_in("harness.commands.campaign_output", "SITUATIONS_AT_MOST")
    | _now_in("harness.commands.progress", "PLAIN_EVERY_S"),
    "harness.devtools.calibration": {"Figured": "Slowdown", "SLOWER": "REAL_SLOWDOWNS"},
    "harness.devtools.compare": {"RUN_ENDS_S": "RUN_TIMEOUT_S", "VIRTUAL_ENDS_S": "VIRTUAL_TIMEOUT_S"},
    "harness.devtools.costs": {"ANSWER_S": "TIMEOUT_S", "PRICES": "COST_FIELDS"},
    "harness.devtools.documents.rules": {"judges": "checkers_with_rules"},
    "harness.devtools.documents.tables": {"markdown": "markdown_table"},
    "harness.devtools.kill_matrix.confirmation": {
        "FREE_DURATION_NS": "MIN_DURATION_NS",
        "FREE_TRIES": "REAL_TIME_TRIES",
        "not_free": "why_not_in_real_time",
        "plan_for_free": "plans_for_real_time",
    },
    "harness.devtools.kill_matrix.document": _now_in("harness.devtools.documents.planted_bugs", "origin"),
    "harness.devtools.kill_matrix.page": _now_in("harness._compat.retired", "write_kill_matrix_page"),
    "harness.devtools.known_bugs.matrix": {
        "GATE_TRIES": "harness.devtools.known_bugs.trial:REAL_TIME_RUNS",
        "told": "describe",
    },
    "harness.devtools.revisions": {"ANSWER_S": "PROBE_TIMEOUT_S"},
    "harness.histories.answers": _renamed(
        "loose=nil_reads_as_unknown other_steps=step_mismatch take_answer=apply_completion"
    ),
    "harness.histories.edn": {"events": "harness.histories.jepsen_edn:client_events"}
    | _now_in("harness._compat.retired", "MOST_SHAPES"),
    "harness.histories.etcd_report": {"tells": "matches"},
    "harness.histories.events": _renamed("MOST_NOTES=MAX_NOTES NO_CLIENTS=NEMESIS_NAMES")
    | {"of_one_client": "harness.histories.pairing:assign_processes"}
    | _now_in("harness.checkers.linearizability.registers", "READS STEPS is_transaction")
    | _now_in("harness._compat.retired", "checked_type")
    | _now_in("harness.histories.pairing", "collect"),
    "harness.histories.faults": {"told": "summarize"},
    "harness.histories.fields": _renamed("SPELLED=ROLE_BY_NAME plain=normalize_name told_fields=infer_fields"),
    "harness.histories.files": {
        "LOOK_AT": "harness.histories.keys:SAMPLE_EVENTS",
        "LOOK_INTO": "harness.histories.source:HEAD",
        "begin": "harness.histories.keys:first_events",
        "values_bear_keys": "harness.histories.keys:values_have_keys",
    }
    | _now_in("harness.histories.reader", "FORMATS read_history sniff")
    | _now_in("harness.histories.source", "GZIP"),
    "harness.histories.flatten": {"unfolded": "flatten_records"},
    "harness.histories.interpretation": _renamed(
        "loose_read=nil_read_as_unknown numbers_as_texts=unify_numbers_and_strings other_readings=legal_interpretations"
    )
    | {
        "COUNTS": "harness.checkers.linearizability.choice:COUNTER_FUNCTIONS",
        "strange_transaction": "harness.checkers.linearizability.choice:malformed_transaction",
    }
    | _now_in("harness.checkers.linearizability.choice", "ANY guess_model init_of make_model"),
    "harness.histories.jepsen_edn": _renamed("event_of=to_event of_file=read_blocks quick_vector=parse_vector"),
    "harness.histories.jepsen_log": {"tells": "matches"},
    "harness.histories.keys": _renamed("LOOK_AT=SAMPLE_EVENTS begin=first_events values_bear_keys=values_have_keys"),
    "harness.histories.long_registers": _renamed("Broken=IllegalKey judge_registers=check_registers"),
    "harness.histories.native": {"LOOK_AT": "SAMPLE_LINES"},
    "harness.histories.order": _renamed("Tally=OrderTracker settled=choose_order"),
    "harness.histories.pairing": {"of_one_client": "assign_processes"},
    "harness.histories.prefixed": {"tells": "matches"},
    "harness.histories.reader": _renamed(
        "Given=ReadOptions look=peek of_clients=drop_anonymous_events told_format=detect_format"
    ),
    "harness.histories.records": _renamed("LOOK_AT=SAMPLE_RECORDS fields_of=require_fields")
    | _now_in("harness.histories.outcomes", "MISSING NO NOTHING YES"),
    "harness.histories.source": _renamed("Stored=HistorySource chosen=choose_files told_encoding=detect_encoding"),
    "harness.histories.table": _renamed("LOOK_AT=MAX_HEADER_LINE tells=matches"),
    "harness.histories.task": {"Task": "ReadTask"},
    "harness.maelstrom.command_line": {"BYTE_ORDER_MARK": "BOM_UTF8"},
    "harness.maelstrom.messages": {"why_wrong": "explain_malformed"},
    "harness.maelstrom.setting": {"USUAL": "DEFAULTS"},
    "harness.paxos.backends.lockstep.messages": _renamed("Order=Request decode_order=decode_request"),
    "harness.paxos.backends.lockstep.simulation": _renamed("LockstepWorld=LockstepSimulation"),
    "harness.paxos.backends.real.backend": _renamed("RealWorld=ProcessesBackend")
    | {"WorldError": "harness.backends.contract:BackendError"},
    "harness.paxos.backends.real.messages": _renamed("Order=Request decode_order=decode_request")
    | _now_in("harness.backends.launcher", "MESSAGE_BYTES_MAX")
    | _now_in("harness.backends.link_proxy", "SWITCHBOARD_ADDRESS"),
    "harness.paxos.backends.real.power": _now_in(
        "harness.backends.boxes.disk.unsynced", "GARBAGE_BYTES_MAX SECTOR_BYTES"
    ),
    "harness.paxos.backends.real.switchboard": {"Line": "harness.backends.link_proxy:ProxyConnection"}
    | _now_in("harness.backends.link_proxy", "ANSWER_S"),
    "harness.paxos.backends.simulated.cluster": _now_in(
        "harness.paxos.backends.simulated.observer", "NETWORK Recording UNRECORDED"
    ),
    "harness.paxos.backends.simulated.faults": _now_in("harness._compat.simulator", "FaultyCluster")
    | _now_in("harness.paxos.backends.simulated.cluster", "RESTART_NS"),
    "harness.paxos.backends.simulated.seen_messages": _renamed(
        "Found=OnViolation Heard=OnReceive Hearsay=SeenMessages Said=OnSend"
    ),
    "harness.paxos.backends.simulated.simulation": _now_in("harness._compat.simulator", "SimulatedWorld"),
    "harness.paxos.backends.simulated.trial_restarts": _renamed("Rehearsals=TrialRestarts"),
    "harness.paxos.checkers.durability": _now_in("harness.paxos.checkers.positions", "position_after"),
    "harness.paxos.checkers.end_of_run": {"judge": "check_end_of_run"},
    "harness.paxos.checkers.memory_damage": {"CURED": "REPAIRS", "RottenTimes": "DamagePeriods"},
    "harness.paxos.hypothesis_machine": _renamed("SteppedWorld=SteppedSimulation"),
    "harness.paxos.mutation.matrix": {
        "DEEPER": "ROUND_FACTOR",
        "PORTFOLIO_BASES": "PORTFOLIO_TRIALS",
        "SINGLE_BASES": "OTHER_TRIALS",
    }
    | _now_in("harness.paxos.mutation.state", "bare read_trials")
    | _now_in("harness.paxos.mutation.summary", "MatrixRow versions")
    | _now_in(
        "harness.paxos.mutation.trial",
        "HANG_S SEEDS_APART client_view common_deployments first_violation joined plan_of short_code",
    ),
    "harness.paxos.oracles.acceptor_memory": {"NOTHING_TOLD": "NO_VOTES", "Told": "AcceptorMemory"},
    "harness.paxos.oracles.catch_ups": {"Question": "Request"},
    "harness.paxos.oracles.counted_promises": {"BEHIND_ALL": "END", "Heard": "CountedPromises"},
    "harness.paxos.oracles.counted_votes": {"Counted": "CountedVotes"},
    "harness.paxos.oracles.decisions": {"ROTTEN": "DAMAGED", "Standing": "Progress"},
    "harness.paxos.oracles.recall": {"HEARD": "RECOVERY_KINDS"},
    "harness.paxos.strategies.conflicting_values": {"story": "scenario"},
    "harness.paxos.strategies.critical_steps": {"rotten_disk": "corrupt_log"},
    "harness.paxos.strategies.damaged_disk": {"EXPOSED": "WOULD_FORGET"},
    "harness.paxos.strategies.portfolio": {"exposure": "cut_if_unsynced"},
    "harness.paxos.strategies.reads": {"way_drawn": "read_mode_of"},
    "harness.paxos.workload": _renamed("AT_ONCE=MULTI_KEY HOPES_FOR_NONE=EXPECTS_NONE_SHARE"),
    "harness.record.availability": {"WINDOWS_AT_MOST": "MAX_WINDOWS"},
    "harness.record.merged": {"Say": "Formatter"},
    "harness.record.own_commit": _renamed("ANSWER_S=GIT_TIMEOUT_S outside_hooks=git_environment"),
    "harness.record.rows": _now_in("nemesis.evidence", "NOT_LANDED landed=took_effect"),
    "harness.regression.decision": {"TO_SEE": "MUST_DETECT", "VirtualMetric": "Metric", "WallMetric": "Metric"},
    "harness.regression.gate": {
        "HERE": "FOLDER",
        "KEPT_AT_MOST": "MAX_KEPT_RUNS",
        "SALTS_APART": "SALT_SEED_STEP",
        "draw_plans": "generate_plans",
    },
    "harness.regression.plot": {"PAIRS_AT_MOST": "MAX_DOTS", "VERDICT_WORDS_OF_A_GATE": "HEADLINES"},
    "harness.regression.text": {"BROKEN_AT_MOST": "MAX_VIOLATIONS"},
    "harness.runs.black_box": _renamed("LOOK_AGAIN_NS=REREAD_PAUSE_NS") | _now_in("harness._compat.runs", "SystemRun"),
    "harness.runs.checking": _renamed("judge_run=check_run"),
    "harness.runs.maelstrom": _renamed("MOST_TOLD=MISTAKES_SHOWN"),
    "harness.runs.run": _now_in("harness._compat.runs", "run_real")
    | _now_in("harness.backends.real_time", "STEP_S STOPPED_NS")
    | _now_in("harness.backends.registry", "BOXED")
    | _now_in("harness.paxos.backends.real.backend", "CLIENTS_PER_PROCESS CLIENT_PROCESSES_MAX client_processes")
    | _now_in("harness.runs.progress", "REPORTED_NS"),
    "harness.runs.system_plan": _renamed("Asked=PlanOptions"),
    "harness.search.campaign": _now_in("harness.paxos.runners", "first_difference")
    | {
        "must_be_steady": "harness.paxos.runners:must_be_deterministic",
        "notes_of": "harness.paxos.runners:digest_entries",
    }
    | _now_in("harness.search.pool", "LocalExecutor")
    | _now_in("harness.search.tally", "DIGEST_BYTES")
    | _now_in("harness.search.tasks", "LITTLE_MEMORY run_task seeds"),
    "harness.search.dask_cluster": _renamed("GONE_S=NO_WORKERS_S LOOK_S=POLL_S"),
    "harness.search.interrupt": _renamed(
        "held_back=deferred_interrupts let_through=unblock_interrupts ENDING=INTERRUPTS"
    ),
    "harness.search.pool": _renamed("PARENT_S=PARENT_POLL_S call_apart=call_in_new_worker"),
    "harness.search.replay": _now_in(
        "harness.paxos.runners", "REAL_ELECTION_NS free in_real_time in_worker lockstep simulated"
    ),
    "harness.search.shrink": _now_in(
        "harness.paxos.shrinking",
        "CANDIDATE_S CANDIDATE_TIMES LEAVE_OUT_REPLAYS MANY_FAULTS PATIENT_REPLAYS SEARCHED_FAULTS SEARCH_REPLAYS "
        "SEEDS TRIGGER_COUNT_MAX TRIGGER_KINDS",
    )
    | _now_in("harness.search.runner", "Begun HANG_S Move")
    | _now_in("harness.search.tactics", "SHORT_NS"),
    "harness.systems.find": _renamed("NEARLY=SIMILARITY OURS=DEFAULT_SYSTEM"),
    "harness.systems.postgresql": _now_in("harness._compat.retired", "NOT_ROOT"),
    "harness.systems.redis": _renamed("Line=Connection"),
    "harness.systems.system": _renamed("MAY_SAY=OPTIONAL_MEMBERS MUST_SAY=REQUIRED_MEMBERS"),
    "harness.workloads.bank": {"MOST": "MAX_AMOUNT"},
    "harness.workloads.counter": {"DownAndUp": "SignedCounting"},
    "harness.workloads.decisions": _renamed("ASKED_AGAIN=FINAL_INSTANCES OPEN=OPEN_INSTANCES"),
    "harness.workloads.guarded": {"COMMANDS_A_GROUP": "COMMANDS_PER_GROUP"},
    "harness.workloads.multi_op": {"MAY_OWE": "OVERDRAFT_LIMIT"},
    "harness.workloads.queue": {"TIDE": "PHASE_REQUESTS"},
    "harness.workloads.workload": {"offers": "missing_methods"},
    "nemesis.adaptive_scheduler": _now_in("harness._compat.conductors", "PatientConductor")
    | _renamed("APART_NS=SPACING_NS LONGER=EXTENSION_FACTOR LOOK_AGAIN_NS=RECHECK_NS STAND_INS=FALLBACK_KINDS")
    | _renamed("surer=more_effective"),
    "nemesis.port": _renamed("World=FaultHost"),
    "nemesis.triggers": _renamed("FORESEEN=SIMULATOR_ONLY SEEN_FROM_OUTSIDE=BLACK_BOX_EVENTS"),
    "nemesis.evidence": _now_in("nemesis.faults.messages", "NOBODY_TALKS") | _renamed("landed=took_effect"),
    "nemesis.faults.disks": {"MET": "AFFECTED_CALLS"},
    "nemesis.faults.fault": _now_in("nemesis.faults.kind", "Kind"),
    "nemesis.links": _now_in("harness._compat.retired", "STAGES")
    | _now_in("nemesis.faults.messages", "CLIENTS touched")
    | _now_in("nemesis.faults.partition", "holes partition")
    | _now_in("nemesis.faults.throttle", "fewer_than_heartbeats"),
    "nemesis.scheduler": _now_in("harness._compat.conductors", "Conductor")
    | _now_in("harness._compat.retired", "STAYS_BROKEN"),
    "nemesis.strategies.crash_at_each_write": {"TWO_LIVES_NS": "PAIR_NS"},
    "nemesis.strategies.fixed_scenarios": {
        "BLOWS": "SCENARIOS",
        "BLOWS_WITHOUT_LINKS": "SCENARIOS_WITHOUT_LINKS",
        "Blow": "Scenario",
        "LAGGARDS": "LAGGING_NODES",
        "blackout": "power_off_all",
        "islands": "partition_with_crash",
        "laggards": "lagging_nodes",
        "massacre": "kill_all",
        "outcast": "isolate_and_kill_leader",
        "poor": "kill_on_bad_links",
        "torn": "power_off_at_write",
        "usurper": "pause_leader",
    },
    "nemesis.strategies.frame": {
        "VALUES_A_PAGE": "VALUES_PER_PAGE",
        "as_can_be_served": "servable_load",
        "noise": "network_noise",
        "room_for": "sufficient_limits",
    },
    "nemesis.strategies.moves": {
        "ahead": "harness.paxos.strategies.elections:jump_past_timeout",
        "encore": "harness.paxos.strategies.elections:reelect_leader",
        "in_flight": "with_contended_slots",
        "patient": "client_timing",
        "some_in_flight": "with_few_open_slots",
        "stands_first": "harness.paxos.strategies.elections:campaign_first",
        "unit": "timeout_ns",
    }
    | _now_in("harness._compat.retired", "just_enough stand_up"),
    "nemesis.strategies.permanent_faults": {"last_blow": "permanent_fault"},
    "paxos_impl.agent": {"Household": "LocalRoles"},
    "paxos_impl.learner": _now_in(_ROLES, "FETCH_TRIES PAGES_ON_THE_WAY"),
    "paxos_impl.epochs": _renamed("ASKS_EPOCH=EPOCH_QUERY_SEQ is_open=needs_epoch"),
    "paxos_impl.image": _renamed("MOST_KEYS=MAX_KEYS"),
    "paxos_impl.marker": _renamed("MOST_LINES=MAX_LINES"),
    "paxos_impl.multi_op": _renamed("MOST_PARTS=MAX_PARTS MOST_READ=MAX_READ_CHARACTERS"),
    "paxos_impl.operator": _renamed("Wish=ChangeRequest"),
    "paxos_impl.sessions": _renamed("KEPT_BYTES_A_SESSION=KEPT_BYTES_PER_SESSION"),
    "paxos_impl.leases": _now_in(_ROLES, "Leases"),
    "paxos_impl.promises": _renamed(
        "Answers=ReceivedPages BEHIND_ALL=AFTER_ALL_SLOTS ToldBefore=EarlierPages told_up_to=first_unreported"
    ),
    "paxos_impl.proposer": _now_in(
        "paxos_impl.proposing.phases", "FLIGHT_BYTES Proposal RECOVERY_WINDOW REPEATED_BYTES"
    )
    | _now_in("paxos_impl.promises", "BEHIND_ALL")
    | _now_in("paxos_impl.proposing.collector", "SAME_QUESTIONS=MAX_SAME_REQUESTS"),
    "paxos_impl.mutants.checksums": _bugs(
        "AsksOnce=K10 DamagedButLeads=K07 DamagedButServes=K06 MajorityOfTheHeard=K11 OneVoiceIsEnough=K05 "
        "SnapshotCountsAtOnce=K08 SumOfALaterSlot=K03 SumOfAnotherSlot=K04"
    ),
    "paxos_impl.mutants.election": _renamed("TakesForeignBallot=AdoptsBallotFromNack")
    | _bugs(
        "BackoffWithoutBound=E25 BallotWithoutOwner=P04 EqualTimeouts=E15 IgnoresNacks=EQ1 IgnoresRoundsSeen=E22 "
        "KeepsPreparing=EQ4 LogsTheRoundBefore=E27 NoBackoff=EQ2 NoCheckQuorum=E20 NoPreVote=E14 PollsOnce=E28 "
        "RaisesBallotInPlace=E24 RepeatsTheBallot=E26 RoundNotLogged=P03 RoundNotRecovered=E23 SkipsRounds=EQ3 "
        "StandsOnlyOnce=E21 TriesAgainAtOnce=P24"
    ),
    "paxos_impl.mutants.epochs": _renamed("RetryIsBoundAnew=RetryChangesEpoch") | _bugs("NoNewEpoch=B01"),
    "paxos_impl.mutants.large": _bugs(
        "AnyLength=D09 LeavesOutOneMore=D06 NeverGoesBack=D07 ThawsUnderTheChecksum=D04 WaitingValuesTakeRoom=D05"
    ),
    "paxos_impl.mutants.learner": _bugs(
        "AsksItself=L30 AsksOnce=L24 AsksOnePeer=L25 ChosenNotLogged=L20 ConfirmsAnyBallot=L01 ConfirmsOlderVotes=L05 "
        "RecoversEveryVote=L22 RecoversVotesFirst=L21 SecondValueReplaces=LQ1 ServesOneSlotOff=L29 ServesUpToANoOp=L35 "
        "ServesVotes=L07 VouchesForSnapshot=L23"
    ),
    "paxos_impl.mutants.member_changes": _renamed(
        "ChangesWhoeverIsThere=AppliesStaleChange GrantsTheRemoved=GrantsPreVoteToRemovedNode"
    )
    | _bugs(
        "AddedTooEarly=M33 AnybodyCounts=M41 AsksOnlyTheLatestMembers=M35 CountsByTheLatestMembers=M42 HearsAnybody=M46 "
        "KnowsNoOtherChange=M38 NeedsNoNewPromises=M36 PreVotesOfTheFounders=M45 ProposesAfterItsRemoval=M31 "
        "QuorumOfTheFounders=M30 RemovesWhoIsNeeded=M34 TellsOperatorsEarly=M50 TellsOperatorsUnconfirmed=M49 "
        "TriesAfterItsRemoval=M43"
    ),
    "paxos_impl.mutants.members": _renamed(
        "TakesPartTooEarly=RejoinsTooEarly VotesForItsOldSelf=VotesBeforeReadmission AnyDecreeWillDo=ReusesOldReadmission "
        "TakesPartBeforeTheSync=RejoinsBeforeSync FloorOfTheLearned=ReportsLearnedAsCompacted"
    )
    | _bugs("OldSelfCounts=M04"),
    "paxos_impl.mutants.memory": _renamed(
        "MarkerStandsStill=MarkerNeverUpdated WholeLogLacksSomething=CompleteLogSeemsTruncated "
        "ForgetsThatItForgot=DataLossNotRecorded"
    )
    | _bugs("StandsWithoutMemory=M17"),
    "paxos_impl.mutants.proposer": _renamed(
        "WaitsForWhatIsGone=WaitsForCompactedValues GivesUpForWhatLearnersKnow=StepsDownBehindLearners"
    )
    | _bugs(
        "AcceptedUpTo=P22 AdoptsFirst=P11 AdoptsLastOfEqual=PQ2 AdoptsLowest=P10 AdoptsMostFrequent=P12 ChosenByOneVote=P28 "
        "CommitsOverGaps=P31 ComparesVotesByRound=P54 CountsItself=P47 CountsItselfTwice=P38 CountsOldAccepted=P30 "
        "CountsOldPromises=P08 CutsAfterOneLearner=P61 GoesOnBehindItsOwnSlots=P56 HalfIsEnough=P01 "
        "LeadsAnewWithEachPromise=P40 LeavesASlot=PQ3 LeavesGaps=P17 LosesWhatDoesNotFit=P43 NeverRetransmits=P25 "
        "NextSlotFromOwnLog=P16 NoOpAtTheTopIsNothing=P48 PreparesAboveGaps=P15 PreparesAboveOwnCommit=P34 "
        "ProposesOwnValue=P14 ProposesRetriesAgain=P46 RetransmitsAnotherCommand=P18 RetransmitsMore=P42 "
        "RetransmitsNothing=P27 ShiftsInherited=P37 StableAtOneLearner=P33 TakesOverWithoutWord=P62 WindowCountsSlots=P60"
    ),
    "paxos_impl.mutants.reads": _bugs(
        "AnyAnswerWillDo=R10 AsksNobody=R01 ClocksAreEqual=R13 CountsTwice=R05 FollowerAnswers=R09 FromTheAnswer=R11 "
        "FromTheLatestBeat=R12 HeardLately=R08 KeepsItsLeases=R18 LeadsSoHasLease=R14 NotYetApplied=R04 OldAnswerCounts=R02 "
        "OldVotesCount=R06 OneLeaseIsEnough=R17 OwnCommitIndex=R03"
    )
    | _renamed("LastAnswers=AnswersReadsOnStepDown"),
    "paxos_impl.mutants.snapshot": _renamed("SkipsBehindSnapshot=SkipsSlotsAfterSnapshot")
    | _bugs(
        "CutsWhenTaken=N09 FetchesAllPages=NQ3 InstallsOlder=N03 LabelTooHigh=N02 LabelTooLow=N01 MixesPages=N08 "
        "PagesAsTheyCame=N16 SendsNoSnapshot=N10"
    ),
    "paxos_impl.mutants.acceptor": _renamed(
        "VoteToldAtPromise=ReportsPromiseAsVoteBallot PromiseTellsTheLastEight=ReportsLastEightVotes "
        "VouchesForOneMore=LogsCommitTooHigh"
    ),
    "paxos_impl.mutants.multi_op": _renamed("JustEnoughIsTooLittle=AtLeastIsStrict NoDebts=ClampsSumAtZero"),
    "paxos_impl.mutants.storage": _renamed(
        "WritesOverACut=OverwritesUnsyncedTruncation BegunIsDone=StartedSyncCountsAsDone"
    ),
    "paxos_impl.mutants.transport": _bugs("SharesTheBatch=T03"),
    "paxos_impl.mutants.pairs": _now_in("harness._compat.retired", "AT_ONCE LEASES MEMBERS READ_INDEX WAITING Waiting"),
    "paxos_impl.node": _now_in("harness._compat.retired", "T"),
    "paxos_impl.process.host": _now_in("harness.ipc.children", "die_with_parent") | _renamed("say=print_to_log"),
    "paxos_impl.process.mailbox": _renamed("is_order=is_control")
    | _now_in("harness.ipc.frames", "HEAD decode_control targets_of")
    | _now_in("harness.ipc.seq_queue", "KERNEL_BYTES MAX_FRAME_BYTES MAX_PACKET_BYTES PIECE SOCKET_BUFFER_BYTES"),
    "reports.model": {"READABLE": "READ_ERRORS"},
    "reports.nodes": _now_in("harness._compat.retired", "LONGEST_LOG"),
}
"""Current module -> old name -> ``module:name``, just ``name`` if it is in the same module, or
``module:function(text)`` if it must be made."""

MEMBERS = {
    "harness.backends.boxes.disk.control": _renamed("DiskControl.let_go=release_all"),
    "harness.backends.boxes.disk.requests": _renamed("Requests.tell_room=report_space"),
    "harness.backends.boxes.disk.server": _renamed(
        "Server.let_go=release_all Server.obey=handle_command Server.tell=send Server.tell_closed=confirm_closed"
    ),
    "harness.backends.maelstrom.host": _renamed("Host.look_after=watch_load HostDelay.told=quantiles"),
    "harness.backends.maelstrom.program": _renamed("Program.give=send Program.give_more=send_backlog"),
    "harness.backends.maelstrom.silence": _renamed("IdleDetector.look=poll"),
    "harness.backends.startup": _renamed("SetUp.hear=record_exit"),
    "harness.checkers.case": _renamed(
        "Case.floors_before_cut=compacted_before_cut Case.misled=excused Case.places=clients"
    ),
    "harness.checkers.linearizability.backtracking": _renamed(
        "Alternatives.come_back=backtrack Alternatives.wait=postpone"
    ),
    "harness.checkers.linearizability.frontier": _renamed(
        "Frontier.alone=apply_isolated Frontier.is_quiet=is_idle Frontier.structure=snapshot"
    ),
    "harness.checkers.linearizability.models.bank": {"Bank.may_owe": "allows_negative"},
    "harness.checkers.linearizability.sequential": _renamed(
        "Model.asks_who=uses_process Model.judge=check_history Model.takes_any_first=allows_unknown_init"
    ),
    "harness.checkers.linearizability.transitions": {"Transitions.no_hope": "is_hopeless"},
    "harness.backends.boxes.backend": _client_members("BoxesBackend"),
    "harness.backends.maelstrom.backend": _client_members("MaelstromBackend"),
    "harness.checkers.roster": {"Roster.learner_majority": "harness._compat.retired:learner_majority"},
    "harness.clients.black_box": _renamed("BlackBoxClients.look=poll BlackBoxClients.visitor=extra_client"),
    "harness.histories.order": _renamed(
        "OrderTracker.lines_hold=line_order_wins OrderTracker.told_for_lines=line_order_note"
    ),
    "harness.histories.pairing": {"Block.lined": "numbered_events"},
    "harness.paxos.backends.lockstep.simulation": _renamed("RemoteNode.live_through=apply_effects")
    | {"LockstepSimulation.__getattr__": "harness._compat.simulator:in_parts"},
    "harness.paxos.backends.simulated.simulation": {"Simulation.__getattr__": "harness._compat.simulator:in_parts"},
    "harness.paxos.hypothesis_machine": _renamed("ClusterMachine.world=simulation"),
    "harness.paxos.oracles.ballots": {"Ballots.show": "mark_seen"},
    "harness.paxos.oracles.catch_ups": {"CatchUps.on_turns": "on_new_role"},
    "harness.paxos.oracles.decisions": {"Decisions.standing": "progress"},
    "harness.paxos.oracles.electorate": {"Electorate.obey": "apply_decree"},
    "harness.paxos.oracles.leaderships": {"Snapshots.heard": "are_reported"},
    "harness.runs.progress": _renamed("ServedDuringFaults.look=update"),
    "harness.workloads.workload": {"Workload.whole": "is_complete"},
    "harness.search.pool": _renamed("Pool.give=submit Pool.take=collect"),
    "nemesis.scheduler": _renamed("Scheduler.owes=needs_more_time Scheduler.world=backend"),
    "nemesis.triggers": _renamed("Triggers.begin_life=on_restart"),
    "nemesis.faults.messages": {"Tally.evidence": "harness._compat.retired:evidence"},
    "paxos_impl.agent": _members("LocalRoles", self=_NEWS)
    | {
        "Agent.household": "context.local",
        "Context.next_deadline_ns": "harness._compat.retired:next_deadline_ns",
    },
    "paxos_impl.promises": _members("PromiseBook", self="told=first_uncovered whole=completed")
    | _members("ReceivedPages", self="came=count came_ns=last_ns"),
    "paxos_impl.proposer": {"Proposer.is_quorum": f"{_ROLES}:is_quorum"}
    | _members(
        "Proposer",
        self="count_without_the_gone=count_stable_of_reachable fill_up=fill_to_new_members heed_floors=skip_compacted "
        "heed_members=check_next_members pass_over=leave_to_learners waits_in_vain=is_catch_up_stalled",
        leadership="ballot begin_as_new_member is_log_long leader leader_ballot log_round may_lead next_ballot note_round "
        "recover_round round rounds_logged state",
        slots="advance_commit chosen_above commit commit_index first_slot inherited last_open next_slot proposals",
        collector="answers=received ask_for_more go_on_from=add_promise_page is_silent make_book note_incarnation "
        "prepare_for promise_quorum=promised promised_in promises=book send_prepare still_holds told_before=earlier_pages",
        quorums="counts_vote electors has_promises is_chosen is_member is_quorum_among knows_members_of=is_ready_for "
        "leads_among majority_of may_try=may_campaign memberships_from promised_by voters votes_in",
        election="ask_for_pre_votes await_leader backoff_factor counts_pre_vote election_wait_ns failures follow "
        "has_pre_votes heed_state=step_down_if_unsound is_refused may_stand=may_campaign_after_data_loss must_yield "
        "on_election_timeout on_phase_1_timeout on_pre_vote_reply polled position pre_votes step_down wait_ns",
        followers="beat beat_answered hear heard_ns hears_quorum is_quorum_of is_sign_of_life note_vote "
        "said_in=answered_in slot_voted",
        learners="applied_by_a_learner decided known_prefix learner_applied=applied learner_durable=durable "
        "learner_heard_ns=heard_ns left_out_too_much=needs_skipped_slot missed note_stable on_applied on_floor stable "
        "stable_slot stable_without_the_gone=stable_slot_of_reachable summing",
        requests="in_progress is_in_progress problem_with queue refuse release=finish",
        decrees="ask_for_checksum begin_epoch checksum_asked epoch epoch_has_begun is_checksum_due next_batch "
        "read_in=read_intervals",
        phases="counts_accepted counts_promise first_slot_to_prepare has_room inherit learn_chosen may_begin on_chosen "
        "propose retransmit slots_acknowledged slots_to_close top_slot value_to_propose "
        "value_to_retransmit",
        leases="beat_sent_ns give_up_leases holds_lease lease_ns leased_from_ns note_lease",
        read_only="answer_read answer_reads has_led_since is_applied note_beat proof_for read_index reads=waiting skips_log",
        changes="applied_by asked_after beat_before beat_of can_do_without_the_old=new_members_know_change can_vote "
        "change_members commits has_caught_up has_led_since_asked is_done is_under_way knows_latest_members newcomers "
        "note_position on_change_members on_join problem_with_change proposed unanswered why_not=reason_to_wait "
        "would_serve=has_live_quorum would_undo",
    ),
    "paxos_impl.learner": _members(
        "Learner",
        self="tell_position=report_position",
        chosen="cut decided floor is_chosen_vote learned log_chosen on_second_value recover_chosen recovering tally votes",
        applier="answer applied outcomes snapshot_content",
        scans="image reads_frozen_entries summing",
        checksums="agreed_by_majority awaits_checksums begin_checksum compare confirmed damaged decree_slot doubted "
        "is_needed_for is_sound judges=checksum_voters last_checksum make_up_for=compute_skipped_checksum "
        "may_be_confirmed note_checksum note_repair on_comparison_due on_confirmed on_damaged on_piece_of_sum_due "
        "stood_at=applied_when_asked sum_began_ns summed_at told=reported undecided",
        snapshots="applied_bytes checkpoint_wanted chosen_in_log counts_at_once=is_usable digest_of_small=digest_if_small "
        "durable_slot extra_slot grown_bytes installed_over installed_slot is_large logged_before logged_bytes "
        "most_state_bytes=max_state_bytes on_piece_due on_snapshot_taken snapshot_data=data snapshot_slot=slot "
        "take_snapshot taken_bytes unconfirmed write_checkpoint",
        schedule="is_log_too_long is_snapshot_slot is_worth_it=is_large_snapshot_due slots_apart take_extra_snapshot "
        "take_snapshot_if_due turns_waited wants_snapshot",
        server="begin_transfer catching_up cut_slot is_cut keep_for kept_above may_send_snapshots on_catch_up "
        "on_fetch_page send_page served values_to_serve",
        fetcher="assemble fetch_pages fetch_tries is_fetching may_install page_came_ns=last_page_ns page_count "
        "page_wait_ns pages pages_asked pages_of pages_to_fetch same_snapshot whole_up_to",
        catch_up="ask_for_values ask_next_peer asked catch_up_peer commit_source go_on_asking=request_more_values "
        "hear_commit=ask_first known_commit learned_when_asked news_ns=progress_ns on_catch_up_due "
        "pages_came=pages_received",
    ),
    "paxos_impl.replica": _members("Replica", self="noted=pending_commits told_members=traced_members"),
    "paxos_impl.client": _members(
        "ClientSession", self="must_turn_away=must_try_next_server _is_open=_needs_epoch _pointed=_redirected"
    ),
    "paxos_impl.image": {"ImageInPieces.go_on": "step"},
    "paxos_impl.marker": {"Marker.begin_anew": "record_data_loss"},
    "paxos_impl.operator": {"Operator.want": "harness._compat.retired:want", "Operator.wishes": "pending"},
    "paxos_impl.state_sum": {"StateSum.go_on": "step"},
    "paxos_impl.acceptor": {"Acceptor.tell_recovered": "trace_recovered"},
}
"""Current module -> ``Class.old_member`` -> the new member, ``field.member`` if it has moved into a part, or
``module:function`` for a method that only old callers use."""

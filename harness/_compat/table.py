"""Every released module, name and class member that has since moved or been renamed.

A row is a heading, a colon and words. The word ``old=new`` is a rename, and any other word keeps its name. An indented
line continues the row above it or, if it has a heading, is another row for the same owner. The headings are::

    OLD -> NEW             modules that moved from package OLD to NEW; a package takes its modules along
    OWNER                  names in a module or members of a class, under the owner's current path
    OWNER from MODULE      they are now in MODULE, where a method is a function that only old callers use
    OWNER in FIELD         members that are now in the object which FIELD holds
    OWNER planted bugs     bundled planted bugs that were subclasses of a role, as ``Class=ID``
"""

_MODULES = """
harness -> harness: worlds=backends
harness -> harness._compat: moved pytest_plugin
harness -> harness.backends: memory
harness -> harness.checkers: verdict
harness -> harness.commands: doctor=probes
harness -> harness.devtools: calibrate=calibration compare documents known_bugs revisions
harness -> harness.devtools.documents: cli_reference=commands mutants_document=planted_bugs rules_document=rules
    sample_report
harness -> harness.devtools.kill_matrix: kill_matrix_page=page matrix_confirmation=confirmation matrix_document=document
    matrix_gate=gate matrix_record=record power
harness -> harness.paxos: cluster_setup=system confirm hypothesis_machine mutation simulated_run
harness -> harness.paxos.mutation: matrix override_calls pure_rules
harness -> harness.record: availability figures results state_file store
harness -> harness.regression: gate measure
harness -> harness.runs: judgement=checking run
harness -> harness.search: campaign dask_cluster interrupt replay shrink shrunk time_limit
harness.checkers -> harness: formats=histories
harness.checkers -> harness.checkers: outside=blackbox
harness.checkers -> harness.checkers.recorded: availability evidence linearizable
harness.checkers -> harness.paxos: online=oracles
harness.checkers -> harness.paxos.checkers: agreement applied_order completeness crashes durability endgame=end_of_run
    exactly_once invariants last_members liveness local_reads misled=memory_damage positions sessions validity witness
harness.checkers -> harness.paxos.oracles: answers ballots catch_ups counted=counted_votes decisions durable_promises
    durable_votes elections heard=counted_promises heartbeats leaderships open_slots oracle promises recall
    retransmissions returned_votes situations told=acceptor_memory votes
harness.checkers.blackbox -> harness.checkers.blackbox: whole=complete_record
harness.checkers.linearizability.models -> harness.checkers.linearizability.models: fenced_lock=locks
    own_check=invariant owned_lock=locks reentrant_lock=locks
harness.checkers.online -> harness.paxos.oracles: comparisons=checksum_quorums confirmed_snapshots=checksum_quorums
    floors=compaction gone_learners=compaction
harness.checkers.recorded -> harness.paxos.checkers: agreement applied_order completeness crashes durability
    exactly_once invariants liveness local_reads sessions validity witness
harness.clients -> harness.clients: foreign=black_box foreign_process=processes last_reads=final_reads
harness.clients -> harness.paxos.clients: malformed open_loop operator process
harness.commands -> harness._compat: system_plan
harness.commands -> harness.commands: closing_words=make_summary machine=probes plain_signs=ascii_fallback watch=output
harness.histories -> harness.histories: meaning=interpretation unfolded=flatten
harness.maelstrom -> harness.maelstrom: beginners=command_line
harness.mutation -> harness.devtools: real_bugs=known_bugs
harness.mutation -> harness.devtools.kill_matrix: confirmation document gate page power record
harness.paxos -> harness.devtools: costs
harness.paxos.mutation -> harness.devtools.kill_matrix: confirmation document gate page power record
harness.regression -> harness.devtools: calibrate=calibration compare costs revisions
harness.runs -> harness.paxos: simulated_run
harness.runs -> harness.runs: judgement=checking system_run=black_box
harness.search -> harness._compat: shrink_by_trying
harness.search -> harness.paxos: confirm hypothesis_machine
harness.systems -> harness.paxos: multi_paxos=system
harness.workloads -> harness.paxos: mixed=workload
harness.worlds -> harness.backends: boxed=boxes process_world=real_time same_code=python_command set_up=startup
    with_load=client_processes
harness.worlds -> harness.backends.boxes: served=backend
harness.worlds -> harness.paxos.backends: lockstep newest_record real rot simulated
harness.worlds.boxed -> harness.backends.boxes: orders=messages world=backend
harness.worlds.lockstep -> harness.paxos.backends.lockstep: talk=messages world=simulation
harness.worlds.maelstrom -> harness.backends.maelstrom: world=backend
harness.worlds.real -> harness.paxos.backends.real: cluster=backend orders=messages
harness.worlds.simulated -> harness._compat: operator=simulator
harness.worlds.simulated -> harness.paxos.backends.simulated: hearsay=seen_messages rehearsal=trial_restarts
    world=simulation
nemesis -> nemesis: checks=validation conductor=scheduler patient_conductor=adaptive_scheduler
nemesis.strategies -> harness.paxos.strategies: aimed=critical_steps brink=crash_in_recovery castaway=isolated_leader
    checksums coup=random_quorums doubt=lost_replies echo=repeated_catch_up epochs forgetful=damaged_disk gaps=log_gaps
    hangover=bad_clocks heavy=large_values heir=leader_behind_compaction laggard=snapshot_catch_up
    legacy=only_witness_lost long_promise malformed margins=extreme_sizes members molasses=slow_everything multi_ops
    palimpsest=crash_before_first_sync portfolio power_sweep reads relapse=repeated_crash relay=rolling_outage
    scatter=lossy_leaders schism=conflicting_values second_try=resumed_election sizes succession=short_lived_leaders
    together=combined_features twins=same_round_leaders untimely=late_messages usurp=replace_live_leader
nemesis.strategies -> nemesis.strategies: boundaries=crash_at_each_write calm=no_faults endings=permanent_faults
    islands=random_link_cuts outside=fixed_scenarios takeover=leader_failover ways_of_reads=read_modes
paxos_impl -> harness._compat: applier=paxos_roles changes=paxos_roles checksums=paxos_roles election=paxos_roles
    learner_watch=paxos_roles own_decrees=paxos_roles quorums=paxos_roles reads=paxos_roles requests=paxos_roles
    snapshot_transfer=paxos_roles snapshots=paxos_roles
paxos_impl -> harness.devtools.documents: rules=protocol
paxos_impl.mutants -> harness._compat: rules=paxos_roles
paxos_impl.mutants -> paxos_impl.mutants: waiting=pairs
reports -> harness._compat: whole_files=retired
reports -> harness.devtools.kill_matrix: kill_matrix=page
reports -> harness.regression: compare_plot=plot gate=decision gate_text=text
reports -> reports: pictures=render
"""

_NAMES = """
harness._compat.paxos_roles:
    from harness._compat.retired: RULE_METHODS
    from paxos_impl.proposing.leadership: FOLLOWING LEADING POLLING PREPARING ROUNDS_APART
    from paxos_impl.proposing.election: MAX_BACKOFF
    from paxos_impl.proposing.changes: ANSWER_TIMEOUTS WISHES_KEPT=REQUESTS_KEPT
    from paxos_impl.proposing.learner_watch: GONE_TIMEOUTS
    from paxos_impl.proposing.reads: BY_INDEX IN_LOG WaitingRead
    from paxos_impl.learning.applier: FORGET_EVERY
    from paxos_impl.learning.checksums: SLOTS_KEPT TIMES_SLOWER
    from paxos_impl.learning.fetcher: FETCH_TRIES PAGES_ON_THE_WAY=PAGES_IN_FLIGHT
    from paxos_impl.learning.schedule: LONGEST_LOG_BYTES
    from paxos_impl.learning.server: READING_NS_PER_BYTE SILENT_TIMEOUTS
    from paxos_impl.learning.snapshots: LARGE_BYTES PIECES_PAUSE_NS
harness._compat.pytest_plugin from harness.pytest_fixture: QUIET=PASSES_TO_FORGET SENTENCES=VERDICT_PREFIXES
    FAULTS_SHOWN Torture failure
harness._compat.shrink_by_trying:
    from harness.search.tactics: FEW=FEW_FAULTS
    from harness.search.blackbox_tactics: AFTERWARDS_NS=COOL_DOWN_NS GAP_NS WARM_UP_NS earlier
    from harness.search.recorded_runner: DATA KINDS NO_DATA=UNUSABLE_DISK_RULES NO_RECOVERY
    from msgspec.structs: replace
harness.backends.boxes.backend: BoxedWorld=BoxesBackend ServedWorld=BoxesBackend SAID_LINES=EXIT_OUTPUT_LINES
    from harness._compat.backends: GONE_S
    from harness.backends.exits: BUG_LINES
harness.backends.boxes.disk.control: Order=Command decode_order=decode_command
harness.backends.boxes.disk.plain_folder: give_back=export_folder take_in=import_folder
harness.backends.boxes.machine: MOST_USERS=MAX_USER_NAMESPACES
harness.backends.boxes.messages: Began=ClockStarted Help=StartHelper Order=Request Place=NodeSetup Renew=ResetNetwork
    Said=LogEvent decode_order=decode_request
    from harness.backends.launcher: LONG MESSAGE_BYTES_MAX
harness.backends.boxes.namespaces: become_root_of_new_users=enter_user_namespace leave_the_machine=unshare_all
    name_this_process=set_process_name
harness.backends.boxes.netlink: lengthen_queue=set_queue_length make_cable=make_veth_pair
harness.backends.boxes.node:
    from harness.backends.boxes.private_files: SCRATCH_PLACES=PRIVATE
    from harness._compat.retired: have_own_scratch
    from harness.systems.incarnation: PROXIES
harness.backends.boxes.supervisor:
    from harness.backends.boxes.private_files: SCRATCH=SCRATCH_OPTIONS
    from harness.backends.launcher: FDS_MAX
    from harness.ipc.children: EXIT_CRASHED
harness.backends.client_processes: reports_of=pending_reports
    from harness._compat.backends: WithLoad
harness.backends.maelstrom.backend: Family=ProcessGroup LOOK_S=POLL_S MaelstromWorld=MaelstromBackend
    NOT_HERE=NO_DEVICE_FAULTS
harness.backends.maelstrom.host: OwnDelay=HostDelay PREFERRED=NICE_BOOST READS_NS=READ_POLL_NS SPEAKS_NS=FIRST_OUTPUT_NS
    be_served_first=raise_priority
harness.backends.maelstrom.program: FIRST_LOOK_NS=FIRST_POLL_NS LAST_LOOK_NS=LONGEST_POLL_NS LAST_WORDS=FINAL_READS
    LOOKED_AT=SEARCHED_LINES said_last=last_output MOST_WAITING=MAX_BACKLOG SAID_LINES=EXIT_OUTPUT_LINES
harness.backends.maelstrom.silence: Stillness=IdleDetector is_at_work=is_busy
harness.backends.real_time: ProcessWorld=RealTimeBackend
    from harness.backends.contract: WorldError=BackendError
harness.backends.startup: LISTENS=TCP_LISTEN NOT_THERE=NOT_FOUND
harness.checkers.blackbox.consistency from harness._compat.retired: LATE_COUNTER
harness.checkers.blackbox.facts: LAST_BLOWS=FINAL_FAULTS last_blow=final_fault
harness.checkers.blackbox.lost_writes: SHOWN=MAX_VALUES_SHOWN FROM_THE_BEGINNING=FIRST_OFFSET changed_to=written_value
    missing=missing_writes GROWS=APPENDING_FUNCTIONS
harness.checkers.blackbox.protocol: COMPLAINS=ERROR_LINE LOOKED_AT=LOG_LINES_SEARCHED TRIES=MIN_ATTEMPTS
    WRONG=BAD_ANSWER
harness.checkers.blackbox.recovery: LOSES_ITS_DISK=LOSES_DATA
harness.checkers.blackbox.set_up: REACH_DISKS=DISK_FAULTS SURELY=MIN_FAILURES
harness.checkers.case: MOST_VIOLATIONS=MAX_VIOLATIONS
harness.checkers.linearizability.backtracking: Waiting=Postponed
harness.checkers.linearizability.check: relaxed=failures_as_pending
harness.checkers.linearizability.choice: COUNTS=COUNTER_FUNCTIONS OTHER_STEPS=OTHER_MODEL_STEPS
    settle=compare_other_models strange_transaction=malformed_transaction
harness.checkers.linearizability.configurations: Extras=Debts owed=debt_count
harness.checkers.linearizability.encode: Direct=EncodingViolation follow=split_text
harness.checkers.linearizability.explain: DATES=DATES_FROM_NS MOST_OPERATIONS=MAX_OPERATIONS at=format_time
    of_direct=encoding_violation of_finding=zones_violation of_search=search_violation edge=describe_edge
    assumed=describe_assumptions
harness.checkers.linearizability.frontier: Structure=Snapshot
harness.checkers.linearizability.history: MOST_SHOWN=MAX_CHARACTERS_SHOWN
harness.checkers.linearizability.models.fields: plain=without_colon
harness.checkers.linearizability.models.invariant: Broken=RuleViolation OwnCheck=InvariantModel
harness.checkers.linearizability.models.leader: named=term_and_leader
harness.checkers.linearizability.models.semaphore: fewest=fewest_permits stuck_at=first_impossible
harness.checkers.linearizability.models.stale_counter: MOST_SUMS=MAX_SUMS sums=possible_sums
harness.checkers.linearizability.outcome: plain=to_json_value
harness.checkers.linearizability.queues: guess_taken=guess_dequeued
harness.checkers.linearizability.recorded: ANSWERS_NOTHING=WITHOUT_RESULT
harness.checkers.linearizability.search: FORGET_STATES=MAX_CACHED_STATES
    from harness.checkers.linearizability.configurations: Extras=Debts Path
harness.checkers.linearizability.shrink: Judge=IsIllegal MOST_LISTED=MAX_LISTED condensed=shrink_result
harness.checkers.linearizability.windows: pending=as_pending
harness.checkers.linearizability.zones: RULE_ONE_IN=LINKS_PER_RULER
harness.checkers.model: LONGEST_TEXT=MAX_TEXT_SHOWN LONGEST_LIST=MAX_ITEMS_SHOWN
harness.checkers.recorded.evidence: KEEPS_AWAY=DISABLING_KINDS LEAST_WINDOW_NS=MIN_WINDOW_NS
harness.checkers.recorded.linearizable: around=context_of judge_history=check_history
harness.checkers.registry: OF_MAELSTROM=MAELSTROM_CHECK OUTSIDE=BLACK_BOX_CHECKS judge_case=check_case
    from harness.paxos.checkers.registry: CHECKERS MODULES SIMULATED
harness.checkers.transactions.cycles: MOST_LOOKED_AT=MAX_EDGES_FOLLOWED shortest_apart=shortest_nonadjacent
harness.checkers.transactions.explain: MEANS=MEANINGS broken_told=describe_violated levels_told=describe_levels
harness.checkers.transactions.graph: FEW=SMALL_GROUP left_over=nodes_behind_cycles
harness.checkers.transactions.levels: BREAKS=WEAKEST_VIOLATED Judgement=LevelResults judge=check_levels
    from harness._compat.retired: ONLY_DIRTY breaks_read_uncommitted
harness.checkers.transactions.observed: Oddity=Anomaly
harness.checkers.transactions.witness from harness._compat.retired: ROUNDS has_legal_order
harness.cli: EXIT_BROKE=EXIT_HARNESS_ERROR EXIT_READER_GONE=EXIT_OUTPUT_CLOSED REFUSALS=USER_DISK_ERRORS
    ReaderGone=OutputClosed
harness.clients.black_box: ForeignClients=BlackBoxClients LOOK_S=CHECK_S LOST_MAX=STUCK_MAX NOBODY=NOT_IN_LOAD
    plain=recordable told=describe_exception
harness.clients.final_reads: AGAIN_S=RETRY_S LastReads=FinalReads
harness.clients.processes: ASK_S=POLL_S carry_load=run_load ask_nodes=run_probe
    from harness._compat.retired: opened
harness.commands.ascii_fallback: NAME=HANDLER_NAME PLAIN=REPLACEMENTS plain=replace_with_ascii
    write_plain_signs=install_ascii_fallback
harness.commands.gate from harness.regression.gate: BASELINE HERE PLANS
    from harness.commands.options: PATH=FILE
harness.commands.gate_output from harness.commands.output: MARKS
harness.commands.maelstrom: LIKE=LIKE_MAELSTROM SAFE_SO_FAR=CHECKABLE_EARLY FIRST_ANSWERS=REPLIES_FOR_EARLY_CHECK
harness.commands.maelstrom_plan: ALONE=LOCAL_WORKLOADS ALONE_S=LOCAL_SETTLE_S NEARLY_NEVER=SINGLE_REQUEST_RATE
harness.commands.make_summary: words=summary_lines worse=worst_exit_code
harness.commands.matrix from harness.commands.matrix_output: FEW PLAIN_EVERY_S SLIPS
harness.commands.matrix_output: FEW=FEW_TRIALS SLIPS=TYPO_ERRORS Watch=ProgressPrinter fate=outcome sentence_of=headline
    short=short_name slips_in=suspected_typos
    from harness.devtools.kill_matrix.power: power_document=document
    from harness.commands.output: verdict=verdict_of
harness.commands.options from harness.paxos.planning: plant_of
harness.commands.options: asked_for=given_flags
    from harness._compat.retired: deployment_for note_changes
    from harness.commands.output: emit
    from harness.search.time_limit: LOAD_S loading
harness.commands.probes: LEAST_PYTHON=MIN_PYTHON
harness.commands.run:
    from harness.commands.progress: PLAIN_EVERY_S
    from harness.paxos.planning: LARGE_STATE_BYTES SEEDS_TRIED
harness.commands.simulate:
    from harness.api.running: REPORTS_AT_MOST=MAX_REPORTS
    from harness.commands.campaign_output: SITUATIONS_AT_MOST=MAX_POINTS_SHOWN
    from harness.commands.progress: PLAIN_EVERY_S
harness.devtools.calibration: Figured=Slowdown SLOWER=REAL_SLOWDOWNS
harness.devtools.compare: RUN_ENDS_S=RUN_TIMEOUT_S VIRTUAL_ENDS_S=VIRTUAL_TIMEOUT_S
harness.devtools.costs: ANSWER_S=TIMEOUT_S PRICES=COST_FIELDS
harness.devtools.documents.planted_bugs from harness._compat.retired: document=planted_bugs_page
harness.devtools.documents.rules: judges=checkers_with_rules
harness.devtools.documents.tables: markdown=markdown_table
harness.devtools.kill_matrix.confirmation: FREE_DURATION_NS=MIN_DURATION_NS FREE_TRIES=REAL_TIME_TRIES
    not_free=why_not_in_real_time plan_for_free=plans_for_real_time
harness.devtools.kill_matrix.document from harness.devtools.documents.planted_bugs: origin
harness.devtools.kill_matrix.page from harness._compat.retired: write_kill_matrix_page
harness.devtools.known_bugs.matrix: told=describe Tell=Progress
    from harness.devtools.known_bugs.trial: GATE_TRIES=REAL_TIME_RUNS
harness.devtools.known_bugs.page: MANY=MAX_FAULTS_SHOWN NUMBER=FAULT_NUMBER
harness.devtools.known_bugs.trial: ASK_S=VERSION_TIMEOUT_S
harness.devtools.revisions: ANSWER_S=PROBE_TIMEOUT_S
harness.histories.answers: loose=nil_reads_as_unknown other_steps=step_mismatch take_answer=apply_completion
    ECHOES=ECHOING_FUNCTIONS
harness.histories.edn: PIECE=CHUNK_BYTES
    from harness.histories.jepsen_edn: events=client_events
    from harness._compat.retired: MOST_SHAPES
harness.histories.etcd_report: tells=matches
harness.histories.events: MOST_NOTES=MAX_NOTES NO_CLIENTS=NEMESIS_NAMES tidy=strip_invisible
    from harness.histories.pairing: of_one_client=assign_processes collect
    from harness.checkers.linearizability.registers: READS STEPS is_transaction
    from harness._compat.retired: checked_type
harness.histories.faults: told=summarize
harness.histories.fields: SPELLED=ROLE_BY_NAME plain=normalize_name told_fields=infer_fields
harness.histories.files:
    from harness.histories.keys: LOOK_AT=SAMPLE_EVENTS begin=first_events values_bear_keys=values_have_keys
    from harness.histories.source: LOOK_INTO=HEAD_BYTES GZIP
    from harness.histories.reader: FORMATS read_history sniff
harness.histories.flatten: unfolded=flatten_records
harness.histories.interpretation: loose_read=nil_read_as_unknown numbers_as_texts=unify_numbers_and_strings
    other_readings=legal_interpretations
    from harness.checkers.linearizability.choice: COUNTS=COUNTER_FUNCTIONS strange_transaction=malformed_transaction ANY
        guess_model init_of make_model
harness.histories.jepsen_edn: event_of=to_event of_file=read_blocks quick_vector=parse_vector PIECE=CHUNK_BYTES
harness.histories.jepsen_log: tells=matches
harness.histories.keys: LOOK_AT=SAMPLE_EVENTS begin=first_events values_bear_keys=values_have_keys
harness.histories.long_registers: Broken=IllegalKey judge_registers=check_registers
harness.histories.native: LOOK_AT=SAMPLE_LINES PIECE=CHUNK_BYTES PYTHON=PYTHON_LITERAL rows_of_text=parse_records
harness.histories.order: Tally=OrderTracker settled=choose_order
harness.histories.pairing: of_one_client=assign_processes
harness.histories.prefixed: tells=matches
harness.histories.reader: Given=ReadOptions look=peek of_clients=drop_anonymous_events told_format=detect_format
harness.histories.records: LOOK_AT=SAMPLE_RECORDS fields_of=require_fields ENDLESS=INFINITY_WORDS
    from harness.histories.outcomes: MISSING=NOT_FOUND_WORDS NO=FALSE_WORDS NOTHING=NULL_WORDS YES=TRUE_WORDS
harness.histories.source: Stored=HistorySource chosen=choose_files told_encoding=detect_encoding PIECE=CHUNK_BYTES
    HEAD=HEAD_BYTES MARKS=BYTE_ORDER_MARKS PACKERS=DECOMPRESSORS REFUSED=UNSUPPORTED_FORMATS
    HISTORIES=HISTORY_FILE_NAMES BINARIES=BINARY_FILE_NAMES
harness.histories.table: LOOK_AT=MAX_HEADER_LINE tells=matches
harness.histories.task: Task=ReadTask
harness.histories.times: scale_of=ns_per_unit
harness.maelstrom.command_line: BYTE_ORDER_MARK=BOM_UTF8
harness.maelstrom.messages: why_wrong=explain_malformed
harness.maelstrom.setting: USUAL=DEFAULTS
harness.paxos.backends.lockstep.messages: Order=Request decode_order=decode_request
harness.paxos.backends.lockstep.simulation: LockstepWorld=LockstepSimulation
harness.paxos.backends.real.backend: RealWorld=ProcessesBackend
    from harness.backends.contract: WorldError=BackendError
harness.paxos.backends.real.messages: Order=Request decode_order=decode_request
    from harness.backends.launcher: MESSAGE_BYTES_MAX
    from harness.backends.link_proxy: SWITCHBOARD_ADDRESS
harness.paxos.backends.real.power from harness.backends.boxes.disk.unsynced: GARBAGE_BYTES_MAX SECTOR_BYTES
harness.paxos.backends.real.switchboard from harness.backends.link_proxy: Line=ProxyConnection ANSWER_S
harness.paxos.backends.rot: look=report_if_damaged is_there=is_still_damaged
harness.paxos.backends.simulated.cluster from harness.paxos.backends.simulated.observer: NETWORK Recording UNRECORDED
harness.paxos.backends.simulated.faults:
    from harness._compat.simulator: FaultyCluster
    from harness.paxos.backends.simulated.cluster: RESTART_NS
harness.paxos.backends.simulated.seen_messages: Found=OnViolation Heard=OnReceive Hearsay=SeenMessages Said=OnSend
harness.paxos.backends.simulated.simulation from harness._compat.simulator: SimulatedWorld
harness.paxos.backends.simulated.trial_restarts: Rehearsals=TrialRestarts BEHIND=TRIALS_AFTER_EVENT
    ALL_UP_TO=ALWAYS_TRIED_SYNCS
harness.paxos.checkers.durability from harness.paxos.checkers.positions: position_after
harness.paxos.checkers.end_of_run: judge=check_end_of_run
harness.paxos.checkers.liveness: NOT_TAKEN=ALL_REFUSED SLOTS_ON_THE_WAY=SLOTS_IN_FLIGHT
harness.paxos.checkers.memory_damage: CURED=REPAIRS RottenTimes=DamagePeriods misled=excused_calls
harness.paxos.hypothesis_machine: SteppedWorld=SteppedSimulation
harness.paxos.mutation.aim: TURN=PORTFOLIO_EVERY USED=IDENTIFIERS
harness.paxos.mutation.matrix: DEEPER=ROUND_FACTOR PORTFOLIO_BASES=PORTFOLIO_TRIALS SINGLE_BASES=OTHER_TRIALS
    from harness.paxos.mutation.state: bare read_trials
    from harness.paxos.mutation.summary: MatrixRow versions
    from harness.paxos.mutation.trial: HANG_S SEEDS_APART client_view common_deployments first_violation joined plan_of
        short_code
harness.paxos.mutation.pure_rules: ANSWERS=COMPARABLE_RETURN_TYPES HARMLESS=PURE_NODES OF_MAPPINGS=MAPPING_READERS
harness.paxos.mutation.trial: SEEDS_APART=SEEDS_PER_TRIAL
harness.paxos.oracles.acceptor_memory: NOTHING_TOLD=NO_VOTES Told=AcceptorMemory
harness.paxos.oracles.catch_ups: Question=Request MOST_IN_A_ROW=MAX_IN_A_ROW
harness.paxos.oracles.checksums: PATIENCE_TIMEOUTS=EXCHANGE_TIMEOUTS TIMES_LATE=OVERDUE_FACTOR
harness.paxos.oracles.compaction: GONE_TIMEOUTS=UNREACHABLE_TIMEOUTS
harness.paxos.oracles.counted_promises: BEHIND_ALL=END Heard=CountedPromises
harness.paxos.oracles.counted_votes: Counted=CountedVotes
harness.paxos.oracles.decisions: ROTTEN=DAMAGED Standing=Progress
harness.paxos.oracles.heartbeats: GONE_TIMEOUTS=UNREACHABLE_TIMEOUTS
harness.paxos.oracles.oracle: MOST_VIOLATIONS=MAX_VIOLATIONS
harness.paxos.oracles.recall: HEARD=RECOVERY_KINDS
harness.paxos.oracles.retransmissions: PATIENCE_INTERVALS=RESEND_INTERVALS
harness.paxos.strategies.conflicting_values: story=scenario
harness.paxos.strategies.critical_steps: rotten_disk=corrupt_log
harness.paxos.strategies.damaged_disk: EXPOSED=WOULD_FORGET
harness.paxos.strategies.portfolio: exposure=cut_if_unsynced
harness.paxos.strategies.reads: way_drawn=read_mode_of
harness.paxos.workload: AT_ONCE=MULTI_KEY HOPES_FOR_NONE=EXPECTS_NONE_SHARE LONGEST_LIST=MAX_LIST_LENGTH
    MOST_READ_BACK=MAX_READ_BACK
harness.record.availability: WINDOWS_AT_MOST=MAX_WINDOWS
harness.record.merged: Say=Formatter
harness.record.own_commit: ANSWER_S=GIT_TIMEOUT_S outside_hooks=git_environment
harness.record.rows from nemesis.evidence: NOT_LANDED landed=took_effect
harness.regression.decision: TO_SEE=MUST_DETECT VirtualMetric=Metric WallMetric=Metric
    NEVER_AT_LEAST=MIN_NEVER_RECOVERED
harness.regression.gate: HERE=FOLDER KEPT_AT_MOST=MAX_KEPT_RUNS SALTS_APART=SALT_SEED_STEP draw_plans=generate_plans
harness.regression.plot: PAIRS_AT_MOST=MAX_DOTS VERDICT_WORDS_OF_A_GATE=HEADLINES
harness.regression.text: BROKEN_AT_MOST=MAX_VIOLATIONS
harness.runs.black_box: LOOK_AGAIN_NS=REREAD_PAUSE_NS LONGEST_READ_BACK=FINAL_READS_FACTOR SILENCE=SILENCE_FACTOR
    from harness._compat.runs: SystemRun
harness.runs.checking: judge_run=check_run
harness.runs.maelstrom: MOST_TOLD=MISTAKES_SHOWN
harness.runs.run: PATIENCE_NS=MAX_OVERTIME_NS
    from harness._compat.runs: run_real
    from harness.backends.real_time: STEP_S STOPPED_NS
    from harness.backends.registry: BOXED
    from harness.paxos.backends.real.backend: CLIENTS_PER_PROCESS CLIENT_PROCESSES_MAX client_processes
    from harness.runs.progress: REPORTED_NS=REPORT_DELAY_NS
harness.runs.system_plan: Asked=PlanOptions
harness.search.campaign:
    from harness.paxos.runners: first_difference must_be_steady=must_be_deterministic notes_of=digest_entries
    from harness.search.pool: LocalExecutor
    from harness.search.tally: DIGEST_BYTES
    from harness.search.tasks: LITTLE_MEMORY run_task seeds
harness.search.dask_cluster: GONE_S=NO_WORKERS_S LOOK_S=POLL_S
harness.search.interrupt: held_back=deferred_interrupts let_through=unblock_interrupts ENDING=INTERRUPTS
harness.search.pool: PARENT_S=PARENT_POLL_S call_apart=call_in_new_worker
harness.search.replay from harness.paxos.runners: REAL_ELECTION_NS free in_real_time in_worker lockstep simulated
harness.search.shrink:
    from harness.paxos.shrinking: CANDIDATE_S CANDIDATE_TIMES LEAVE_OUT_REPLAYS MANY_FAULTS PATIENT_REPLAYS
        SEARCHED_FAULTS SEARCH_REPLAYS SEEDS TRIGGER_COUNT_MAX TRIGGER_KINDS
    from harness.search.runner: Begun HANG_S Move
    from harness.search.tactics: SHORT_NS
harness.systems.find: NEARLY=SIMILARITY OURS=DEFAULT_SYSTEM SHIPPED=BUNDLED
harness.systems.maelstrom: CERTAIN=DEFINITE_ERRORS GOSSIPS=EVENTUAL_WORKLOADS MOST_KEYS=MAX_KEY_ROTATIONS
harness.systems.postgresql from harness._compat.retired: NOT_ROOT
harness.systems.redis: Line=Connection
harness.systems.system: MAY_SAY=OPTIONAL_MEMBERS MUST_SAY=REQUIRED_MEMBERS asks_leader=defines_leader
harness.workloads.bank: MOST=MAX_AMOUNT
harness.workloads.counter: DownAndUp=SignedCounting
harness.workloads.decisions: ASKED_AGAIN=FINAL_INSTANCES OPEN=OPEN_INSTANCES
harness.workloads.guarded: COMMANDS_A_GROUP=COMMANDS_PER_GROUP
harness.workloads.multi_op: MAY_OWE=OVERDRAFT_LIMIT
harness.workloads.queue: TIDE=PHASE_REQUESTS LAST_DEQUEUES=EXTRA_FINAL_DEQUEUES SHARES=ENQUEUE_SHARES
harness.workloads.workload: offers=missing_methods
nemesis.adaptive_scheduler: APART_NS=SPACING_NS LONGER=EXTENSION_FACTOR LOOK_AGAIN_NS=RECHECK_NS
    STAND_INS=FALLBACK_KINDS surer=more_effective
    from harness._compat.conductors: PatientConductor
nemesis.evidence: landed=took_effect
    from nemesis.faults.messages: NOBODY_TALKS
nemesis.faults.disks: MET=AFFECTED_CALLS
nemesis.faults.fault from nemesis.faults.kind: Kind
nemesis.links:
    from harness._compat.retired: STAGES
    from nemesis.faults.messages: CLIENTS touched
    from nemesis.faults.partition: holes partition
    from nemesis.faults.throttle: fewer_than_heartbeats
nemesis.port: World=FaultHost
nemesis.scheduler:
    from harness._compat.conductors: Conductor
    from harness._compat.retired: STAYS_BROKEN
nemesis.strategies.crash_at_each_write: ALL_NS=CLUSTER_DOWN_NS ALONE_NS=NODE_DOWN_NS MOMENTS=EVENTS TWO_LIVES_NS=PAIR_NS
nemesis.strategies.fixed_scenarios: BLOWS=SCENARIOS BLOWS_WITHOUT_LINKS=SCENARIOS_WITHOUT_LINKS Blow=Scenario
    LAGGARDS=LAGGING_NODES blackout=power_off_all islands=partition_with_crash laggards=lagging_nodes massacre=kill_all
    outcast=isolate_and_kill_leader poor=kill_on_bad_links torn=power_off_at_write usurper=pause_leader
nemesis.strategies.frame: VALUES_A_PAGE=VALUES_PER_PAGE as_can_be_served=servable_load noise=network_noise
    room_for=sufficient_limits
nemesis.strategies.lost_disks: APART_NS=SPACING_NS LAST_NS=FINAL_QUIET_NS
nemesis.strategies.moves: in_flight=with_contended_slots patient=client_timing some_in_flight=with_few_open_slots
    unit=timeout_ns
    from harness.paxos.strategies.elections: ahead=jump_past_timeout encore=reelect_leader stands_first=campaign_first
    from harness._compat.retired: just_enough stand_up
nemesis.strategies.permanent_faults: last_blow=permanent_fault
nemesis.stutterer: LONGEST_STOP_S=MAX_STOP_S LOOK_S=POLL_S Over=Finished
nemesis.triggers: FORESEEN=SIMULATOR_ONLY SEEN_FROM_OUTSIDE=BLACK_BOX_EVENTS
nemesis.validation: HIGHEST_MESSAGE_BYTES=MAX_MESSAGE_BYTES HIGHEST_NODES=MAX_NODES
paxos_impl.agent: Household=LocalRoles
paxos_impl.epochs: ASKS_EPOCH=EPOCH_QUERY_SEQ is_open=needs_epoch
paxos_impl.image: MOST_KEYS=MAX_KEYS
paxos_impl.kv: LONGEST_TEXT_BYTES=MAX_TEXT_BYTES
paxos_impl.learner from harness._compat.paxos_roles: FETCH_TRIES PAGES_ON_THE_WAY
paxos_impl.leases from harness._compat.paxos_roles: Leases
paxos_impl.marker: MOST_LINES=MAX_LINES
paxos_impl.multi_op: MOST_PARTS=MAX_PARTS MOST_READ=MAX_READ_CHARACTERS LARGEST_NUMBER=MAX_OPERAND
paxos_impl.mutants.acceptor: VoteToldAtPromise=ReportsPromiseAsVoteBallot PromiseTellsTheLastEight=ReportsLastEightVotes
    VouchesForOneMore=LogsCommitTooHigh CutsAllVotes=CompactsAllVotes OldAnswerAlwaysHolds=ConfirmsStalePages
    PromiseWithoutFloor=PromiseHidesCompaction
paxos_impl.mutants.checksums: SumWithoutSessions=ChecksumOmitsSessions SumInOrderOfWriting=ChecksumDependsOnWriteOrder
    OldSumsStay=KeepsOldChecksums
    planted bugs: AsksOnce=K10 DamagedButLeads=K07 DamagedButServes=K06 MajorityOfTheHeard=K11 OneVoiceIsEnough=K05
        SnapshotCountsAtOnce=K08 SumOfALaterSlot=K03 SumOfAnotherSlot=K04
paxos_impl.mutants.election: TakesForeignBallot=AdoptsBallotFromNack
    planted bugs: BackoffWithoutBound=E25 BallotWithoutOwner=P04 EqualTimeouts=E15 IgnoresNacks=EQ1
        IgnoresRoundsSeen=E22 KeepsPreparing=EQ4 LogsTheRoundBefore=E27 NoBackoff=EQ2 NoCheckQuorum=E20 NoPreVote=E14
        PollsOnce=E28 RaisesBallotInPlace=E24 RepeatsTheBallot=E26 RoundNotLogged=P03 RoundNotRecovered=E23
        SkipsRounds=EQ3 StandsOnlyOnce=E21 TriesAgainAtOnce=P24
paxos_impl.mutants.epochs: RetryIsBoundAnew=RetryChangesEpoch
    planted bugs: NoNewEpoch=B01
paxos_impl.mutants.large: PromiseBeginsAgain=PromiseNeverResumes WritesNotKeptApart=WritesLeakIntoSnapshot
    planted bugs: AnyLength=D09 LeavesOutOneMore=D06 NeverGoesBack=D07 ThawsUnderTheChecksum=D04
        WaitingValuesTakeRoom=D05
paxos_impl.mutants.learner planted bugs: AsksItself=L30 AsksOnce=L24 AsksOnePeer=L25 ChosenNotLogged=L20
    ConfirmsAnyBallot=L01 ConfirmsOlderVotes=L05 RecoversEveryVote=L22 RecoversVotesFirst=L21 SecondValueReplaces=LQ1
    ServesOneSlotOff=L29 ServesUpToANoOp=L35 ServesVotes=L07 VouchesForSnapshot=L23
paxos_impl.mutants.member_changes: ChangesWhoeverIsThere=AppliesStaleChange GrantsTheRemoved=GrantsPreVoteToRemovedNode
    planted bugs: AddedTooEarly=M33 AnybodyCounts=M41 AsksOnlyTheLatestMembers=M35 CountsByTheLatestMembers=M42
        HearsAnybody=M46 KnowsNoOtherChange=M38 NeedsNoNewPromises=M36 PreVotesOfTheFounders=M45
        ProposesAfterItsRemoval=M31 QuorumOfTheFounders=M30 RemovesWhoIsNeeded=M34 TellsOperatorsEarly=M50
        TellsOperatorsUnconfirmed=M49 TriesAfterItsRemoval=M43
paxos_impl.mutants.members: TakesPartTooEarly=RejoinsTooEarly VotesForItsOldSelf=VotesBeforeReadmission
    AnyDecreeWillDo=ReusesOldReadmission TakesPartBeforeTheSync=RejoinsBeforeSync
    FloorOfTheLearned=ReportsLearnedAsCompacted InForceAtOnce=ChangeTakesEffectEarly NeedsNoDecree=RejoinsWithoutDecree
    planted bugs: OldSelfCounts=M04
paxos_impl.mutants.memory: MarkerStandsStill=MarkerNeverUpdated WholeLogLacksSomething=CompleteLogSeemsTruncated
    ForgetsThatItForgot=DataLossNotRecorded PromisesWithoutMemory=PromisesAfterDataLoss
    VotesWithoutMemory=VotesAfterDataLoss GrantsWithoutMemory=GrantsPreVoteAfterDataLoss
    planted bugs: StandsWithoutMemory=M17
paxos_impl.mutants.multi_op: JustEnoughIsTooLittle=AtLeastIsStrict NoDebts=ClampsSumAtZero
    GuardLooksAgain=GuardIsReevaluated
paxos_impl.mutants.pairs from harness._compat.retired: AT_ONCE LEASES MEMBERS READ_INDEX WAITING Waiting
paxos_impl.mutants.proposer: WaitsForWhatIsGone=WaitsForCompactedValues
    GivesUpForWhatLearnersKnow=StepsDownBehindLearners NoOpIsNothing=IgnoresNoOpVotes
    AnswersWhenTaken=AcknowledgesOnReceipt IgnoresFloors=IgnoresCompaction
    planted bugs: AcceptedUpTo=P22 AdoptsFirst=P11 AdoptsLastOfEqual=PQ2 AdoptsLowest=P10 AdoptsMostFrequent=P12
        ChosenByOneVote=P28 CommitsOverGaps=P31 ComparesVotesByRound=P54 CountsItself=P47 CountsItselfTwice=P38
        CountsOldAccepted=P30 CountsOldPromises=P08 CutsAfterOneLearner=P61 GoesOnBehindItsOwnSlots=P56 HalfIsEnough=P01
        LeadsAnewWithEachPromise=P40 LeavesASlot=PQ3 LeavesGaps=P17 LosesWhatDoesNotFit=P43 NeverRetransmits=P25
        NextSlotFromOwnLog=P16 NoOpAtTheTopIsNothing=P48 PreparesAboveGaps=P15 PreparesAboveOwnCommit=P34
        ProposesOwnValue=P14 ProposesRetriesAgain=P46 RetransmitsAnotherCommand=P18 RetransmitsMore=P42
        RetransmitsNothing=P27 ShiftsInherited=P37 StableAtOneLearner=P33 TakesOverWithoutWord=P62 WindowCountsSlots=P60
paxos_impl.mutants.reads: LastAnswers=AnswersReadsOnStepDown OnlyPreVotes=LeaseBlocksOnlyPreVotes
    planted bugs: AnyAnswerWillDo=R10 AsksNobody=R01 ClocksAreEqual=R13 CountsTwice=R05 FollowerAnswers=R09
        FromTheAnswer=R11 FromTheLatestBeat=R12 HeardLately=R08 KeepsItsLeases=R18 LeadsSoHasLease=R14 NotYetApplied=R04
        OldAnswerCounts=R02 OldVotesCount=R06 OneLeaseIsEnough=R17 OwnCommitIndex=R03
paxos_impl.mutants.snapshot: SkipsBehindSnapshot=SkipsSlotsAfterSnapshot CutsBeforeCheckpoint=CompactsBeforeCheckpoint
    CutsBeforeName=CompactsBeforeNameSync
    planted bugs: CutsWhenTaken=N09 FetchesAllPages=NQ3 InstallsOlder=N03 LabelTooHigh=N02 LabelTooLow=N01
        MixesPages=N08 PagesAsTheyCame=N16 SendsNoSnapshot=N10
paxos_impl.mutants.storage: WritesOverACut=OverwritesUnsyncedTruncation BegunIsDone=StartedSyncCountsAsDone
    CutsAtDamage=TruncatesAtDamage ReadIsDurable=RecoveredCountsAsDurable
    CheckpointOpensTheGate=CheckpointBypassesBarrier
paxos_impl.mutants.transport: TakesNewForStale=DropsNewIncarnation
    planted bugs: SharesTheBatch=T03
paxos_impl.node from harness._compat.retired: T
paxos_impl.operator: Wish=ChangeRequest
paxos_impl.process.host: say=print_to_log LONGEST_HOLD_S=MAX_HOLD_S
    from harness.ipc.children: die_with_parent
paxos_impl.process.mailbox: is_order=is_control
    from harness.ipc.frames: HEAD MAX_FRAME_BYTES decode_control targets_of
    from harness.ipc.seq_queue: KERNEL_BYTES MAX_PACKET_BYTES PIECE SOCKET_BUFFER_BYTES
paxos_impl.promises: Answers=ReceivedPages BEHIND_ALL=AFTER_ALL_SLOTS ToldBefore=EarlierPages
    told_up_to=first_unreported
paxos_impl.proposer:
    from paxos_impl.proposing.phases: FLIGHT_BYTES Proposal RECOVERY_WINDOW REPEATED_BYTES
    from paxos_impl.promises: BEHIND_ALL
    from paxos_impl.proposing.collector: SAME_QUESTIONS=MAX_SAME_REQUESTS
paxos_impl.sessions: KEPT_BYTES_A_SESSION=KEPT_BYTES_PER_SESSION
reports.agreement: CELLS_AT_MOST=MAX_CELLS LEADERSHIPS_AT_MOST=MAX_LEADERSHIPS MISMATCHES_AT_MOST=MAX_MISMATCHES
    SLOTS_AT_MOST=MAX_SLOTS
reports.campaign: CLUSTERS_AT_MOST=MAX_CLUSTERS
reports.index: Brief=RunSummary RUNS_AT_MOST=MAX_RUNS
reports.junit: VIOLATIONS_AT_MOST=MAX_VIOLATIONS
reports.lanes: LANES_AT_MOST=MAX_LANES
reports.messages: MOST_SHOWN=MAX_MESSAGES data_of=page_data
reports.model: READABLE=READ_ERRORS
reports.nodes: LINES_AT_MOST=MAX_LINES MOMENTS_AT_MOST=MAX_MOMENTS
    from harness._compat.retired: LONGEST_LOG
reports.operations: CONTEXT_AT_MOST=MAX_CONTEXT
reports.page: DIAGRAMS_AT_MOST=MAX_DIAGRAMS OTHERS_AT_MOST=MAX_OTHERS RULES_AT_MOST=MAX_RULES
reports.plots: RECOVERY_ROWS_AT_MOST=MAX_RECOVERY_ROWS
reports.spacetime: LANE_HIGHEST=MAX_LANE_WIDTH LANE_LOWEST=MIN_LANE_WIDTH MESSAGES_AT_MOST=MAX_MESSAGES
    SLOTS_AT_MOST=MAX_SLOTS STEPS_AT_MOST=MAX_STEPS
reports.spacetime_plot: CONFLICTS_AT_MOST=MAX_CONFLICTS
reports.summary: ANNOTATIONS_AT_MOST=MAX_ANNOTATIONS BYTES_AT_MOST=MAX_BYTES FAULTS_AT_MOST=MAX_FAULTS
    VIOLATIONS_AT_MOST=MAX_VIOLATIONS
reports.tables: FAULTS_AT_MOST=MAX_FAULTS FILES_AT_MOST=MAX_FILES KEYS_AT_MOST=MAX_KEYS
reports.timeline: NAMES_AT_MOST=MAX_NAMES ORDINARY_AT_MOST=MAX_ORDINARY_POINTS POINTS_AT_MOST=MAX_POINTS
"""

_MEMBERS = """
harness.backends.boxes.backend.BoxesBackend: ask_nodes=start_probe
    from harness._compat.backends: nodes offered clients_are_there last_reads
    all_is_there
harness.backends.boxes.disk.control.DiskControl: let_go=release_all go_on=release_hold
harness.backends.boxes.disk.requests.Requests: tell_room=report_space
harness.backends.boxes.disk.server.Server: let_go=release_all obey=handle_command tell=send tell_closed=confirm_closed
    go_on=release_hold
harness.backends.boxes.disk.volume.Volume: in_doubt=unsynced_totals
harness.backends.maelstrom.backend.MaelstromBackend: ask_nodes=start_probe
    from harness._compat.backends: nodes offered clients_are_there
    last_reads all_is_there
harness.backends.maelstrom.host.Host: look_after=watch_load
harness.backends.maelstrom.host.HostDelay: told=quantiles
harness.backends.maelstrom.program.Program: give=send give_more=send_backlog say=log_note
harness.backends.maelstrom.silence.IdleDetector: look=poll
harness.backends.real_time.RealTimeBackend: go_on=release_hold order_clients=send_to_clients
harness.backends.startup.SetUp: hear=record_exit floods=nodes_with_truncated_logs
harness.checkers.case.Case: floors_before_cut=compacted_before_cut misled=excused places=clients
harness.checkers.linearizability.backtracking.Alternatives: come_back=backtrack wait=postpone
harness.checkers.linearizability.frontier.Frontier: alone=apply_isolated is_quiet=is_idle structure=snapshot
harness.checkers.linearizability.models.bank.Bank: may_owe=allows_negative
harness.checkers.linearizability.sequential.Model: asks_who=uses_process judge=check_history
    takes_any_first=allows_unknown_init
harness.checkers.linearizability.transitions.Transitions: no_hope=is_hopeless
harness.checkers.roster.Roster from harness._compat.retired: learner_majority
harness.clients.black_box.BlackBoxClients: look=poll visitor=extra_client
harness.clients.final_reads.FinalReads: whole=is_complete
harness.histories.order.OrderTracker: lines_hold=line_order_wins told_for_lines=line_order_note
harness.histories.pairing.Block: lined=numbered_events
harness.paxos.backends.lockstep.simulation.LockstepSimulation from harness._compat.simulator: __getattr__=in_parts
harness.paxos.backends.lockstep.simulation.RemoteNode: live_through=apply_effects
harness.paxos.backends.simulated.disk.SimulatedDisk: found=initialise
harness.paxos.backends.simulated.simulation.Simulation from harness._compat.simulator: __getattr__=in_parts
harness.paxos.hypothesis_machine.ClusterMachine: world=simulation
harness.paxos.oracles.ballots.Ballots: show=mark_seen
harness.paxos.oracles.catch_ups.CatchUps: on_turns=on_new_role
harness.paxos.oracles.decisions.Decisions: standing=progress
harness.paxos.oracles.electorate.Electorate: obey=apply_decree
harness.paxos.oracles.leaderships.Snapshots: heard=are_reported
harness.runs.progress.ServedDuringFaults: look=update
harness.search.pool.Pool: give=submit take=collect
harness.workloads.workload.Workload: whole=is_complete
nemesis.faults.messages.OnMessages: shows=effect spares=no_effect_reason spent=limit_reached touch=count_effect
nemesis.faults.messages.Tally from harness._compat.retired: evidence
nemesis.scheduler.Scheduler: owes=needs_more_time world=backend
nemesis.triggers.Triggers: begin_life=on_restart
paxos_impl.acceptor.Acceptor: tell_recovered=trace_recovered
paxos_impl.agent.Agent in context: household=local
paxos_impl.agent.Context from harness._compat.retired: next_deadline_ns
paxos_impl.agent.LocalRoles: ask_for_news=ask_for_missing_values news_ns=last_progress_ns behind=on_peer_compacted
    backs_another=promised_other_node
paxos_impl.client.ClientSession: must_turn_away=must_try_next_server _is_open=_needs_epoch _pointed=_redirected
paxos_impl.image.ImageInPieces: go_on=step
paxos_impl.learner.Learner: tell_position=report_position
    in chosen: cut decided floor is_chosen_vote learned log_chosen on_second_value recover_chosen recovering tally votes
    in applier: answer applied outcomes snapshot_content
    in scans: image reads_frozen_entries summing
    in checksums: agreed_by_majority awaits_checksums begin_checksum compare confirmed damaged decree_slot doubted
        is_needed_for is_sound judges=checksum_voters last_checksum make_up_for=compute_skipped_checksum
        may_be_confirmed note_checksum note_repair on_comparison_due on_confirmed on_damaged on_piece_of_sum_due
        stood_at=applied_when_asked sum_began_ns summed_at told=reported undecided
    in snapshots: applied_bytes checkpoint_wanted chosen_in_log counts_at_once=is_usable digest_of_small=digest_if_small
        durable_slot extra_slot grown_bytes installed_over installed_slot is_large logged_before logged_bytes
        most_state_bytes=max_state_bytes on_piece_due on_snapshot_taken snapshot_data=data snapshot_slot=slot
        take_snapshot taken_bytes unconfirmed write_checkpoint
    in schedule: is_log_too_long is_snapshot_slot is_worth_it=is_large_snapshot_due slots_apart take_extra_snapshot
        take_snapshot_if_due turns_waited wants_snapshot
    in server: begin_transfer catching_up cut_slot is_cut keep_for kept_above may_send_snapshots on_catch_up
        on_fetch_page send_page served values_to_serve
    in fetcher: assemble fetch_pages fetch_tries is_fetching may_install page_came_ns=last_page_ns page_count
        page_wait_ns pages pages_asked pages_of pages_to_fetch same_snapshot whole_up_to
    in catch_up: ask_for_values ask_next_peer asked catch_up_peer commit_source go_on_asking=request_more_values
        hear_commit=ask_first known_commit learned_when_asked news_ns=progress_ns on_catch_up_due
        pages_came=pages_received
paxos_impl.marker.Marker: begin_anew=record_data_loss lacks=is_log_truncated
paxos_impl.members.Members: obey=apply_decree
paxos_impl.operator.Operator: wishes=pending
    from harness._compat.retired: want
paxos_impl.promises.PromiseBook: told=first_uncovered whole=completed
paxos_impl.promises.ReceivedPages: came=count came_ns=last_ns
paxos_impl.proposer.Proposer: count_without_the_gone=count_stable_of_reachable fill_up=fill_to_new_members
    heed_floors=skip_compacted heed_members=check_next_members pass_over=leave_to_learners
    waits_in_vain=is_catch_up_stalled
    from harness._compat.paxos_roles: is_quorum
    in leadership: ballot begin_as_new_member is_log_long leader leader_ballot log_round may_lead next_ballot note_round
        recover_round round rounds_logged state
    in slots: advance_commit chosen_above commit commit_index first_slot inherited last_open next_slot proposals
    in collector: answers=received ask_for_more go_on_from=add_promise_page is_silent make_book note_incarnation
        prepare_for promise_quorum=promised promised_in promises=book send_prepare still_holds told_before=earlier_pages
    in quorums: counts_vote electors has_promises is_chosen is_member is_quorum_among knows_members_of=is_ready_for
        leads_among majority_of may_try=may_campaign memberships_from promised_by voters votes_in
    in election: ask_for_pre_votes await_leader backoff_factor counts_pre_vote election_wait_ns failures follow
        has_pre_votes heed_state=step_down_if_unsound is_refused may_stand=may_campaign_after_data_loss must_yield
        on_election_timeout on_phase_1_timeout on_pre_vote_reply polled position pre_votes step_down wait_ns
    in followers: beat beat_answered hear heard_ns hears_quorum is_quorum_of is_sign_of_life note_vote
        said_in=answered_in slot_voted
    in learners: applied_by_a_learner decided known_prefix learner_applied=applied learner_durable=durable
        learner_heard_ns=heard_ns left_out_too_much=needs_skipped_slot missed note_stable on_applied on_floor stable
        stable_slot stable_without_the_gone=stable_slot_of_reachable summing
    in requests: in_progress is_in_progress problem_with queue refuse release=finish
    in decrees: ask_for_checksum begin_epoch checksum_asked epoch epoch_has_begun is_checksum_due next_batch
        read_in=read_intervals
    in phases: counts_accepted counts_promise first_slot_to_prepare has_room inherit learn_chosen may_begin on_chosen
        propose retransmit slots_acknowledged slots_to_close top_slot value_to_propose value_to_retransmit
    in leases: beat_sent_ns give_up_leases holds_lease lease_ns leased_from_ns note_lease
    in read_only: answer_read answer_reads has_led_since is_applied note_beat proof_for read_index reads=waiting
        skips_log
    in changes: applied_by asked_after beat_before beat_of can_do_without_the_old=new_members_know_change can_vote
        change_members commits has_caught_up has_led_since_asked is_done is_under_way knows_latest_members newcomers
        note_position on_change_members on_join problem_with_change proposed unanswered why_not=reason_to_wait
        would_serve=has_live_quorum would_undo
paxos_impl.replica.Replica: noted=pending_commits told_members=traced_members
paxos_impl.sessions.StateMachine: obey=apply_decree
paxos_impl.state_sum.StateSum: go_on=step
"""


def _parse(table: str) -> list[tuple[str, str, str, str, str]]:
    """For each word: its owner, the two further words of its heading (or ""), its old name and its new name."""
    entries = []
    owner = relation = place = ""
    for line in table.splitlines():
        heading, _, words = line.rpartition(":")
        if heading:
            named = heading.split()
            if not line.startswith(" "):
                owner = named.pop(0)
            relation, place = named or ("", "")
        for word in words.split():
            old, _, new = word.partition("=")
            entries.append((owner, relation, place, old, new or old))
    return entries


_TARGETS = {"": "{1}", "from": "{0}:{1}", "in": "{0}.{1}", "planted": "harness._compat.paxos_roles:bundled_bug({1})"}

MODULES = {f"{package}.{old}": f"{place}.{new}" for package, _, place, old, new in _parse(_MODULES)}
"""Old module -> current module."""

SPLIT = {"harness.record": "harness.record.rows", "harness.paxos.oracles": "harness.paxos.oracles.all_oracles"}
"""Package that replaced a module -> the submodule that now holds that module's names."""

NAMES: dict[str, dict[str, str]] = {}
"""Current module -> old name -> ``name``, ``module:name``, or ``module:function(text)`` if it must be made."""
for _owner, _relation, _place, _old, _new in _parse(_NAMES):
    NAMES.setdefault(_owner, {})[_old] = _TARGETS[_relation].format(_place, _new)

MEMBERS: dict[str, dict[str, str]] = {}
"""Current module -> ``Class.old_member`` -> ``member``, ``field.member`` or ``module:function``."""
for _owner, _relation, _place, _old, _new in _parse(_MEMBERS):
    _module, _, _class = _owner.rpartition(".")
    MEMBERS.setdefault(_module, {})[f"{_class}.{_old}"] = _TARGETS[_relation].format(_place, _new)

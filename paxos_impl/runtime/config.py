"""The fixed settings that an agent or a client runs with."""

import msgspec

from paxos_impl import defaults


class Config(msgspec.Struct, frozen=True):
    """The settings of an agent and its cluster. Agent ids are indexes into ``names``."""

    node: int
    role: str
    names: tuple[str, ...]
    proposers: tuple[int, ...]
    acceptors: tuple[int, ...]
    learners: tuple[int, ...]
    collapsed: bool
    """True if each process plays all roles (co-located roles); False if each plays one (the ``classic`` deployment)."""
    heartbeat_ns: int = defaults.HEARTBEAT_NS
    election_timeout_ns: int = defaults.ELECTION_TIMEOUT_NS
    retransmit_ns: int = defaults.RETRANSMIT_NS
    window: int = defaults.WINDOW
    """How many slots a leader may be ahead of its commit index."""
    batch_commands: int = defaults.BATCH_COMMANDS
    batch_bytes: int = defaults.BATCH_BYTES
    queue_commands: int = defaults.QUEUE_COMMANDS
    snapshot_every: int = defaults.SNAPSHOT_EVERY
    """Slots between two snapshots; 0 disables them."""
    keep_slots: int = defaults.KEEP_SLOTS
    """How many slots before a snapshot survive compaction, for peers that lag a little."""
    max_sessions: int = defaults.MAX_SESSIONS
    page_bytes: int = defaults.PAGE_BYTES
    """Promises, chosen values and snapshots are sent in pages of about this size."""
    rounds_kept: int = defaults.ROUNDS_KEPT
    """A separate proposer compacts its log when it holds more rounds than this."""
    checksum_every: int = 0
    """Slots between two log entries that make replicas compare state checksums (``checksums.py``); 0 disables them."""
    epochs: bool = False
    """Each new leader begins a new epoch (``epochs.py``)."""
    by_decree: bool = False
    """Membership changes go through the log, and a node that lost its disk rejoins (``members.py``).

    Co-located roles only.
    """
    reads: str = "log"
    """How reads are served (``reads.py``, ``leases.py``): log, index or lease. The last two need co-located roles."""
    clock_drift: float = 0.1
    """No clock runs faster or slower than real time by more than this share. Only leases rely on it (``leases.py``)."""
    founded: bool = False
    """Whether each disk was initialised with a marker (``marker.py``).

    If so, an empty disk means data loss, not a new node.
    """
    adaptive: bool = False
    """Selects the adaptive timing (``timing/``), and the features at the end of this class."""

    @property
    def pages_at_once(self) -> int:
        """Pages sent per request. Small pages imply slow links, where heartbeats would queue behind many."""
        return max(1, min(8, self.page_bytes // 4096))

    @property
    def quorum(self) -> int:
        return len(self.acceptors) // 2 + 1

    # -- features that stored plans switch together with the adaptive timing -------------------------------------------

    @property
    def leaders_resign(self) -> bool:
        """A leader that gives up announces it, so that the others need not wait for their timeouts."""
        return self.adaptive

    @property
    def gives_way_to_candidates(self) -> bool:
        """A replica stops leading or campaigning when it gets another node's Prepare for a higher ballot."""
        return self.adaptive

    @property
    def learners_keep_journal(self) -> bool:
        """A separate learner logs the values since its last snapshot (``journal.py``)."""
        return self.adaptive and not self.collapsed

    @property
    def learners_report_progress(self) -> bool:
        """Separate learners always report their applied slot, so that phase 1 can begin after it."""
        return self.adaptive and not self.collapsed

    @property
    def learners_follow_leader(self) -> bool:
        """A separate learner names the leader in its replies, and asks it first for missing values."""
        return self.adaptive and not self.collapsed

    @property
    def awaits_learners(self) -> bool:
        """A chosen command stays in progress until a separate learner has applied it (``requests.py``)."""
        return self.adaptive and not self.collapsed

    @property
    def learns_from_promises(self) -> bool:
        """A separate proposer does not propose a value again if phase 1 shows that it is chosen."""
        return self.adaptive and not self.collapsed


class ClientConfig(msgspec.Struct, frozen=True):
    """``servers`` are the agents that take requests (replicas, or proposers)."""

    servers: tuple[int, ...]
    readers: tuple[int, ...] = ()
    """The agents that answer local reads (replicas, or learners)."""
    retry_ns: int = defaults.CLIENT_RETRY_NS
    timeout_ns: int = defaults.OPERATION_TIMEOUT_NS
    pause_ns: int = 5_000_000
    """How long to wait before asking the next server, after a refusal that does not name a leader."""
    links_may_duplicate: bool = False
    adaptive: bool = False

    @property
    def ignores_silent_readers(self) -> bool:
        """An unanswered local read says nothing about the leader, so the client keeps the one that it knows."""
        return self.adaptive

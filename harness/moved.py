"""Modules that have moved since the first release: programs written for it go on importing them at their old places.

``import harness.gate`` gives the module ``harness.regression.gate`` itself, not a copy: what is replaced in one is replaced in
the other. ``python -m`` works with old names too. Where a package now has the name of an old module (``harness.record``), its
``__init__`` offers that module's names by ``names_of``.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

MOVED = {
    "harness.cli_reference": "harness.documents.commands",
    "harness.mutants_document": "harness.documents.planted_bugs",
    "harness.rules_document": "harness.documents.rules",
    "harness.sample_report": "harness.documents.sample_report",
    "harness.doctor": "harness.commands.machine",
    "harness.calibrate": "harness.regression.calibrate",
    "harness.compare": "harness.regression.compare",
    "harness.gate": "harness.regression.gate",
    "harness.measure": "harness.regression.measure",
    "harness.revisions": "harness.regression.revisions",
    "reports.compare_plot": "harness.regression.plot",
    "reports.gate": "harness.regression.decision",
    "reports.gate_text": "harness.regression.text",
    "harness.kill_matrix_page": "harness.paxos.mutation.page",
    "harness.matrix": "harness.paxos.mutation.matrix",
    "harness.matrix_confirmation": "harness.paxos.mutation.confirmation",
    "harness.matrix_document": "harness.paxos.mutation.document",
    "harness.matrix_gate": "harness.paxos.mutation.gate",
    "harness.matrix_record": "harness.paxos.mutation.record",
    "harness.override_calls": "harness.paxos.mutation.override_calls",
    "harness.power": "harness.paxos.mutation.power",
    "harness.pure_rules": "harness.paxos.mutation.pure_rules",
    "harness.campaign": "harness.search.campaign",
    "harness.confirm": "harness.paxos.confirm",
    "harness.dask_cluster": "harness.search.dask_cluster",
    "harness.hypothesis_machine": "harness.paxos.hypothesis_machine",
    "harness.interrupt": "harness.search.interrupt",
    "harness.shrink": "harness.search.shrink",
    "harness.shrunk": "harness.search.shrunk",
    "harness.time_limit": "harness.search.time_limit",
    "harness.judgement": "harness.runs.judgement",
    "harness.replay": "harness.search.replay",
    "harness.run": "harness.runs.run",
    "harness.simulated_run": "harness.paxos.simulated_run",
    "harness.memory": "harness.backends.memory",
    "harness.cluster_setup": "harness.paxos.system",
    "harness.verdict": "harness.checkers.verdict",
    "harness.checkers.agreement": "harness.paxos.checkers.agreement",
    "harness.checkers.applied_order": "harness.paxos.checkers.applied_order",
    "harness.checkers.availability": "harness.checkers.recorded.availability",
    "harness.checkers.completeness": "harness.paxos.checkers.completeness",
    "harness.checkers.crashes": "harness.paxos.checkers.crashes",
    "harness.checkers.durability": "harness.paxos.checkers.durability",
    "harness.checkers.evidence": "harness.checkers.recorded.evidence",
    "harness.checkers.exactly_once": "harness.paxos.checkers.exactly_once",
    "harness.checkers.invariants": "harness.paxos.checkers.invariants",
    "harness.checkers.linearizable": "harness.checkers.recorded.linearizable",
    "harness.checkers.liveness": "harness.paxos.checkers.liveness",
    "harness.checkers.local_reads": "harness.paxos.checkers.local_reads",
    "harness.checkers.sessions": "harness.paxos.checkers.sessions",
    "harness.checkers.validity": "harness.paxos.checkers.validity",
    "harness.checkers.witness": "harness.paxos.checkers.witness",
    "harness.checkers.answers": "harness.paxos.oracles.answers",
    "harness.checkers.ballots": "harness.paxos.oracles.ballots",
    "harness.checkers.catch_ups": "harness.paxos.oracles.catch_ups",
    "harness.checkers.counted": "harness.paxos.oracles.counted_votes",
    "harness.checkers.decisions": "harness.paxos.oracles.decisions",
    "harness.checkers.durable_promises": "harness.paxos.oracles.durable_promises",
    "harness.checkers.durable_votes": "harness.paxos.oracles.durable_votes",
    "harness.checkers.elections": "harness.paxos.oracles.elections",
    "harness.checkers.heard": "harness.paxos.oracles.counted_promises",
    "harness.checkers.heartbeats": "harness.paxos.oracles.heartbeats",
    "harness.checkers.leaderships": "harness.paxos.oracles.leaderships",
    "harness.checkers.open_slots": "harness.paxos.oracles.open_slots",
    "harness.checkers.oracle": "harness.paxos.oracles.oracle",
    "harness.checkers.promises": "harness.paxos.oracles.promises",
    "harness.checkers.recall": "harness.paxos.oracles.recall",
    "harness.checkers.retransmissions": "harness.paxos.oracles.retransmissions",
    "harness.checkers.returned_votes": "harness.paxos.oracles.returned_votes",
    "harness.checkers.situations": "harness.paxos.oracles.situations",
    "harness.checkers.told": "harness.paxos.oracles.acceptor_memory",
    "harness.checkers.votes": "harness.paxos.oracles.votes",
    "harness.worlds.simulated.hearsay": "harness.paxos.backends.simulated.seen_messages",
    "harness.availability": "harness.record.availability",
    "harness.figures": "harness.record.figures",
    "harness.results": "harness.record.results",
    "harness.state_file": "harness.record.state_file",
    "harness.store": "harness.record.store",
    "harness.worlds": "harness.backends",
    "harness.worlds.boxed": "harness.backends.boxes",
    "harness.worlds.boxed.disk": "harness.backends.boxes.disk",
    "harness.worlds.boxed.disk.control": "harness.backends.boxes.disk.control",
    "harness.worlds.boxed.disk.mount": "harness.backends.boxes.disk.mount",
    "harness.worlds.boxed.disk.plain_folder": "harness.backends.boxes.disk.plain_folder",
    "harness.worlds.boxed.disk.protocol": "harness.backends.boxes.disk.protocol",
    "harness.worlds.boxed.disk.requests": "harness.backends.boxes.disk.requests",
    "harness.worlds.boxed.disk.server": "harness.backends.boxes.disk.server",
    "harness.worlds.boxed.disk.unsynced": "harness.backends.boxes.disk.unsynced",
    "harness.worlds.boxed.disk.volume": "harness.backends.boxes.disk.volume",
    "harness.worlds.boxed.machine": "harness.backends.boxes.machine",
    "harness.worlds.boxed.namespaces": "harness.backends.boxes.namespaces",
    "harness.worlds.boxed.netlink": "harness.backends.boxes.netlink",
    "harness.worlds.boxed.network": "harness.backends.boxes.network",
    "harness.worlds.boxed.node": "harness.backends.boxes.node",
    "harness.worlds.boxed.orders": "harness.backends.boxes.orders",
    "harness.worlds.boxed.supervisor": "harness.backends.boxes.supervisor",
    "harness.worlds.boxed.switch": "harness.backends.boxes.switch",
    "harness.worlds.boxed.world": "harness.backends.boxes.world",
    "harness.worlds.linux": "harness.backends.linux",
    "harness.worlds.lockstep": "harness.paxos.backends.lockstep",
    "harness.worlds.lockstep.agent": "harness.paxos.backends.lockstep.agent",
    "harness.worlds.lockstep.talk": "harness.paxos.backends.lockstep.talk",
    "harness.worlds.lockstep.world": "harness.paxos.backends.lockstep.world",
    "harness.worlds.maelstrom": "harness.backends.maelstrom",
    "harness.worlds.maelstrom.host": "harness.backends.maelstrom.host",
    "harness.worlds.maelstrom.program": "harness.backends.maelstrom.program",
    "harness.worlds.maelstrom.silence": "harness.backends.maelstrom.silence",
    "harness.worlds.maelstrom.world": "harness.backends.maelstrom.world",
    "harness.worlds.memory": "harness.backends.memory",
    "harness.worlds.newest_record": "harness.paxos.backends.newest_record",
    "harness.worlds.output": "harness.backends.output",
    "harness.worlds.process_world": "harness.backends.process_world",
    "harness.worlds.real": "harness.paxos.backends.real",
    "harness.worlds.real.agent_process": "harness.paxos.backends.real.agent_process",
    "harness.worlds.real.cluster": "harness.paxos.backends.real.cluster",
    "harness.worlds.real.launcher": "harness.paxos.backends.real.launcher",
    "harness.worlds.real.orders": "harness.paxos.backends.real.orders",
    "harness.worlds.real.power": "harness.paxos.backends.real.power",
    "harness.worlds.real.recorder": "harness.paxos.backends.real.recorder",
    "harness.worlds.real.switchboard": "harness.paxos.backends.real.switchboard",
    "harness.worlds.rot": "harness.paxos.backends.rot",
    "harness.worlds.same_code": "harness.backends.same_code",
    "harness.worlds.served": "harness.backends.served",
    "harness.worlds.set_up": "harness.backends.set_up",
    "harness.worlds.simulated": "harness.paxos.backends.simulated",
    "harness.worlds.simulated.clock": "harness.paxos.backends.simulated.clock",
    "harness.worlds.simulated.cluster": "harness.paxos.backends.simulated.cluster",
    "harness.worlds.simulated.disk": "harness.paxos.backends.simulated.disk",
    "harness.worlds.simulated.faults": "harness.paxos.backends.simulated.faults",
    "harness.worlds.simulated.loop": "harness.paxos.backends.simulated.loop",
    "harness.worlds.simulated.network": "harness.paxos.backends.simulated.network",
    "harness.worlds.simulated.operator": "harness.paxos.backends.simulated.operator",
    "harness.worlds.simulated.pages": "harness.paxos.backends.simulated.pages",
    "harness.worlds.simulated.process": "harness.paxos.backends.simulated.process",
    "harness.worlds.simulated.processor": "harness.paxos.backends.simulated.processor",
    "harness.worlds.simulated.rehearsal": "harness.paxos.backends.simulated.rehearsal",
    "harness.worlds.simulated.seen_messages": "harness.paxos.backends.simulated.seen_messages",
    "harness.worlds.simulated.sized_network": "harness.paxos.backends.simulated.sized_network",
    "harness.worlds.simulated.world": "harness.paxos.backends.simulated.world",
    "harness.worlds.with_load": "harness.backends.with_load",
    "harness.checkers.formats": "harness.histories",
    "harness.checkers.formats.answers": "harness.histories.answers",
    "harness.checkers.formats.completions": "harness.histories.completions",
    "harness.checkers.formats.edn": "harness.histories.edn",
    "harness.checkers.formats.edn_layout": "harness.histories.edn_layout",
    "harness.checkers.formats.etcd_report": "harness.histories.etcd_report",
    "harness.checkers.formats.events": "harness.histories.events",
    "harness.checkers.formats.export": "harness.histories.export",
    "harness.checkers.formats.faults": "harness.histories.faults",
    "harness.checkers.formats.fields": "harness.histories.fields",
    "harness.checkers.formats.files": "harness.histories.files",
    "harness.checkers.formats.frozen_types": "harness.histories.frozen_types",
    "harness.checkers.formats.jepsen_edn": "harness.histories.jepsen_edn",
    "harness.checkers.formats.jepsen_log": "harness.histories.jepsen_log",
    "harness.checkers.formats.keys": "harness.histories.keys",
    "harness.checkers.formats.long_registers": "harness.histories.long_registers",
    "harness.checkers.formats.meaning": "harness.histories.meaning",
    "harness.checkers.formats.native": "harness.histories.native",
    "harness.checkers.formats.order": "harness.histories.order",
    "harness.checkers.formats.pairing": "harness.histories.pairing",
    "harness.checkers.formats.prefixed": "harness.histories.prefixed",
    "harness.checkers.formats.reader": "harness.histories.reader",
    "harness.checkers.formats.records": "harness.histories.records",
    "harness.checkers.formats.registry": "harness.histories.registry",
    "harness.checkers.formats.source": "harness.histories.source",
    "harness.checkers.formats.table": "harness.histories.table",
    "harness.checkers.formats.task": "harness.histories.task",
    "harness.checkers.formats.times": "harness.histories.times",
    "harness.checkers.formats.unfolded": "harness.histories.unfolded",
    "harness.mutation.real_bugs": "harness.known_bugs",
    "harness.mutation.real_bugs.matrix": "harness.known_bugs.matrix",
    "harness.mutation.real_bugs.page": "harness.known_bugs.page",
    "harness.mutation.real_bugs.rows": "harness.known_bugs.rows",
    "harness.mutation.real_bugs.state": "harness.known_bugs.state",
    "harness.mutation.real_bugs.trial": "harness.known_bugs.trial",
    "harness.checkers.online": "harness.paxos.oracles",
    "harness.checkers.online.acceptor_memory": "harness.paxos.oracles.acceptor_memory",
    "harness.checkers.online.all_oracles": "harness.paxos.oracles.all_oracles",
    "harness.checkers.online.answers": "harness.paxos.oracles.answers",
    "harness.checkers.online.ballots": "harness.paxos.oracles.ballots",
    "harness.checkers.online.catch_ups": "harness.paxos.oracles.catch_ups",
    "harness.checkers.online.checksums": "harness.paxos.oracles.checksums",
    "harness.checkers.online.comparisons": "harness.paxos.oracles.comparisons",
    "harness.checkers.online.confirmations": "harness.paxos.oracles.confirmations",
    "harness.checkers.online.confirmed_snapshots": "harness.paxos.oracles.confirmed_snapshots",
    "harness.checkers.online.counted_promises": "harness.paxos.oracles.counted_promises",
    "harness.checkers.online.counted_votes": "harness.paxos.oracles.counted_votes",
    "harness.checkers.online.decisions": "harness.paxos.oracles.decisions",
    "harness.checkers.online.durable_promises": "harness.paxos.oracles.durable_promises",
    "harness.checkers.online.durable_votes": "harness.paxos.oracles.durable_votes",
    "harness.checkers.online.elections": "harness.paxos.oracles.elections",
    "harness.checkers.online.electorate": "harness.paxos.oracles.electorate",
    "harness.checkers.online.epochs": "harness.paxos.oracles.epochs",
    "harness.checkers.online.floors": "harness.paxos.oracles.floors",
    "harness.checkers.online.gone_learners": "harness.paxos.oracles.gone_learners",
    "harness.checkers.online.heartbeats": "harness.paxos.oracles.heartbeats",
    "harness.checkers.online.leaderships": "harness.paxos.oracles.leaderships",
    "harness.checkers.online.leases": "harness.paxos.oracles.leases",
    "harness.checkers.online.lost_memory": "harness.paxos.oracles.lost_memory",
    "harness.checkers.online.malformed": "harness.paxos.oracles.malformed",
    "harness.checkers.online.member_changes": "harness.paxos.oracles.member_changes",
    "harness.checkers.online.memberships": "harness.paxos.oracles.memberships",
    "harness.checkers.online.open_slots": "harness.paxos.oracles.open_slots",
    "harness.checkers.online.operator_answers": "harness.paxos.oracles.operator_answers",
    "harness.checkers.online.oracle": "harness.paxos.oracles.oracle",
    "harness.checkers.online.promises": "harness.paxos.oracles.promises",
    "harness.checkers.online.reads": "harness.paxos.oracles.reads",
    "harness.checkers.online.recall": "harness.paxos.oracles.recall",
    "harness.checkers.online.retransmissions": "harness.paxos.oracles.retransmissions",
    "harness.checkers.online.returned_votes": "harness.paxos.oracles.returned_votes",
    "harness.checkers.online.situations": "harness.paxos.oracles.situations",
    "harness.checkers.online.votes": "harness.paxos.oracles.votes",
    "harness.mutation": "harness.paxos.mutation",
    "harness.mutation.aim": "harness.paxos.mutation.aim",
    "harness.mutation.confirmation": "harness.paxos.mutation.confirmation",
    "harness.mutation.document": "harness.paxos.mutation.document",
    "harness.mutation.gate": "harness.paxos.mutation.gate",
    "harness.mutation.matrix": "harness.paxos.mutation.matrix",
    "harness.mutation.override_calls": "harness.paxos.mutation.override_calls",
    "harness.mutation.page": "harness.paxos.mutation.page",
    "harness.mutation.power": "harness.paxos.mutation.power",
    "harness.mutation.pure_rules": "harness.paxos.mutation.pure_rules",
    "harness.mutation.record": "harness.paxos.mutation.record",
    "harness.mutation.state": "harness.paxos.mutation.state",
    "harness.mutation.summary": "harness.paxos.mutation.summary",
    "harness.mutation.trial": "harness.paxos.mutation.trial",
    "harness.systems.multi_paxos": "harness.paxos.system",
    "harness.workloads.mixed": "harness.paxos.workload",
    "harness.checkers.recorded.agreement": "harness.paxos.checkers.agreement",
    "harness.checkers.recorded.applied_order": "harness.paxos.checkers.applied_order",
    "harness.checkers.recorded.completeness": "harness.paxos.checkers.completeness",
    "harness.checkers.recorded.crashes": "harness.paxos.checkers.crashes",
    "harness.checkers.recorded.durability": "harness.paxos.checkers.durability",
    "harness.checkers.recorded.exactly_once": "harness.paxos.checkers.exactly_once",
    "harness.checkers.recorded.invariants": "harness.paxos.checkers.invariants",
    "harness.checkers.recorded.liveness": "harness.paxos.checkers.liveness",
    "harness.checkers.recorded.local_reads": "harness.paxos.checkers.local_reads",
    "harness.checkers.recorded.sessions": "harness.paxos.checkers.sessions",
    "harness.checkers.recorded.validity": "harness.paxos.checkers.validity",
    "harness.checkers.recorded.witness": "harness.paxos.checkers.witness",
    "harness.checkers.endgame": "harness.paxos.checkers.endgame",
    "harness.checkers.last_members": "harness.paxos.checkers.last_members",
    "harness.checkers.positions": "harness.paxos.checkers.positions",
    "harness.clients.malformed": "harness.paxos.clients.malformed",
    "harness.clients.open_loop": "harness.paxos.clients.open_loop",
    "harness.clients.operator": "harness.paxos.clients.operator",
    "harness.clients.process": "harness.paxos.clients.process",
    "harness.search.hypothesis_machine": "harness.paxos.hypothesis_machine",
    "harness.search.confirm": "harness.paxos.confirm",
    "harness.regression.costs": "harness.paxos.costs",
    "harness.runs.simulated_run": "harness.paxos.simulated_run",
    "nemesis.strategies.aimed": "harness.paxos.strategies.aimed",
    "nemesis.strategies.brink": "harness.paxos.strategies.brink",
    "nemesis.strategies.castaway": "harness.paxos.strategies.castaway",
    "nemesis.strategies.checksums": "harness.paxos.strategies.checksums",
    "nemesis.strategies.coup": "harness.paxos.strategies.coup",
    "nemesis.strategies.doubt": "harness.paxos.strategies.doubt",
    "nemesis.strategies.echo": "harness.paxos.strategies.echo",
    "nemesis.strategies.epochs": "harness.paxos.strategies.epochs",
    "nemesis.strategies.forgetful": "harness.paxos.strategies.forgetful",
    "nemesis.strategies.gaps": "harness.paxos.strategies.gaps",
    "nemesis.strategies.hangover": "harness.paxos.strategies.hangover",
    "nemesis.strategies.heavy": "harness.paxos.strategies.heavy",
    "nemesis.strategies.heir": "harness.paxos.strategies.heir",
    "nemesis.strategies.laggard": "harness.paxos.strategies.laggard",
    "nemesis.strategies.legacy": "harness.paxos.strategies.legacy",
    "nemesis.strategies.long_promise": "harness.paxos.strategies.long_promise",
    "nemesis.strategies.malformed": "harness.paxos.strategies.malformed",
    "nemesis.strategies.margins": "harness.paxos.strategies.margins",
    "nemesis.strategies.members": "harness.paxos.strategies.members",
    "nemesis.strategies.molasses": "harness.paxos.strategies.molasses",
    "nemesis.strategies.multi_ops": "harness.paxos.strategies.multi_ops",
    "nemesis.strategies.palimpsest": "harness.paxos.strategies.palimpsest",
    "nemesis.strategies.portfolio": "harness.paxos.strategies.portfolio",
    "nemesis.strategies.power_sweep": "harness.paxos.strategies.power_sweep",
    "nemesis.strategies.reads": "harness.paxos.strategies.reads",
    "nemesis.strategies.relapse": "harness.paxos.strategies.relapse",
    "nemesis.strategies.relay": "harness.paxos.strategies.relay",
    "nemesis.strategies.scatter": "harness.paxos.strategies.scatter",
    "nemesis.strategies.schism": "harness.paxos.strategies.schism",
    "nemesis.strategies.second_try": "harness.paxos.strategies.second_try",
    "nemesis.strategies.sizes": "harness.paxos.strategies.sizes",
    "nemesis.strategies.succession": "harness.paxos.strategies.succession",
    "nemesis.strategies.together": "harness.paxos.strategies.together",
    "nemesis.strategies.twins": "harness.paxos.strategies.twins",
    "nemesis.strategies.untimely": "harness.paxos.strategies.untimely",
    "nemesis.strategies.usurp": "harness.paxos.strategies.usurp",
    "harness.checkers.outside": "harness.checkers.blackbox",
    "harness.checkers.outside.consistency": "harness.checkers.blackbox.consistency",
    "harness.checkers.outside.facts": "harness.checkers.blackbox.facts",
    "harness.checkers.outside.lost_from_queues": "harness.checkers.blackbox.lost_from_queues",
    "harness.checkers.outside.lost_writes": "harness.checkers.blackbox.lost_writes",
    "harness.checkers.outside.protocol": "harness.checkers.blackbox.protocol",
    "harness.checkers.outside.recovery": "harness.checkers.blackbox.recovery",
    "harness.checkers.outside.set_up": "harness.checkers.blackbox.set_up",
    "harness.checkers.outside.whole": "harness.checkers.blackbox.whole",
    "harness.runs.system_run": "harness.runs.black_box",
    "harness.checkers.misled": "harness.paxos.checkers.misled",
}
"""Old path -> where the module is now."""


class _AtItsNewPlace(Loader):
    """Puts the module that has moved under its old name as well."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(MOVED[module.__name__])

    def get_code(self, name: str) -> CodeType | None:
        """For ``python -m``."""
        spec = find_spec(MOVED[name])
        assert spec is not None
        code: CodeType | None = spec.loader.get_code(MOVED[name])  # type: ignore[union-attr]
        return code


class _Finder(MetaPathFinder):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        now = find_spec(MOVED[fullname]) if fullname in MOVED else None
        return None if now is None else ModuleSpec(fullname, _AtItsNewPlace(), origin=now.origin)


def keep_old_paths() -> None:
    """From now on what is in ``MOVED`` can be imported at its old path.

    The finder goes first: the path finder would load a second copy of a module whose whole package has moved.
    """
    if not any(isinstance(finder, _Finder) for finder in sys.meta_path):
        sys.meta_path.insert(0, _Finder())


def names_of(module: str) -> Callable[[str], Any]:
    """A ``__getattr__`` for a package that has taken the name of a module that moved into it."""

    def find(name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        try:
            return getattr(import_module(module), name)
        except AttributeError:
            raise AttributeError(f"{module} has no {name!r}") from None

    return find


RENAMED = {
    "harness.checkers.registry": {
        name: f"harness.paxos.checkers.registry:{name}" for name in ("MODULES", "CHECKERS", "SIMULATED")
    },
    "harness.histories.edn": {"events": "harness.histories.jepsen_edn:client_events"},
    "harness.histories.events": {name: f"harness.histories.pairing:{name}" for name in ("collect", "of_one_client")},
    "nemesis.faults.fault": {"Kind": "nemesis.faults.kind:Kind"},
    "harness.runs.run": {
        "BOXED": "harness.backends.registry:BOXED",
        "CLIENTS_PER_PROCESS": "harness.paxos.backends.real.cluster:CLIENTS_PER_PROCESS",
        "CLIENT_PROCESSES_MAX": "harness.paxos.backends.real.cluster:CLIENT_PROCESSES_MAX",
        "client_processes": "harness.paxos.backends.real.cluster:client_processes",
        "REPORTED_NS": "harness.runs.progress:REPORTED_NS",
        "STEP_S": "harness.backends.process_world:STEP_S",
        "STOPPED_NS": "harness.backends.process_world:STOPPED_NS",
    },
    "harness.runs.black_box": {"SystemRun": "harness.runs.run:Run"},
}
"""Module -> released name -> ``module:name`` of what it means now."""


def keep_old_names(module: str) -> None:
    """Make the module's names in ``RENAMED`` available; they are imported on first use. Call it at the end of the module."""

    def find(name: str) -> Any:
        if name not in RENAMED[module]:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        home, _, new_name = RENAMED[module][name].partition(":")
        return getattr(import_module(home), new_name)

    vars(sys.modules[module])["__getattr__"] = find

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
    "harness.kill_matrix_page": "harness.mutation.page",
    "harness.matrix": "harness.mutation.matrix",
    "harness.matrix_confirmation": "harness.mutation.confirmation",
    "harness.matrix_document": "harness.mutation.document",
    "harness.matrix_gate": "harness.mutation.gate",
    "harness.matrix_record": "harness.mutation.record",
    "harness.override_calls": "harness.mutation.override_calls",
    "harness.power": "harness.mutation.power",
    "harness.pure_rules": "harness.mutation.pure_rules",
    "harness.campaign": "harness.search.campaign",
    "harness.confirm": "harness.search.confirm",
    "harness.dask_cluster": "harness.search.dask_cluster",
    "harness.hypothesis_machine": "harness.search.hypothesis_machine",
    "harness.interrupt": "harness.search.interrupt",
    "harness.shrink": "harness.search.shrink",
    "harness.shrunk": "harness.search.shrunk",
    "harness.time_limit": "harness.search.time_limit",
    "harness.judgement": "harness.runs.judgement",
    "harness.replay": "harness.search.replay",
    "harness.run": "harness.runs.run",
    "harness.simulated_run": "harness.runs.simulated_run",
    "harness.memory": "harness.backends.memory",
    "harness.cluster_setup": "harness.systems.multi_paxos",
    "harness.verdict": "harness.checkers.verdict",
    "harness.checkers.agreement": "harness.checkers.recorded.agreement",
    "harness.checkers.applied_order": "harness.checkers.recorded.applied_order",
    "harness.checkers.availability": "harness.checkers.recorded.availability",
    "harness.checkers.completeness": "harness.checkers.recorded.completeness",
    "harness.checkers.crashes": "harness.checkers.recorded.crashes",
    "harness.checkers.durability": "harness.checkers.recorded.durability",
    "harness.checkers.evidence": "harness.checkers.recorded.evidence",
    "harness.checkers.exactly_once": "harness.checkers.recorded.exactly_once",
    "harness.checkers.invariants": "harness.checkers.recorded.invariants",
    "harness.checkers.linearizable": "harness.checkers.recorded.linearizable",
    "harness.checkers.liveness": "harness.checkers.recorded.liveness",
    "harness.checkers.local_reads": "harness.checkers.recorded.local_reads",
    "harness.checkers.sessions": "harness.checkers.recorded.sessions",
    "harness.checkers.validity": "harness.checkers.recorded.validity",
    "harness.checkers.witness": "harness.checkers.recorded.witness",
    "harness.checkers.answers": "harness.checkers.online.answers",
    "harness.checkers.ballots": "harness.checkers.online.ballots",
    "harness.checkers.catch_ups": "harness.checkers.online.catch_ups",
    "harness.checkers.counted": "harness.checkers.online.counted_votes",
    "harness.checkers.decisions": "harness.checkers.online.decisions",
    "harness.checkers.durable_promises": "harness.checkers.online.durable_promises",
    "harness.checkers.durable_votes": "harness.checkers.online.durable_votes",
    "harness.checkers.elections": "harness.checkers.online.elections",
    "harness.checkers.heard": "harness.checkers.online.counted_promises",
    "harness.checkers.heartbeats": "harness.checkers.online.heartbeats",
    "harness.checkers.leaderships": "harness.checkers.online.leaderships",
    "harness.checkers.open_slots": "harness.checkers.online.open_slots",
    "harness.checkers.oracle": "harness.checkers.online.oracle",
    "harness.checkers.promises": "harness.checkers.online.promises",
    "harness.checkers.recall": "harness.checkers.online.recall",
    "harness.checkers.retransmissions": "harness.checkers.online.retransmissions",
    "harness.checkers.returned_votes": "harness.checkers.online.returned_votes",
    "harness.checkers.situations": "harness.checkers.online.situations",
    "harness.checkers.told": "harness.checkers.online.acceptor_memory",
    "harness.checkers.votes": "harness.checkers.online.votes",
    "harness.worlds.simulated.hearsay": "harness.backends.simulated.seen_messages",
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
    "harness.worlds.lockstep": "harness.backends.lockstep",
    "harness.worlds.lockstep.agent": "harness.backends.lockstep.agent",
    "harness.worlds.lockstep.talk": "harness.backends.lockstep.talk",
    "harness.worlds.lockstep.world": "harness.backends.lockstep.world",
    "harness.worlds.maelstrom": "harness.backends.maelstrom",
    "harness.worlds.maelstrom.host": "harness.backends.maelstrom.host",
    "harness.worlds.maelstrom.program": "harness.backends.maelstrom.program",
    "harness.worlds.maelstrom.silence": "harness.backends.maelstrom.silence",
    "harness.worlds.maelstrom.world": "harness.backends.maelstrom.world",
    "harness.worlds.memory": "harness.backends.memory",
    "harness.worlds.newest_record": "harness.backends.newest_record",
    "harness.worlds.output": "harness.backends.output",
    "harness.worlds.process_world": "harness.backends.process_world",
    "harness.worlds.real": "harness.backends.real",
    "harness.worlds.real.agent_process": "harness.backends.real.agent_process",
    "harness.worlds.real.cluster": "harness.backends.real.cluster",
    "harness.worlds.real.launcher": "harness.backends.real.launcher",
    "harness.worlds.real.orders": "harness.backends.real.orders",
    "harness.worlds.real.power": "harness.backends.real.power",
    "harness.worlds.real.recorder": "harness.backends.real.recorder",
    "harness.worlds.real.switchboard": "harness.backends.real.switchboard",
    "harness.worlds.rot": "harness.backends.rot",
    "harness.worlds.same_code": "harness.backends.same_code",
    "harness.worlds.served": "harness.backends.served",
    "harness.worlds.set_up": "harness.backends.set_up",
    "harness.worlds.simulated": "harness.backends.simulated",
    "harness.worlds.simulated.clock": "harness.backends.simulated.clock",
    "harness.worlds.simulated.cluster": "harness.backends.simulated.cluster",
    "harness.worlds.simulated.disk": "harness.backends.simulated.disk",
    "harness.worlds.simulated.faults": "harness.backends.simulated.faults",
    "harness.worlds.simulated.loop": "harness.backends.simulated.loop",
    "harness.worlds.simulated.network": "harness.backends.simulated.network",
    "harness.worlds.simulated.operator": "harness.backends.simulated.operator",
    "harness.worlds.simulated.pages": "harness.backends.simulated.pages",
    "harness.worlds.simulated.process": "harness.backends.simulated.process",
    "harness.worlds.simulated.processor": "harness.backends.simulated.processor",
    "harness.worlds.simulated.rehearsal": "harness.backends.simulated.rehearsal",
    "harness.worlds.simulated.seen_messages": "harness.backends.simulated.seen_messages",
    "harness.worlds.simulated.sized_network": "harness.backends.simulated.sized_network",
    "harness.worlds.simulated.world": "harness.backends.simulated.world",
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

"""Keep modules that have moved since the first release importable under their old names.

``import harness.gate`` gives the module ``harness.regression.gate`` itself, not a copy, so patching either name affects
both. ``python -m`` works with old names too. Where a package now has the name of an old module (``harness.record``), its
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


def _into(old: str, new: str, modules: str) -> dict[str, str]:
    """Modules that moved from one package to another under the same name."""
    return {f"{old}.{name}": f"{new}.{name}" for name in modules.split()}


MOVED = {
    **_into("harness", "harness.paxos", "confirm hypothesis_machine mutation simulated_run"),
    **_into("harness", "harness.paxos.mutation", "matrix override_calls power pure_rules"),
    **_into("harness", "harness.record", "availability figures results state_file store"),
    **_into("harness", "harness.regression", "calibrate compare gate measure revisions"),
    **_into("harness", "harness.search", "campaign dask_cluster interrupt replay shrink shrunk time_limit"),
    **_into("harness.checkers", "harness.checkers.recorded", "availability evidence linearizable"),
    **_into(
        "harness.checkers",
        "harness.paxos.checkers",
        "agreement applied_order completeness crashes durability endgame exactly_once invariants last_members "
        "liveness local_reads misled positions sessions validity witness",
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
        "aimed brink castaway checksums coup doubt echo epochs forgetful gaps hangover heavy heir laggard legacy "
        "long_promise malformed margins members molasses multi_ops palimpsest portfolio power_sweep reads relapse "
        "relay scatter schism second_try sizes succession together twins untimely usurp",
    ),
    "harness.checkers.counted": "harness.paxos.oracles.counted_votes",
    "harness.checkers.formats": "harness.histories",
    "harness.checkers.heard": "harness.paxos.oracles.counted_promises",
    "harness.checkers.online": "harness.paxos.oracles",
    "harness.checkers.outside": "harness.checkers.blackbox",
    "harness.checkers.told": "harness.paxos.oracles.acceptor_memory",
    "harness.cli_reference": "harness.documents.commands",
    "harness.cluster_setup": "harness.paxos.system",
    "harness.doctor": "harness.commands.machine",
    "harness.judgement": "harness.runs.checking",
    "harness.kill_matrix_page": "harness.paxos.mutation.page",
    "harness.matrix_confirmation": "harness.paxos.mutation.confirmation",
    "harness.matrix_document": "harness.paxos.mutation.document",
    "harness.matrix_gate": "harness.paxos.mutation.gate",
    "harness.matrix_record": "harness.paxos.mutation.record",
    "harness.memory": "harness.backends.memory",
    "harness.mutants_document": "harness.documents.planted_bugs",
    "harness.mutation.real_bugs": "harness.known_bugs",
    "harness.regression.costs": "harness.paxos.costs",
    "harness.rules_document": "harness.documents.rules",
    "harness.run": "harness.runs.run",
    "harness.runs.simulated_run": "harness.paxos.simulated_run",
    "harness.runs.system_run": "harness.runs.black_box",
    "harness.sample_report": "harness.documents.sample_report",
    "harness.search.confirm": "harness.paxos.confirm",
    "harness.search.hypothesis_machine": "harness.paxos.hypothesis_machine",
    "harness.systems.multi_paxos": "harness.paxos.system",
    "harness.verdict": "harness.checkers.verdict",
    "harness.workloads.mixed": "harness.paxos.workload",
    "harness.worlds": "harness.backends",
    "harness.worlds.boxed": "harness.backends.boxes",
    "harness.worlds.simulated.hearsay": "harness.paxos.backends.simulated.seen_messages",
    "reports.compare_plot": "harness.regression.plot",
    "reports.gate": "harness.regression.decision",
    "reports.gate_text": "harness.regression.text",
    "harness.runs.judgement": "harness.runs.checking",
    "harness.clients.foreign_process": "harness.clients.processes",
    "harness.clients.foreign": "harness.clients.black_box",
    "nemesis.conductor": "nemesis.scheduler",
    "nemesis.patient_conductor": "nemesis.adaptive_scheduler",
    "harness.worlds.boxed.world": "harness.backends.boxes.cluster",
    "harness.worlds.maelstrom.world": "harness.backends.maelstrom.backend",
    "harness.worlds.process_world": "harness.backends.real_time",
    "harness.worlds.served": "harness.backends.boxes.backend",
}
"""Old path -> where the module is now. A package takes its modules along, except those that have a line of their own."""


def _new_path(old: str) -> str | None:
    if old in MOVED:
        return MOVED[old]
    package, _, name = old.rpartition(".")
    new_package = _new_path(package) if package else None
    return None if new_package is None else f"{new_package}.{name}"


class _AtItsNewPlace(Loader):
    """Puts the module that has moved under its old name as well."""

    def __init__(self, new: str) -> None:
        self._new = new

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._new)

    def get_code(self, name: str) -> CodeType | None:
        """For ``python -m``."""
        spec = find_spec(self._new)
        assert spec is not None
        code: CodeType | None = spec.loader.get_code(self._new)  # type: ignore[union-attr]
        return code


class _Finder(MetaPathFinder):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        new = _new_path(fullname)
        now = None if new is None else find_spec(new)
        return None if now is None else ModuleSpec(fullname, _AtItsNewPlace(now.name), origin=now.origin)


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


def _now_in(module: str, names: str) -> dict[str, str]:
    return {name: f"{module}:{name}" for name in names.split()}


RENAMED = {
    "harness.checkers.registry": {
        name: f"harness.paxos.checkers.registry:{name}" for name in ("MODULES", "CHECKERS", "SIMULATED")
    },
    "harness.histories.edn": {"events": "harness.histories.jepsen_edn:client_events"},
    "harness.histories.events": {name: f"harness.histories.pairing:{name}" for name in ("collect", "of_one_client")},
    "harness.search.shrink_by_trying": {"FEW": "harness.search.tactics:FEW_FAULTS"}
    | _now_in("harness.search.blackbox_tactics", "AFTERWARDS_NS GAP_NS WARM_UP_NS earlier")
    | _now_in("harness.search.recorded_runner", "DATA KINDS NO_DATA NO_RECOVERY"),
    "harness.search.shrink": _now_in(
        "harness.paxos.shrinking",
        "CANDIDATE_S CANDIDATE_TIMES LEAVE_OUT_REPLAYS MANY_FAULTS PATIENT_REPLAYS "
        "SEARCHED_FAULTS SEARCH_REPLAYS SEEDS TRIGGER_COUNT_MAX TRIGGER_KINDS",
    ),
    "harness.search.campaign": _now_in("harness.paxos.runners", "first_difference must_be_steady notes_of"),
    "harness.search.replay": _now_in(
        "harness.paxos.runners", "REAL_ELECTION_NS free in_real_time in_worker lockstep simulated"
    ),
    "harness.commands.run": _now_in("harness.paxos.planning", "LARGE_STATE_BYTES SEEDS_TRIED"),
    "harness.commands.options": _now_in("harness.search.time_limit", "LOAD_S loading"),
    "harness.commands.simulate": _now_in("harness.api.running", "REPORTS_AT_MOST")
    | _now_in("harness.commands.campaign_output", "SITUATIONS_AT_MOST"),
    "harness.backends.boxes.node": {
        "PROXIES": "harness.systems.incarnation:PROXIES",
        "SCRATCH_PLACES": "harness.backends.boxes.private_files:PRIVATE",
    },
    "harness.backends.boxes.supervisor": {
        "FDS_MAX": "harness.backends.boxes.orders:FDS_MAX",
        "SCRATCH": "harness.backends.boxes.private_files:SCRATCH_OPTIONS",
    },
    "nemesis.faults.fault": {"Kind": "nemesis.faults.kind:Kind"},
    "harness.runs.run": {
        "BOXED": "harness.backends.registry:BOXED",
        "CLIENTS_PER_PROCESS": "harness.paxos.backends.real.cluster:CLIENTS_PER_PROCESS",
        "CLIENT_PROCESSES_MAX": "harness.paxos.backends.real.cluster:CLIENT_PROCESSES_MAX",
        "client_processes": "harness.paxos.backends.real.cluster:client_processes",
        "REPORTED_NS": "harness.runs.progress:REPORTED_NS",
        "STEP_S": "harness.backends.real_time:STEP_S",
        "STOPPED_NS": "harness.backends.real_time:STOPPED_NS",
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


class FunctionAndModule:
    """A public function that has the name of a released module. Calling it calls the function; its other attributes are the
    module's."""

    def __init__(self, function: Callable[..., Any], module: str) -> None:
        copied = {name: getattr(function, name) for name in ("__name__", "__qualname__", "__doc__", "__module__")}
        vars(self).update(copied, __wrapped__=function, _module=module)

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self.__wrapped__(*arguments, **options)

    def __getattr__(self, name: str) -> Any:
        return names_of(vars(self).get("_module", ""))(name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(import_module(self._module), name, value)

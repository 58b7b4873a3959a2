"""The drafts with which the search begins, the smallest and likeliest first."""

from collections.abc import Iterator
from dataclasses import replace as changed
from itertools import islice

from msgspec.structs import replace

from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.programs.servers.specifications.scripting.draft import Aim, Draft, Overlaps, Source
from harness.programs.servers.specifications.scripting.origins import find_origins, with_created_keys
from harness.programs.servers.specifications.scripting.shared_ids import sharing_ids
from harness.programs.servers.specifications.scripting.transcript import RecordedCall, Transcript, read_transcript
from harness.programs.servers.specifications.workload import SpecifiedWorkload
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.settings import Between
from harness.workloads.catalogue import find_workload
from nemesis.plan import Plan
from nemesis.plan.client_script import KINDS_WITH_OWN_LOAD

FEW_CALLS = 6
RECENT_CHANGES = 30
MAX_TIDY_CALLS = 100
"""More calls keep their recorded times, since even gaps would make a long run."""
OTHER_SEEDS = 2
LOCAL_GUESSES = 3


def scriptable_faults(run: FailedRun) -> tuple[int, ...]:
    """The indexes of the suspected faults, without those that only shape the load. The script replaces those."""
    return tuple(index for index in run.suspects if run.plan.faults[index].kind not in KINDS_WITH_OWN_LOAD)


def workload_and_transcript(run: FailedRun) -> tuple[type[SpecifiedWorkload], Transcript]:
    """The workload and the calls of a run, which must have a record. A call that has created a key gets that key."""
    system_of(run.plan)  # the specification may be in the plan's copy of the system file
    workload = find_workload(run.attempt.specification)
    assert issubclass(workload, SpecifiedWorkload)
    recorded = read_transcript(run.attempt)
    return workload, Transcript(with_created_keys(workload.description, recorded.calls), recorded.violation)


def whole_run(run: FailedRun) -> Draft:
    """The draft with all calls up to the violation. The run must have a record."""
    workload, transcript = workload_and_transcript(run)
    queries = workload.queries_with(run.plan.workload.examples)
    proof = transcript.proof
    calls = _without_repeated_final_reads([call for call in transcript.calls if call.was_sent], proof)
    origins = find_origins(workload.description, queries, calls)
    source = Source(run, tuple(calls), tuple(call for call in proof if call in calls), origins, queries)
    before = tuple(call for call in calls if call.start_ns <= run.failed_ns or call in proof)
    return Draft(source, run.plan, before, scriptable_faults(run))


def _without_repeated_final_reads(calls: list[RecordedCall], proof: list[RecordedCall]) -> list[RecordedCall]:
    """Keep one copy of each final read, preferably the one in ``proof``. The harness repeats them at every node."""
    chosen: dict[str, RecordedCall] = {}
    for call in (*proof, *calls):
        if call.is_final:
            chosen.setdefault(repr((call.operation, call.arguments)), call)
    kept = set(chosen.values())
    return [call for call in calls if not call.is_final or call in kept]


def first_drafts(whole: Draft) -> Iterator[Draft]:
    source = whole.source
    accepted = [call for call in whole.calls if call.outcome != "fail" or call in source.proof]
    changes = [call for call in accepted if call.operation not in source.queries or call in source.proof]
    keys = {call.key for call in source.proof or accepted[-1:]}
    own = [call for call in changes if call.key in keys]
    cited = whole.with_calls(source.proof)
    key = whole.with_calls(own)
    struck = whole.with_calls([*own, *whole.interrupted(accepted)])
    is_race = not whole.faults
    for draft in (cited, key, struck):
        if not is_race and len(draft.calls) <= MAX_TIDY_CALLS:
            yield draft
        if is_race:
            yield changed(draft, overlaps=Overlaps.TOGETHER)
    yield changed(struck, overlaps=Overlaps.TOGETHER)
    yield from _with_related_keys(struck, changes)
    yield from _with_smallest_settings(whole, own, changes)
    yield _as_recorded(struck)
    yield changed(struck, aim=Aim.ANCHOR)
    yield changed(struck, later_occurrences=1)
    yield _as_recorded(whole.with_calls(changes))
    yield changed(_as_recorded(whole), aim=Aim.TIME)
    yield changed(struck, later_occurrences=2)
    yield changed(struck, names_nodes=True)
    for step in range(1, OTHER_SEEDS + 1):
        reseeded = replace(whole.base, seed=whole.base.seed + step)
        yield changed(struck, base=reseeded, overlaps=Overlaps.TOGETHER)
        yield changed(_as_recorded(whole), base=reseeded)


def local_drafts(whole: Draft) -> Iterator[Draft]:
    """For a run with many faults: the first drafts with only those that hit the changes which the violation cites."""
    source = whole.source
    changes = [call for call in source.proof if call.operation not in source.queries]
    yield from islice(first_drafts(changed(whole, faults=whole.faults_during(changes))), LOCAL_GUESSES)


def request_drafts(whole: Draft) -> Iterator[Draft]:
    """The failing key's calls, with only the faults that have struck a request while that key was the latest in use."""
    source = whole.source

    def has_failing_key(index: int) -> bool:
        earlier = [call for call in whole.calls if call.start_ns < whole.fired_ns(index)]
        return bool(earlier) and earlier[-1].key in source.failing_keys

    struck = changed(whole, faults=tuple(filter(has_failing_key, filter(whole.is_at_request, whole.faults))))
    if struck.faults:
        on_key = [call for call in whole.calls if call.key in source.failing_keys]
        needed = [*source.proof, *struck.interrupted(on_key)]
        changes = [call for call in on_key if call.operation not in source.queries and call.outcome != "fail"]
        uncut = changed(struck, base=replace(struck.base, final_power_cut=False))
        yield uncut.with_calls(needed)
        yield uncut.with_calls([*needed, *changes])
        yield changed(struck.with_calls(on_key), overlaps=Overlaps.RECORDED)


def related_keys(source: Source) -> set[str]:
    """The other keys whose changes share an id with a change of the failing key."""
    changes = [call for call in source.calls if call.operation not in source.queries]
    return {call.key for call in sharing_ids(changes, source.failing_keys)}


def _with_related_keys(struck: Draft, changes: list[RecordedCall]) -> Iterator[Draft]:
    keys = related_keys(struck.source)
    related = [call for call in changes if call.key in keys and not call.was_declined]
    draft = struck.with_calls([*struck.calls, *related])
    if related:
        yield draft if len(draft.calls) <= MAX_TIDY_CALLS else _as_recorded(draft)


def _as_recorded(draft: Draft) -> Draft:
    return changed(draft, overlaps=Overlaps.RECORDED, is_tidy=False, names_nodes=True)


def _with_smallest_settings(whole: Draft, own: list[RecordedCall], changes: list[RecordedCall]) -> Iterator[Draft]:
    """A bug may need enough changes to reach a checkpoint. A small setting brings that closer, but to another call.

    Another key may then show the damage, so these drafts end with the final reads of all their keys.
    """
    faults = [whole.base.faults[index] for index in whole.faults]
    aim = Aim.FIRST if any(fault.trigger for fault in faults) else Aim.CALL
    last_fault_ns = max(map(whole.fired_ns, whole.faults), default=whole.source.run.failed_ns)
    recent = [call for call in changes if call.start_ns <= last_fault_ns][-RECENT_CHANGES:]
    for calls in (own, [*recent, *whole.source.proof[:1]]):
        keys = {call.key for call in calls}
        reads = [call for call in whole.source.calls if call.is_final and call.operation in whole.source.queries]
        draft = whole.with_calls([*calls, *(call for call in reads if call.key in keys)])
        if len(calls) <= MAX_TIDY_CALLS:
            yield changed(draft, base=_smallest_settings(whole.base), aim=aim)


def _smallest_settings(plan: Plan) -> Plan:
    """Each setting that the system declares as a range gets its lowest value."""
    used = system_used(plan)
    declared = system_of(plan).settings
    lowest = {name: str(values.lowest) for name, values in declared.items() if isinstance(values, Between)}
    return replace(plan, system=replace(used, settings=used.settings | lowest))

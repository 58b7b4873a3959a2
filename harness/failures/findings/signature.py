"""The signature of a finding, and the rule that decides whether a failure belongs to it.

A signature is a symptom and a *cause*: the kinds of fault in the shrunk plan, with their sites. Causes are compared by
their effects, because a partition, a delay and a drop can all take a node away.

A failure belongs to a finding if it has the symptom, and the faults before it had every effect of the cause. If many
bugs could have that symptom, those faults must also offer no other explanation: a stale read after a clock jump is not
attributed to a finding that needs no clock jump, until shrinking has removed the jump.
"""

import re
from collections.abc import Iterable

import msgspec

from harness.failures.findings.symptoms import is_independent_of_faults, is_same, is_similar, is_specific
from nemesis.faults import Fault, Trait, has_trait, kinds_with
from nemesis.faults.interleave import named_places
from nemesis.plan.reproducer import Symptom
from nemesis.triggers import event_of
from nemesis.triggers.file_names import NUMBER
from nemesis.triggers.file_phases import split_anchor
from nemesis.triggers.single_call import fails_one_call, is_failed_call
from nemesis.triggers.sites import FILE, LINE, PREFIXES, moment_of, step_of

DISRUPTION = "disruption"
PAUSE = "pause"
RESTART = "restart"
POWER_LOSS = "power loss"
DISK_ERROR = "disk error"
WRONG_CLOCK = "wrong clock"
_PAUSING = Trait.FREEZES | Trait.HOLDS_THREADS | Trait.INTERRUPTS | Trait.SLOWS_DISK
_EFFECTS = {
    POWER_LOSS: kinds_with(Trait.CUTS_POWER, without=Trait.DAMAGES_DATA),
    RESTART: kinds_with(Trait.RESTARTS),
    PAUSE: kinds_with(_PAUSING),
    DISRUPTION: kinds_with(Trait.RESTARTS | _PAUSING),
    DISK_ERROR: kinds_with(Trait.FAILS_DISK_CALLS),
    WRONG_CLOCK: kinds_with(Trait.SHIFTS_CLOCK),
}
_DEVICES = {DISK_ERROR, WRONG_CLOCK}
_TIMING = {DISRUPTION, PAUSE}
_LOAD = kinds_with(Trait.ADDS_REQUESTS)


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One fault of a cause."""

    fault: str
    action: str = ""
    site: str = ""


Cause = tuple[Step, ...]


def _effects_of_kind(kind: str) -> set[str]:
    """The fault's effects on a node. Each irreversible kind is an effect of its own."""
    effects = {effect for effect, kinds in _EFFECTS.items() if kind in kinds}
    if has_trait(kind, Trait.IRREVERSIBLE):
        effects.add(kind)
    return effects or {DISRUPTION}


def cause_of(faults: Iterable[Fault]) -> Cause:
    steps = []
    for fault in faults:
        if fault.kind not in _LOAD:
            event = event_of(fault.trigger)
            places = named_places(fault.params)
            if len(places) == 1:
                (event,) = places
            site = event if event.startswith(PREFIXES) else ""
            if is_failed_call(fault) and not fails_one_call(fault):
                site = ""  # any of the later calls may be the one that matters
            steps.append(Step(fault.kind, str(fault.params.get("name", "")), site))
    return tuple(dict.fromkeys(steps))


class Signature(msgspec.Struct, frozen=True):
    symptoms: tuple[Symptom, ...]
    cause: Cause
    has_wildcards: bool = False
    """Whether a ``*`` in its messages stands for any text, as in the file of known findings."""

    def has_symptom(self, symptom: Symptom) -> bool:
        """An unusual cause identifies a bug well enough to accept any anomaly of the same kind."""
        compare = is_similar if _unusual(_effects(self.cause)) else is_same
        return any(compare(own, symptom, wildcards=self.has_wildcards) for own in self.symptoms)

    def explains(self, symptom: Symptom, before: Cause) -> bool:
        """Whether a failure belongs to this finding. ``before``: the faults that may have caused it."""
        if is_independent_of_faults(symptom) and not self.has_wildcards:  # a known finding must hide nothing new
            return self.has_symptom(symptom)
        if not is_specific(symptom) and _fail_other_calls(self.cause, before):
            return False
        needed = _traits(self.cause, symptom)
        present = _traits(before, symptom)
        has_no_other_cause = is_specific(symptom) or present - needed <= _TIMING
        return self.has_symptom(symptom) and needed <= present and has_no_other_cause

    def may_explain(self, symptom: Symptom, before: Cause) -> bool:
        """Whether the failure could turn out to belong to this finding once it is shrunk."""
        needed = _effects(self.cause)
        essential = _unusual(needed) or needed - _TIMING
        return self.has_symptom(symptom) and essential <= _effects(before)

    def allows(self, fault: Fault) -> bool:
        """Whether the fault does nothing that this finding's cause lacks, apart from disturbing the timing."""
        return _effects(cause_of([fault])) <= _effects(self.cause) | _TIMING

    def allows_site(self, fault: Fault) -> bool:
        """Whether the fault waits for no site that would set a failure apart from this finding."""
        return bool(_unusual(_effects(self.cause))) or _crash_sites(cause_of([fault])) <= _crash_sites(self.cause)

    def differs_from(self, other: Signature, *, are_reliable: bool) -> bool:
        """Whether the causes of two shrunk plans point to two bugs, although their symptom is the same.

        ``are_reliable``: both plans fail often. A plan that rarely fails owes more to luck than to its exact faults.
        """
        own_effects = _effects(self.cause)
        other_effects = _effects(other.cause)
        own_unusual = _unusual(own_effects)
        other_unusual = _unusual(other_effects)
        if own_effects & _DEVICES != other_effects & _DEVICES:
            return True
        if not any(map(is_specific, self.symptoms)) and _fail_other_calls(self.cause, other.cause):
            return True
        if own_unusual and other_unusual:
            return own_unusual.isdisjoint(other_unusual)
        if not are_reliable:
            return False
        return own_effects - _TIMING != other_effects - _TIMING or _are_far_apart(self.cause, other.cause)


def _traits(cause: Cause, symptom: Symptom) -> set[str]:
    """What is compared of a cause. Pauses and sites count only if nothing else identifies the bug."""
    effects = _effects(cause)
    if is_specific(symptom) or _unusual(effects):
        return effects - {PAUSE}
    return effects | _crash_sites(cause)


def _effects(cause: Cause) -> set[str]:
    effects = set()
    for step in cause:
        if step.action:
            effects.add(f"action {step.action}")
        elif step.fault not in _LOAD:
            effects |= _effects_of_kind(step.fault)
    return effects


def _unusual(effects: set[str]) -> set[str]:
    """The effects that few episodes have, such as a disk error, a wrong clock or an operator action."""
    return effects - _TIMING - {RESTART, POWER_LOSS}


def _crash_sites(cause: Cause) -> set[str]:
    """Where nodes crash or stall. A line counts as its file, because an edit moves it."""
    sites = set()
    for step in cause:
        if step.site.startswith(LINE):
            sites.add(re.sub(r":\d+$", "", step.site))
        elif step.site and has_trait(step.fault, Trait.RESTARTS):
            sites.add(step_of(split_anchor(step.site)[0]).replace(NUMBER, "*"))
    return sites


def _fail_other_calls(one: Cause, other: Cause) -> bool:
    """Whether both causes fail single calls, at different steps. Different code handles those errors."""
    own_steps = _failed_steps(one)
    other_steps = _failed_steps(other)
    return bool(own_steps and other_steps) and own_steps.isdisjoint(other_steps)


def _failed_steps(cause: Cause) -> set[str]:
    """Empty if a disk error may have hit any step."""
    sites = [step.site for step in cause if has_trait(step.fault, Trait.FAILS_DISK_CALLS)]
    return set(map(step_of, sites)) if all(map(moment_of, sites)) else set()


def _are_far_apart(one: Cause, other: Cause) -> bool:
    """Whether both causes strike in different source files, or at different data files."""
    for places_of in (_source_files, _data_files):
        own_places = places_of(one)
        other_places = places_of(other)
        if own_places and other_places and own_places.isdisjoint(other_places):
            return True
    return False


def _source_files(cause: Cause) -> set[str]:
    return {site for site in _crash_sites(cause) if site.startswith(LINE)}


def _data_files(cause: Cause) -> set[str]:
    """The purposes of the files at the crash sites.

    For example, it is "snap" for both `file:sync snap/*.tmp/meta` and `file:write snap.1`.
    """
    paths = (site.partition(" ")[2] for site in _crash_sites(cause) if site.startswith(FILE))
    return {re.split(r"/\*|[. ]", path)[0] for path in paths if path != "*"}

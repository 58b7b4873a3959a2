"""The signature of a finding, and the rule that decides whether a failure belongs to it.

A signature is a symptom and a *cause*: the kinds of fault in the shrunk plan, with their sites. Causes are compared by
their effects, because a partition, a delay and a drop can all take a node away.

* A failure belongs to a finding only if it has the symptom, and the faults before it had the effects of the cause.
* If many bugs could have that symptom, those faults must also offer no other explanation. A stale read after a clock
  jump is not attributed to a finding that needs no clock jump, until shrinking has removed the jump.
"""

import re
from collections.abc import Iterable

import msgspec

from harness.findings.symptoms import is_same, is_similar, is_specific
from nemesis.faults import Fault
from nemesis.faults.verify import VERIFY
from nemesis.reproducer import Symptom
from nemesis.sites import FILE, LINE, PREFIXES
from nemesis.triggers import event_of

DISRUPTION = "disruption"
PAUSE = "pause"
RESTART = "restart"
POWER_LOSS = "power loss"
DISK_ERROR = "disk error"
WRONG_CLOCK = "wrong clock"
_EFFECTS = {
    "power": {POWER_LOSS, RESTART, DISRUPTION},
    **{kind: {RESTART, DISRUPTION} for kind in ("kill", "terminate")},
    **{kind: {kind, RESTART, DISRUPTION} for kind in ("upgrade", "wipe", "corrupt")},
    **{kind: {PAUSE, DISRUPTION} for kind in ("pause", "stall", "stutter", "slow_sync")},
    **{kind: {DISK_ERROR} for kind in ("sync_error", "io_error", "disk_full")},
    **{kind: {WRONG_CLOCK} for kind in ("clock_jump", "clock_drift")},
    **{kind: {kind} for kind in ("members", "rot")},
}
"""Fault kind -> what it does to a node. Any other kind is only a disruption."""
_DEVICES = {DISK_ERROR, WRONG_CLOCK}
_TIMING = {DISRUPTION, PAUSE}
_LOAD = (VERIFY, "surge")


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One fault of a cause."""

    fault: str
    action: str = ""
    site: str = ""


Cause = tuple[Step, ...]


def cause_of(faults: Iterable[Fault]) -> Cause:
    steps = []
    for fault in faults:
        if fault.kind not in _LOAD:
            event = event_of(fault.trigger)
            site = event if event.startswith(PREFIXES) else ""
            steps.append(Step(fault.kind, str(fault.params.get("name", "")), site))
    return tuple(dict.fromkeys(steps))


class Signature(msgspec.Struct, frozen=True):
    symptoms: tuple[Symptom, ...]
    cause: Cause

    def has_symptom(self, symptom: Symptom) -> bool:
        """A cause that is out of the ordinary identifies a bug well enough to accept any anomaly of the same kind."""
        compare = is_similar if _unusual(_effects(self.cause)) else is_same
        return any(compare(own, symptom) for own in self.symptoms)

    def may_explain(self, symptom: Symptom, before: Cause) -> bool:
        """Whether the failure could turn out to belong to this finding once it is shrunk."""
        needed = _effects(self.cause)
        essential = _unusual(needed) or needed - _TIMING  # as in ``explains``
        return self.has_symptom(symptom) and essential <= _effects(before)

    def allows(self, fault: Fault) -> bool:
        """Whether the fault does nothing that this finding's cause lacks, apart from disturbing the timing."""
        return _effects(cause_of([fault])) <= _effects(self.cause) | _TIMING

    def allows_site(self, fault: Fault) -> bool:
        """Whether the fault waits for no site that would set a failure apart from this finding."""
        return bool(_unusual(_effects(self.cause))) or _crash_sites(cause_of([fault])) <= _crash_sites(self.cause)

    def explains(self, symptom: Symptom, before: Cause) -> bool:
        """Whether a failure belongs to this finding. ``before``: the faults that may have caused it."""
        if not self.has_symptom(symptom):
            return False
        needed = _effects(self.cause)
        present = _effects(before)
        if is_specific(symptom):  # the symptom identifies the bug, so further faults do not matter
            return (_unusual(needed) or needed & {POWER_LOSS}) <= present
        if _unusual(needed):  # the cause identifies it, unless something else could explain the failure too
            has_extra_power_loss = POWER_LOSS in present - needed
            return _unusual(needed) == _unusual(present) and not has_extra_power_loss
        # Neither does, so the effects and the sites must match.
        extra = present - needed - _TIMING
        if extra or not needed <= present:
            return False
        return _crash_sites(self.cause) == _crash_sites(before)

    def explains_all_but_actions(self, symptom: Symptom, before: Cause) -> bool:
        """Whether only operator actions set the failure apart from a finding that needs a broken disk or clock.

        An action often just brings about an ordinary event, such as an election. The failure belongs to this finding if
        it needs that broken device too, which only further runs can show.
        """
        needs_device = any(breaks_device(step.fault) for step in self.cause)
        has_same_symptom = any(is_same(own, symptom) for own in self.symptoms)
        return needs_device and has_same_symptom and self.explains(symptom, self.without_other_actions(before))

    def without_other_actions(self, cause: Cause) -> Cause:
        own = {step.action for step in self.cause}
        return tuple(step for step in cause if not step.action or step.action in own)

    def differs_from(self, other: "Signature", *, are_reliable: bool) -> bool:
        """Whether the causes of two shrunk plans point to two bugs, although their symptom is the same.

        ``are_reliable``: both plans fail often. A plan that rarely fails owes more to luck than to its exact faults.
        """
        own_effects = _effects(self.cause)
        other_effects = _effects(other.cause)
        own_unusual = _unusual(own_effects)
        other_unusual = _unusual(other_effects)
        if own_effects & _DEVICES != other_effects & _DEVICES:
            return True
        if own_unusual and other_unusual:
            return own_unusual.isdisjoint(other_unusual)
        if not are_reliable:
            return False
        return own_effects - _TIMING != other_effects - _TIMING or _are_far_apart(self.cause, other.cause)


def breaks_device(kind: str) -> bool:
    """Whether a fault of this kind makes a disk fail, or a clock wrong."""
    return not _DEVICES.isdisjoint(_EFFECTS.get(kind, ()))


def _effects(cause: Cause) -> set[str]:
    effects = set()
    for step in cause:
        if step.action:
            effects.add(f"action {step.action}")
        else:
            effects |= _EFFECTS.get(step.fault, {DISRUPTION})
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
        elif step.site and RESTART in _EFFECTS.get(step.fault, ()):
            sites.add(step.site)
    return sites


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

"""What each member of ``Consensus`` means for the scope of its test, which the gate compares.

A test fails until a new member has an aspect here, or a reason why it cannot narrow the test.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any

from harness.programs.consensus.clients.submissions import FIRST_VALUE
from harness.programs.consensus.fault_model import fault_model
from harness.programs.consensus.system import LOAD_HOOKS, load_hook, may_restart
from harness.record.pattern_search import all_matches, first_match
from harness.regression.system.scope import aspects, patterns, system_members
from harness.regression.system.scope.aspects import Aspect, Evidence, Loss
from harness.regression.system.scope.patterns import Fields, matched_only_by, quoted, varying_remainder
from harness.regression.system.scope.roles import per_role
from harness.systems.loading.hooks import roles_of
from harness.systems.system import Cluster, System
from nemesis.faults.partition import HELD
from nemesis.targets import majority_size


def _faults(system: System, cluster: Cluster) -> list[str]:
    model = fault_model(system, cluster)
    return [*model.applicable_kinds, *([f"{HELD} partition"] if HELD in model.in_flight else [])]


def _restarts(system: System, cluster: Cluster, role: str) -> int:
    return may_restart(system, cluster.with_role(role)[0])


def _may_be_down(system: System, cluster: Cluster, role: str) -> int:
    """Nodes that do not restart are limited by their quorum too."""
    model = fault_model(system, cluster)
    most = len(model.roles[role]) if _restarts(system, cluster, role) else model.spare(role)
    return min(most, model.max_down.get(role, most))


def _spare(system: System, cluster: Cluster, role: str) -> int:
    return fault_model(system, cluster).spare(role)


def _vote_quorum(system: System) -> int:
    """Only a run shows which roles vote, so the largest stands for them."""
    largest_role = max(roles_of(system).values(), default=system.nodes)
    return system.vote_quorum or majority_size(system.acceptors or largest_role)


def _checked_source(system: System, _: Cluster) -> list[str]:
    return ["values"] if load_hook(system) else []


def _wider_no_op(old: str, new: str, _: object) -> Iterator[Loss]:
    """A no-op may get another spelling, unless that fits more values, or a submitted one."""
    gained = matched_only_by(new, old, re.fullmatch)
    is_renamed = len(gained) <= len(matched_only_by(old, new, re.fullmatch)) and not re.fullmatch(new, str(FIRST_VALUE))
    if gained and not is_renamed:
        yield Loss(f"`no_op` now lets {quoted(gained[0])} be learned, although nobody submitted it")


def _items(system: System, _: Cluster) -> dict[str, str]:
    return {"items": system.items, "learned": system.learned}


def _fewer_items(old: Any, new: Any, evidence: Evidence | None) -> Iterator[Loss]:
    """Only the items of a learned value must have been submitted, so the rest of it goes unchecked."""
    if evidence is None or old["items"] == new["items"]:
        return
    matches = (first_match(re.compile(new["learned"]), f"{line.text}\n") for line in evidence.head.lines)
    values = {match.groupdict().get("value") or "" for match in matches if match}
    captured = {value: (_in_items(old["items"], value), _in_items(new["items"], value)) for value in sorted(values)}
    # A value without items is checked whole.
    batches = {value: (before or range(len(value)), after) for value, (before, after) in captured.items() if after}
    if value := varying_remainder(batches):
        yield Loss(f"`items` now leaves a part of the value {quoted(value)} unchecked")


def _in_items(pattern: str, value: str) -> set[int]:
    matches = all_matches(re.compile(pattern), value) if pattern else ()
    spans = (match.span("value" if match.groupdict().get("value") else 0) for match in matches)
    return {position for span in spans for position in range(*span)}


_VOTE = Fields(compared=("ballot", "value"), grouping=("instance", "agent"))
_PROMISE = Fields(compared=("ballot",), grouping=("instance", "agent"))
_DECISION = Fields(compared=("instance", "value"), grouping=("instance",))
_LEARNED = patterns.one_pattern("learned", _DECISION, roles="learner_roles")

ASPECTS: Sequence[Aspect] = (
    aspects.demands(
        "faults", system_members.NO_LONGER_INJECTED, _faults, ("excluded_faults", "lossy_links", "child_faults")
    ),
    per_role("restarts", "the {nodes} no longer restart", _restarts),
    per_role("max_down", "at most {new} {nodes} crash in a run, instead of {old}", _may_be_down),
    per_role("quorums", system_members.FEWER_SPARE, _spare, ["quorum_sizes"]),
    aspects.minimum("vote_quorum", _vote_quorum, ("vote_quorum", "acceptors")),
    aspects.excuses("waived", "the check `{}` is now waived"),
    aspects.switch("single_decree", narrower=True, effect="only one value must be decided"),
    aspects.switch("skips_instances", narrower=True, effect="a learner need not print each instance"),
    aspects.switch("needs_peers_to_start", narrower=True, effect="no fault comes while the cluster forms"),
    aspects.limit("start_delay_s"),
    aspects.demands("submitting", "the harness no longer submits {}", _checked_source, LOAD_HOOKS),
    system_members.load_aspect(LOAD_HOOKS),
    _LEARNED._replace(members=[*_LEARNED.members, "log_files"]),  # each pattern is compared if the files change
    patterns.one_pattern("promised", _PROMISE),
    patterns.one_pattern("accepted", _VOTE),
    patterns.one_pattern("submitted", Fields(compared=("value",))),
    patterns.one_pattern("received", Fields(compared=("value",))),
    Aspect("no_op", ["no_op"], lambda system, _: system.no_op, _wider_no_op),
    Aspect("items", ["items"], _items, _fewer_items, lambda value: [value["learned"]]),
    *system_members.SHARED,
    *system_members.WITH_CLIENTS,
)
ASPECTS_WITH_CLIENTS: Sequence[Aspect] = (*ASPECTS, system_members.OPERATIONS)

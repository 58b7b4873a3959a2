"""Plans for Hypothesis: ``@given(plans())``.

Every generated plan is valid, and plans shrink towards few, short, early, simple faults.

This is a separate module, so that other code need not import Hypothesis. Example::

    @given(plans(kinds=("kill", "partition"), most_faults=5))
    def test_my_cluster_survives(plan): ...
"""

from collections.abc import Sequence

import msgspec
from hypothesis import strategies as st
from hypothesis.errors import InvalidArgument

from nemesis.faults import KINDS, TARGETS, Fault, Parameter, ParameterSpec
from nemesis.faults.fault import LONGEST_NS
from nemesis.faults.messages import WITHIN
from nemesis.plan import MILLISECOND, SECOND, Cluster, Plan, members
from nemesis.plan.validation import rules_of
from nemesis.strategies.frame import cluster_of
from nemesis.strategies.moves import KINDS_AND_WEIGHTS, timeout_ns
from nemesis.triggers import BLACK_BOX_ONLY, WATCHABLE, ordinal


@st.composite
def plans(
    draw: st.DrawFn,
    *,
    base: Plan | None = None,
    kinds: Sequence[str] = tuple(KINDS_AND_WEIGHTS),
    most_faults: int = 12,
    longest_ns: int = 3 * SECOND,
    triggers: bool = True,
) -> Plan:
    """Generate the seed, cluster, duration and faults of a plan.

    If ``base`` is given, it supplies the cluster and all other settings. With ``triggers=False``, every fault starts at
    a fixed time.
    """
    if longest_ns < MILLISECOND:
        raise InvalidArgument(f"longest_ns={longest_ns} is less than a millisecond; it counts nanoseconds")
    shortest_ns = min(SECOND, longest_ns)
    origin = base or Plan()
    drawn = draw(st.sampled_from([cluster_of("collapsed", 3), cluster_of("collapsed", 5), cluster_of("classic", 3)]))
    plan = msgspec.structs.replace(
        origin,
        seed=draw(st.integers(0, 2**32 - 1)),
        strategy="hypothesis",
        cluster=origin.cluster if base else drawn,
        duration_ns=draw(st.integers(shortest_ns // MILLISECOND, longest_ns // MILLISECOND)) * MILLISECOND,
    )
    any_fault = faults(plan, kinds=kinds, triggers=triggers)
    return msgspec.structs.replace(plan, faults=tuple(draw(st.lists(any_fault, max_size=most_faults))))


@st.composite
def faults(
    draw: st.DrawFn, plan: Plan, *, kinds: Sequence[str] = tuple(KINDS_AND_WEIGHTS), triggers: bool = True
) -> Fault:
    """Generate one fault that is valid in ``plan`` and lasts up to eight election timeouts."""
    members_can_change = plan.cluster.deployment == "collapsed" and plan.heal == "all"
    allowed = [name for name in kinds if name != "members" or members_can_change]
    kind = KINDS[draw(st.sampled_from(allowed))]
    triggered = triggers and draw(st.booleans())
    shortest_ms = 1 if kind.lasts else 0
    length_ms = draw(st.integers(shortest_ms, 8 * timeout_ns(plan) // MILLISECOND))
    target = draw(targets(plan.cluster, it=triggered))
    at_ns = None
    trigger = None
    if triggered:
        trigger = draw(trigger_texts(plan.cluster))
    else:
        at_ns = draw(st.integers(0, plan.duration_ns // MILLISECOND - 1)) * MILLISECOND
    return Fault(
        kind.name,
        target,
        at_ns=at_ns,
        trigger=trigger,
        duration_ns=length_ms * MILLISECOND,
        params=draw(st.fixed_dictionaries({}, optional=_parameters(plan, kind.params))),
    )


def targets(cluster: Cluster, *, it: bool = False) -> st.SearchStrategy[str]:
    """Targets that exist in the cluster.

    ``it=True`` adds the target ``it`` (the node that fired the fault's trigger).
    """
    names = [name for name, _ in members(cluster)]
    roles = sorted({role for _, role in members(cluster)})
    left_out = {"leaders", "follower"} if it else {"leaders", "follower", "it"}
    choices = [target for target in TARGETS if ":" not in target and target not in left_out]
    choices += [f"agent:{name}" for name in names]
    choices += [f"role:{role}" for role in roles]
    return st.sampled_from(choices)


def trigger_texts(cluster: Cluster, most: int = 100) -> st.SearchStrategy[str]:
    """Triggers such as "3rd agent r0 accepted": the nth event of any node, one node or a role."""
    names = [name for name, _ in members(cluster)]
    roles = sorted({role for _, role in members(cluster)})
    who = st.sampled_from(["any", *(f"agent {name}" for name in names), *roles])
    return st.builds(
        lambda number, source, what: f"{ordinal(number)} {source} {what}",
        st.integers(1, most),
        who,
        st.sampled_from([kind for kind in WATCHABLE if kind not in BLACK_BOX_ONLY]),
    )


def _parameters(plan: Plan, specs: dict[str, ParameterSpec]) -> dict[str, st.SearchStrategy[Parameter]]:
    names = [name for name, _ in members(plan.cluster)]
    some_agent = st.sampled_from(["", *names])
    specs = rules_of(plan).allowed(specs)
    parameters = {name: some_agent if name in ("peer", "by") else _parameter(spec) for name, spec in specs.items()}
    parameters.pop("calls", None)  # it needs a trigger on a file call
    if parameters.pop("in_flight", None) is not None:  # it needs an episode
        del parameters["spread_ns"], parameters["window_ns"]
    return parameters


def _parameter(spec: ParameterSpec) -> st.SearchStrategy[Parameter]:
    if spec.choices:
        return st.sampled_from([choice for choice in spec.choices if choice != WITHIN])  # it needs a traced system
    if isinstance(spec.default, str):
        return st.just(spec.default)
    assert spec.lowest is not None and spec.highest is not None
    if spec is KINDS["clock_jump"].params["offset_ns"]:
        return st.integers(-LONGEST_NS, LONGEST_NS)  # jumps of centuries could add up to more than a clock holds
    if isinstance(spec.default, int):
        return st.integers(int(spec.lowest), int(spec.highest))
    return st.floats(spec.lowest, spec.highest, allow_nan=False)

"""Which feature of the search, such as power cuts, each symptom seems to need. That is known before any shrinking."""

from collections import Counter
from dataclasses import dataclass, field

from harness.failures.findings.signature import Cause
from harness.failures.findings.symptoms import is_same
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom
lazy from harness.programs.servers.storm.episode import stimulus_in
lazy from harness.programs.servers.storm.features import (
    BASIC_FEATURES,
    FORMING_FAULTS,
    LARGE_VALUES,
    features_of,
    likeliest_first,
    scenario_feature,
)


@dataclass
class _Failures:
    symptom: Symptom
    count: int = 0
    suspects: Counter[str] = field(default_factory=Counter)

    def culprit(self) -> str:
        """The feature that has preceded most of these failures, or "".

        A wrong guess corrects itself, because the symptom then recurs without that feature.
        """
        likely = [feature for feature in likeliest_first(self.suspects) if 2 * self.suspects[feature] > self.count]
        narrow = [feature for feature in likely if feature not in BASIC_FEATURES]
        return max(narrow or likely, key=self.suspects.__getitem__, default="")


class Blame:
    def __init__(self) -> None:
        self._by_symptom: list[_Failures] = []

    def add(self, symptom: Symptom, before: Cause, plan: Plan) -> None:
        """Count a failed run. ``before``: the faults that may have caused it."""
        failures = next((known for known in self._by_symptom if is_same(known.symptom, symptom)), None)
        if failures is None:
            failures = _Failures(symptom)
            self._by_symptom.append(failures)
        suspects = {feature for step in before for feature in features_of(step.fault, step.action, step.site)}
        last_episode = [fault for fault in plan.faults if fault.scenario == plan.faults[-1].scenario]
        if any(fault.while_forming for fault in last_episode):
            suspects.add(FORMING_FAULTS)
        if any(fault.params.get("value_bytes") for fault in last_episode):
            suspects.add(LARGE_VALUES)
        if last_episode and (stimulus := stimulus_in(last_episode[0].scenario)):
            suspects.add(scenario_feature(stimulus))
        failures.count += 1
        failures.suspects.update(suspects)

    def failures_by_feature(self) -> Counter[str]:
        blamed: Counter[str] = Counter()
        for failures in self._by_symptom:
            if feature := failures.culprit():
                blamed[feature] += failures.suspects[feature]
        return blamed

"""Orders scenarios by the changed lines that they execute."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from harness.regression.aim import BRANCH_WEIGHT
from harness.regression.changed_lines import Line


def claims_of(names: Sequence[str], executed: Mapping[str, Collection[int]], lines: Sequence[Line]) -> dict[str, float]:
    """Each scenario's claim on the time, in the order in which to measure them. Ties keep the order of ``names``.

    A line counts the less, the more of the earlier scenarios execute it. So each line is measured once before any is
    measured often. A scenario that ``executed`` lacks is assumed to execute the lines that most others do.
    """
    scenarios_by_line = Counter(index for indexes in executed.values() for index in indexes)
    usual = [index for index, scenarios in scenarios_by_line.items() if 2 * scenarios > len(executed)]
    waiting = {name: sorted(executed.get(name, usual)) for name in names}
    weights = [1.0 if line.changed else BRANCH_WEIGHT for line in lines]
    measured: Counter[int] = Counter()

    def claim(name: str) -> float:
        return sum(weights[index] / scenarios_by_line[index] / (1 + measured[index]) for index in waiting[name])

    claims = {}
    while waiting:
        best = max(waiting, key=lambda name: (claim(name), name not in executed or bool(executed[name])))
        claims[best] = claim(best)
        measured.update(waiting.pop(best))
    return claims

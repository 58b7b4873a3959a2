"""The scripts of the model tests follow the weights of their steps, and shrink to the steps that matter."""

from collections import Counter

import pytest
from hypothesis import Phase, find, given, settings

from tests.models.scripts import scripts, step


class Lopsided:
    """As in the real models, the rare steps come last, behind thousands of choices."""

    @step(weight=6, slot=range(25), value=range(20))
    def write(self, slot, value): ...

    @step(weight=3, duration=("short", "short", "long"))
    def wait(self, duration): ...

    @step()
    def restart(self): ...


@pytest.mark.slow
def test_steps_and_their_arguments_get_their_shares():
    drawn = []

    @settings(max_examples=200, phases=[Phase.generate])
    @given(scripts(Lopsided))
    def draw(script):
        drawn.extend(script)

    draw()
    names = Counter(one.name for one in drawn)
    shares = {name: times / len(drawn) for name, times in names.items()}
    assert shares == pytest.approx({"write": 0.6, "wait": 0.3, "restart": 0.1}, rel=0.25)
    late_writes = sum(one.name == "write" and one.arguments["slot"] >= 20 for one in drawn)
    assert late_writes / names["write"] == pytest.approx(1 / 5, rel=0.25)
    long_waits = sum(one.arguments == {"duration": "long"} for one in drawn)
    assert long_waits / names["wait"] == pytest.approx(1 / 3, rel=0.25)


@pytest.mark.slow
def test_failing_script_shrinks_to_the_steps_that_matter():
    def restarts_after_write(script):
        names = [one.name for one in script]
        return "write" in names and "restart" in names[names.index("write") :]

    shrunk = find(scripts(Lopsided), restarts_after_write, settings=settings(phases=[Phase.generate, Phase.shrink]))
    assert shrunk == [("write", {"slot": 0, "value": 0}), ("restart", {})]

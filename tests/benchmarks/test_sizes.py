"""How long clients waited after a kill."""

from benchmarks.sizes import silences_ns


def test_answers_that_were_on_their_way_do_not_hide_the_outage() -> None:
    answers = [95, 101, 140, 160, 180, 199, 201]
    assert silences_ns([100, 200], answers, period_ns=100) == [39], "after the second kill nobody was served again"

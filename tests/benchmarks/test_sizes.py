"""How long clients waited after a kill."""

from benchmarks.sizes import longest_pauses_ns


def test_in_flight_replies_do_not_hide_the_outage() -> None:
    answers = [95, 101, 140, 160, 180, 199, 201]
    assert longest_pauses_ns([100, 200], answers, period_ns=100) == [39], (
        "after the second kill nobody was served again"
    )

"""The progress lines of a command."""

import pytest

from harness.campaigns.tally import CampaignState
from harness.commands import progress
from harness.commands.progress import Terminal


@pytest.mark.parametrize("repeating", [0, 2])
def test_progress_says_when_runs_are_being_repeated(capsys, repeating):
    state = CampaignState()
    state.runs, state.repeating = 3, repeating
    Terminal(runs=10).campaign_progress(state)
    line = capsys.readouterr().err
    assert "3/10 runs" in line
    assert ("repeating 2 to check exact replay" in line) == bool(repeating)


def test_clock_goes_on_from_one_step_to_the_next(monkeypatch):
    shown = []
    monkeypatch.setattr(progress.DISPLAY, "show", shown.append)
    terminal = Terminal()
    terminal.busy("searching: 1 run")
    terminal.busy("searching: 2 runs")
    terminal.campaign_progress(CampaignState())
    terminal.busy("writing the reports")
    first, second, _, last = shown
    assert first.began_s == second.began_s < last.began_s

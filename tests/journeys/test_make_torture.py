"""The first command of the README, and of the Paxos tutorial."""

import re

import pytest

from tests.journeys.tutorial import MAKE_TORTURE

SHORTER = (
    "--old-file set-up TORTURE_RUN='--duration 30s --seed 1' TORTURE_ROLES='--duration 15s --seed 1' "
    "TORTURE_SIMULATE='--seed 0 --for 15s --lockstep 10'"
)


@pytest.mark.slow
def test_make_torture_passes_and_writes_the_reports_and_plots(user_in_clone):
    made = MAKE_TORTURE.follow(user_in_clone, {"make torture": SHORTER})["make torture"]
    assert made.text.count("✔ PASS") == 3
    assert {f"store/{part}latest/report.html" for part in ("", "roles/", "campaign/")} <= set(made.files)
    roles = (user_in_clone.folder / "store/roles/latest/report.html").read_text()
    assert re.search(r"l0: [\d,]+ slots learned, 0 not. l1: [\d,]+ slots learned, 0 not", roles)
    plots = re.findall(r"`(store/\S+\.png)`", MAKE_TORTURE.text)
    assert plots
    assert all((user_in_clone.folder / plot).is_file() for plot in plots)
    assert "✔ PASS" in user_in_clone.run("torture check").text

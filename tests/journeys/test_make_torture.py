"""The first command of the README, and of the Paxos tutorial."""

import re

import pytest

from tests.journeys.tutorial import MAKE_TORTURE

SHORTER = (
    "--old-file set-up SEED=1 TORTURE_ORDERS='--for 3s' TORTURE_RUN='--duration 25s' TORTURE_ROLES='--duration 20s' "
    "TORTURE_SIMULATE='--seed 0 --for 12s --lockstep 10'"
)


@pytest.mark.slow
def test_make_torture_passes_and_writes_the_reports_and_plots(user_in_clone):
    made = MAKE_TORTURE.follow(user_in_clone, {"make torture": SHORTER})["make torture"]
    lines = made.text.splitlines()
    assert lines[0].startswith("✔ PASS")
    assert len(lines) <= 21
    assert max(map(len, lines)) <= 80
    assert "make torture SEED=1" in lines[-1]
    stores = ("orders/campaign/", "", "roles/", "campaign/")
    store = user_in_clone.folder.resolve() / "store"
    assert "store/summary.html" in made.files
    page = (store / "summary.html").read_text()
    linked = {store / link for link in re.findall(r'<a href="([^"]+)"', page)}
    assert linked == {(store / part / "latest/report.html").resolve() for part in stores} | {store / "index.html"}
    assert page.count("data:image/png") == 6
    for cluster in ("three replicas", "separate roles"):
        # On an overloaded machine a fault can fall into an election, or start late. The screen must then say so.
        cost = r"[\d.]+ m?s, (all served|[\d,]+ unserved)"
        assert re.search(rf"{cluster}( +({cost}|missed the leader|not alone|too short)){{3}}", made.text)
        assert re.search(rf"{cluster} .*{cost}", made.text)
    replicas = (user_in_clone.folder / "store/latest/report.html").read_text()
    assert "acknowledged writes are all present" in replicas
    assert "Faults not tried" in replicas
    roles = (user_in_clone.folder / "store/roles/latest/report.html").read_text()
    assert re.search(r"l0: [\d,]+ slots learned, 0 not. l1: [\d,]+ slots learned, 0 not", roles)
    plots = re.findall(r"`(store/\S+\.png)`", MAKE_TORTURE.text)
    assert plots
    assert all((user_in_clone.folder / plot).is_file() for plot in plots)
    assert "✔ PASS" in user_in_clone.run("torture check").text

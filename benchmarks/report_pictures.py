"""Takes the manual's pictures of failed runs. Run it through `make pictures`; it needs Chromium and etcd 3.5."""

import base64
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.children import ROOT
from benchmarks.chromium import Browser

DOCS = ROOT / "docs"
WIDTH = 1100
WIDE = 1400
MARGIN = 20
STALE_READ = {
    "duration": "6s",
    "workload": {"rate": 60, "pinned": True},
    "faults": [{"kind": "partition", "target": "leader", "at": "2s", "duration": "3s"}],
}
DEAD_STREAM = ROOT / "benchmarks/hunt/etcd-dead-stream/plan.json"
OWN_PAXOS = ROOT / "harness/examples/own_paxos"
TAKES_LOWEST_VOTE = ("max(votes)[1]", "min(votes)[1]")
LEARNED = "    learned = "
WITH_VOTES = r"""    promised = r"promised (?P<instance>\d+) (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"
"""
EPISODES_PAGE = DOCS / "reference/episodes.md"
"""Its first plan makes three ballots meet."""
EXPLANATION_BOX = """(() => {
    const cause = document.querySelector("#cause");
    const top = document.querySelector("h1").getBoundingClientRect().top - 6;
    const trail = cause.querySelector(".trail").getBoundingClientRect();
    return {x: trail.left + scrollX, y: top + scrollY, width: trail.width, height: trail.bottom - top + 18};
})()"""
COUNTEREXAMPLE_BOX = """(() => {
    const title = document.querySelector("#counterexample h3").getBoundingClientRect();
    const diagram = document.querySelector("#counterexample .spacetime").getBoundingClientRect();
    const height = diagram.top - title.top;
    return {x: title.left + scrollX, y: title.top + scrollY, width: title.width, height};
})()"""
"""From the title down to the space-time diagram, which would make the picture too long."""


def failed_run(store: Path, plan: Path, *options: str) -> Path:
    """Run the plan in virtual time, and return the run's directory."""
    command = [sys.executable, "-m", "harness", "run", "--backend=virtual", f"--plan={plan}", f"--store={store}"]
    done = subprocess.run([*command, *options], capture_output=True, text=True, check=False)
    if done.returncode != 1:
        raise SystemExit(f"{plan} should fail, but ended with code {done.returncode}:\n{done.stdout}{done.stderr}")
    return store / "latest"


def disagreement_picture(scratch: Path) -> bytes:
    """The explanation for the example Paxos, if its proposers take the lowest of the reported votes."""
    folder = Path(shutil.copytree(OWN_PAXOS, scratch / "own_paxos"))
    agents = folder / "agents.py"
    agents.write_text(agents.read_text(encoding="utf-8").replace(*TAKES_LOWEST_VOTE), encoding="utf-8")
    system = folder / "my_paxos.py"
    system.write_text(system.read_text(encoding="utf-8").replace(LEARNED, WITH_VOTES + LEARNED), encoding="utf-8")
    plan = folder / "plan.json"
    three_ballots, *_ = re.findall(r"```json\n(.*?)```", EPISODES_PAGE.read_text(encoding="utf-8"), re.DOTALL)
    plan.write_text(three_ballots, encoding="utf-8")
    search = ["simulate", f"--system={system}", f"--plan={plan}", "--runs=50", "--fail-fast", "--shrink-for=0"]
    subprocess.run([sys.executable, "-m", "harness", *search, "--jobs=1"], cwd=folder, capture_output=True, check=False)
    run, *_ = (folder / "store/campaign/latest").glob("failure-*")
    subprocess.run([sys.executable, "-m", "harness", "explain", run], capture_output=True, check=True)
    return picture_of(run / "report.html", EXPLANATION_BOX, folder / "profile", WIDE)


def picture_of(report: Path, find_box: str, profile: Path, width: int = WIDTH) -> bytes:
    browser = Browser("chromium", profile)
    try:
        browser.open(report, width=width)
        box = browser.run(find_box)
        clip = {
            "x": box["x"] - MARGIN,
            "y": box["y"] - MARGIN // 2,
            "width": box["width"] + 2 * MARGIN,
            "height": box["height"],
            "scale": 1,
        }
        return base64.b64decode(browser.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)["data"])
    finally:
        browser.close()


def main() -> None:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        scratch = Path(folder)
        plan = scratch / "plan.json"
        plan.write_text(json.dumps(STALE_READ), encoding="utf-8")
        run = failed_run(scratch / "raft", plan, "--system=raft_kv --bug read-without-quorum", "--seed=1")
        (DOCS / "failure.png").write_bytes(picture_of(run / "report.html", COUNTEREXAMPLE_BOX, scratch / "profile"))
        (DOCS / "disagreement.png").write_bytes(disagreement_picture(scratch))

        run = failed_run(scratch / "etcd", DEAD_STREAM, "--system=etcd", "--set=recovery=prompt")
        shutil.copyfile(run / "timeline.png", DEAD_STREAM.with_name("timeline.png"))


if __name__ == "__main__":
    main()

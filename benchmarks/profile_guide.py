"""Refresh the picture of docs/guides/profile.md, and its table in docs/internals/paxos-design.md.

python -m benchmarks.profile_guide               measure our TCP server and etcd
python -m benchmarks.profile_guide PROFILE...    use stored profiles
"""

import json
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.children import ROOT
from harness.devtools.markdown import markdown_table
from harness.record.own_commit import own_version
from harness.record.profile import HEALTHY, Cell, Profile, read_profiles
from reports.figures.profile_plot import profile_png
from reports.text.profile_text import Figures, cell_name, figure_texts, figures_by_cell

PAGE = ROOT / "docs/internals/paxos-design.md"
PICTURE = ROOT / "docs/guides/profile.png"
SYSTEMS = (
    *("--system=paxos_server", "--set=snapshot_every=5000", "--name=built-in Paxos"),
    *("--system=etcd --election-timeout=300", "--name=etcd"),
)
"""Both have an election timeout of 300 ms, and take snapshots as often as they do by default."""
FAULTS = ("--faults=kill,deaf,delay,slow_sync,drop,stutter", "--on=leader")
ROWS = (
    HEALTHY,
    Cell("kill", "leader"),
    Cell("deaf", "leader"),
    Cell("delay", "leader", 120e6, "ns"),
    Cell("slow_sync", "leader", 120e6, "ns"),
    Cell("drop", "leader", 0.2, "share"),
    Cell("stutter", "leader", 0.05, "share"),
)
_TABLE = re.compile(r"(?<=<!-- profiles -->\n).*(?=<!-- end of profiles -->)", re.DOTALL)


def measured() -> Path:
    command = [sys.executable, "-m", "harness", "profile", *SYSTEMS, *FAULTS, "--json"]
    result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
    if not result["run_directory"]:
        raise SystemExit(result["exit_code"])
    return Path(result["run_directory"])


def table(profiles: Sequence[Profile]) -> str:
    figures = [figures_by_cell(profile) for profile in profiles]
    rows = [(cell_name(cell), *(_text(one.get(cell)) for one in figures)) for cell in ROWS]
    return markdown_table(("served, median, normal after", *(profile.name for profile in profiles)), rows)


def _text(figures: Figures | None) -> str:
    if figures is None:
        return "not run"
    if figures.outcome != "measured":
        return figures.outcome
    texts = figure_texts(figures)
    if not figures.served_share:
        return texts["served"]
    return f"{texts['served']}, {texts['median']}, {texts['normal after']}"


def main(paths: Sequence[Path]) -> None:
    version = "an unknown version" if paths else own_version()  # a stored profile may be from other code
    profiles = [profile for path in paths or [measured()] for profile in read_profiles(path)]
    PICTURE.write_bytes(profile_png(profiles))
    text = f"{table(profiles)}\nMeasured at commit {version}.\n"
    PAGE.write_text(_TABLE.sub(lambda _: text, PAGE.read_text()))
    print(f"wrote {PAGE} and {PICTURE}")


if __name__ == "__main__":
    main([Path(word) for word in sys.argv[1:]])

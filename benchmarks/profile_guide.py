"""Refresh the picture of docs/guides/profile.md.

python -m benchmarks.profile_guide               measure our TCP server and etcd
python -m benchmarks.profile_guide PROFILE...    use stored profiles
"""

import json
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.children import ROOT
from harness.record.profile import read_profiles
from reports.figures.profile_plot import profile_png

PICTURE = ROOT / "docs/guides/profile.png"
SYSTEMS = (
    *("--system=paxos_server", "--set=snapshot_every=5000", "--name=built-in Paxos"),
    *("--system=etcd --election-timeout=300", "--name=etcd"),
)
"""Both have an election timeout of 300 ms, and take snapshots as often as they do by default."""
FAULTS = ("--faults=kill,deaf,delay,slow_sync,drop,stutter", "--on=leader")


def measured() -> Path:
    command = [sys.executable, "-m", "harness", "profile", *SYSTEMS, *FAULTS, "--json"]
    result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
    if not result["run_directory"]:
        raise SystemExit(result["exit_code"])
    return Path(result["run_directory"])


def main(paths: Sequence[Path]) -> None:
    profiles = [profile for path in paths or [measured()] for profile in read_profiles(path)]
    PICTURE.write_bytes(profile_png(profiles))
    print(f"wrote {PICTURE}")


if __name__ == "__main__":
    main([Path(word) for word in sys.argv[1:]])

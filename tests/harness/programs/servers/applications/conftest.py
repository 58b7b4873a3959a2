import json
import shutil

import msgspec
import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.commands import cli
from nemesis.search_memory.table.summary import TableSummary


@pytest.fixture
def search(tmp_path):
    """Runs a campaign, and returns its exit code and its table. With a time limit, it repeats no run that passed."""
    if why := why_no_virtual_time():
        pytest.skip(why)
    if not shutil.which("redis-server"):
        pytest.skip("needs redis-server")

    def run(system, options):
        usual = ["--jobs=1", "--seed=0", "--for=30m", "--fail-fast", "--no-explain", f"--store={tmp_path}"]
        with pytest.raises(SystemExit) as ending:
            cli.main(["simulate", f"--system={system}", *usual, *options.split()])
        result = json.loads((tmp_path / "campaign/latest/campaign.json").read_text())
        return ending.value.code, msgspec.convert(result["table"], TableSummary)

    return run

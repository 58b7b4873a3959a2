"""Runs a fifth of the cases of each ``sampled`` test as marked, and moves the others to the next tier.

The other cases of a slow test become nightly. So that each is tried before some merge, the commit chooses which fifth
runs; ``TEST_SAMPLE=N`` repeats a choice. Those of a quick test become slow. CI runs both tiers, so that sample is fixed.
"""

import hashlib
import math
import os
import subprocess
from collections import defaultdict

import pytest

SAMPLES = 5
VARIABLE = "TEST_SAMPLE"
CHOSEN = pytest.StashKey[int]()


def sample_of_commit(root):
    """0 outside a repository. The hash is used because a shallow clone cannot count its commits."""
    try:
        head = subprocess.run(["git", "rev-parse", "HEAD"], cwd=root, capture_output=True, text=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return 0
    return int(head.stdout, 16) % SAMPLES


def chosen_sample(root):
    given = os.environ.get(VARIABLE, "")
    if not given:
        return sample_of_commit(root)
    if given not in map(str, range(SAMPLES)):
        raise pytest.UsageError(f"{VARIABLE} is {given!r}; set it to a number from 0 to {SAMPLES - 1}, or unset it")
    return int(given)


def sample_of(names, sample):
    """All samples have the same size, and together they have every case. A hash spreads similar cases over them."""
    ranked = sorted(names, key=lambda name: hashlib.sha256(name.encode()).digest())
    size = math.ceil(len(ranked) / SAMPLES)
    return {ranked[(sample * size + offset) % len(ranked)] for offset in range(size)}


def pytest_configure(config):
    config.stash[CHOSEN] = chosen_sample(config.rootpath)
    os.environ[VARIABLE] = str(config.stash[CHOSEN])  # the workers must agree, even if you commit meanwhile


def pytest_report_header(config):
    return f"sample of the slow tests: {VARIABLE}={config.stash[CHOSEN]}"


def pytest_terminal_summary(terminalreporter, config):
    """``-q`` hides the header, so a failure of a sampled test repeats it."""
    if any("sampled" in report.keywords for report in terminalreporter.stats.get("failed", ())):
        terminalreporter.write_line(pytest_report_header(config))


@pytest.hookimpl(tryfirst=True)  # before -m selects the tests
def pytest_collection_modifyitems(config, items):
    tables = defaultdict(list)
    for item in items:
        marks = {mark.name for mark in item.iter_markers()}
        if "sampled" in marks and "nightly" not in marks:
            next_tier = "nightly" if "slow" in marks else "slow"
            tables[item.function, next_tier].append(item)
    for (_, next_tier), cases in tables.items():
        sample = config.stash[CHOSEN] if next_tier == "nightly" else 0
        kept = sample_of([case.name for case in cases], sample)
        for case in cases:
            if case.name not in kept:
                case.add_marker(next_tier)

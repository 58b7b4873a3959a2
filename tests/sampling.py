"""Runs a fifth of the cases of each ``sampled`` test as marked, and moves the others to the next tier.

The other cases of a slow test become nightly. So that each is tried before some merge, the commit chooses which fifth
runs; ``TEST_SAMPLE=N`` repeats a choice. Those of a quick test become slow. CI runs both tiers, so that sample is fixed.

A slow test that has only one case runs in one of the five samples, and is nightly in the others.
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


def _hashed(name):
    return int(hashlib.sha256(name.encode()).hexdigest(), 16)


def sample_of(names, sample):
    """All samples have the same size, and together they have every case. A hash spreads similar cases over them."""
    ranked = sorted(names, key=_hashed)
    size = math.ceil(len(ranked) / SAMPLES)
    return {ranked[(sample * size + offset) % len(ranked)] for offset in range(size)}


def cases_that_stay(names, next_tier, sample):
    """The cases of one test that run as they are marked."""
    if next_tier == "slow":
        return sample_of(names, 0)
    if len(names) == 1:
        return {name for name in names if _hashed(name) % SAMPLES == sample}
    return sample_of(names, sample)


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
        kept = cases_that_stay([case.name for case in cases], next_tier, config.stash[CHOSEN])
        for case in cases:
            if case.name not in kept:
                case.add_marker(next_tier)

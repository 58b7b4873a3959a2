"""No count of a PASS is above the number that the program itself has logged. `pytest -s` prints both."""

import itertools
import re
import shutil
from collections import Counter, defaultdict
from pathlib import Path

import pytest

import harness
from harness.programs.consensus.checkers.situations import counts
from harness.record import situations
from tests.harness.programs.consensus.checkers.counting_paxos import ENCODINGS
from tests.harness.programs.consensus.checkers.planted_cluster import PlantedCluster

SYSTEM = r"""
import socket, sys
from pathlib import Path
from harness import Consensus
from counting_paxos import address, encode

STYLE = {style}

class Counting(Consensus):
    {layout}
    restarts = True
    waived = ("catch-up", "progress")
    no_op = "NOOP"
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"promised {instance} (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("counting_paxos.py"), node.name, *STYLE]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_STREAM if "tcp" in STYLE else socket.SOCK_DGRAM) as sock:
            sock.connect(address(node.name))
            sock.send(encode(["submit", "", value], STYLE))
"""
KINDS = {
    situations.ADOPTED: "report",
    situations.DIFFERENT_REPORTS: "different-reports",
    situations.REPORT_AFTER_RESTART: "report-after-restart",
    situations.VOTE_SHORT: "vote-short",
    situations.LOWER_BALLOT: "lower",
    situations.LOWER_AFTER_RESTART: "lower-after-restart",
}
CHOICES = (("", "leader"), ("", "separate"), ("", "tcp"), ("", "sends_first", "thrifty"), ENCODINGS)
STYLES = [" ".join(filter(None, words)) for words in itertools.product(*CHOICES)][::5]
"""Five is coprime to the number of each choice, so these mix all of them."""
OFTEN = 8
"""A situation that the program has met so often must be counted."""


def write_system(directory, style):
    shutil.copy(Path(__file__).with_name("counting_paxos.py"), directory)
    separate = 'roles = {"acceptor": 3, "proposer": 2}; client_roles = ("proposer",); start_delay_s = 0.02'
    layout = separate if "separate" in style else "nodes = 3"
    instance = "-1" if "leader" in style else r"(?P<instance>\d+)"
    file = directory / "counting.py"
    file.write_text(SYSTEM.format(style=style.split(), layout=layout, instance=instance))
    return file


def true_counts(run):
    """Kind -> the number of its instances, or of its pairs of ballots if that is less."""
    instances, pairs = defaultdict(set), defaultdict(set)
    for log in Path(run, "logs").glob("*.log"):
        for kind, instance, pair in re.findall(r"met (\S+) (\d+) (\S+)", log.read_text()):
            instances[kind].add(instance)
            pairs[kind].add(pair)
    return Counter({kind: min(len(instances[kind]), len(pairs[kind])) for kind in instances})


def compare(directory, style, seeds):
    """The totals of the counts and of the truth."""
    system = write_system(directory, style)
    counted, met = Counter(), Counter()
    for seed in seeds:
        result = harness.run(str(system), backend="in-process", seed=seed, store=directory / "store")
        assert not result.violations, result.sentence
        truth = true_counts(result.directory)
        for name, count in result.results.situation_counts.items():
            kind = KINDS.get(name) or name.replace(situations.WITHOUT, "without-")
            if kind != name:
                assert count <= truth[kind], f"seed {seed}: {name}"
                counted[kind] += count
                met[kind] += truth[kind]
    print(style, {kind: f"{counted[kind]} of {met[kind]}" for kind in met})
    return counted, met


@pytest.mark.nightly
@pytest.mark.parametrize("style", ["leader text", "separate text", "leader tcp padded"])
def test_counts_of_a_program_are_true(tmp_path, style):
    counted, met = compare(tmp_path, style, seeds=[1])
    assert counted["report"]
    assert counted["lower"] or met["lower"] < OFTEN


@pytest.mark.nightly
def test_requests_that_cannot_be_read_are_not_said_to_be_missing(tmp_path):
    system = write_system(tmp_path, "leader scrambled")
    result = harness.run(str(system), backend="in-process", seed=0, store=tmp_path / "store")
    listed = [line.situation for line in situations.situation_lines(result.results.situation_counts)]
    assert "a vote came below another acceptor's promise" in listed
    assert not any("lower ballot" in situation for situation in listed)


@pytest.mark.nightly
@pytest.mark.parametrize("style", STYLES)
def test_counts_are_true_in_every_style(tmp_path, style):
    counted, met = compare(tmp_path, style, seeds=[STYLES.index(style)])
    assert counted["lower"] or met["lower"] < OFTEN or "scrambled" in style


@pytest.mark.parametrize("acceptors", [3, 5])
@pytest.mark.parametrize("first", range(0, 200, 40))
def test_no_instance_of_a_model_counts_without_its_situation(first, acceptors):
    counted, met = Counter(), Counter()
    for instance in range(first, first + 40):
        cluster = PlantedCluster(acceptors=acceptors).play([instance])
        found = cluster.situations()
        assert found.keys() - {situations.REPORT_AFTER_RESTART} <= cluster.truth.keys(), instance
        counted += found
        met.update(cluster.truth.keys())
    assert all(counted[name] for name, times in met.items() if times >= OFTEN)


@pytest.mark.slow
def test_record_shows_most_lower_ballots_of_a_model(tmp_path):
    cluster = PlantedCluster().play(range(60))
    reached = counts(cluster.record(tmp_path / "run").case())["reached"]
    assert all(reached[name] <= len(instances) for name, instances in cluster.truth.items())
    assert 2 * reached[situations.LOWER_BALLOT] > len(cluster.truth[situations.LOWER_BALLOT])

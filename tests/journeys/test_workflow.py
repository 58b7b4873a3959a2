"""The workflow for pull requests, as the manual has it."""

import re

import pytest

from tests.harness.regression import standby
from tests.journeys.github import Project

SEARCH = "Search if only documents have changed"
AGENT = "src/standby/__main__.py"


@pytest.fixture
def project(user, wheel, virtual_time):
    standby.write(user.folder).unlink()
    (user.folder / AGENT).parent.mkdir(parents=True)
    (user.folder / "agent.py").rename(user.folder / AGENT)
    as_package = standby.SYSTEM.replace('"-IS", Path(__file__).with_name("agent.py")', '"-Sm", "standby"')
    (user.folder / "my_paxos.py").write_text(as_package)
    user.run("git init -q")
    return Project(user, wheel)


@pytest.mark.slow
def test_pull_request_with_a_violation_fails_and_keeps_its_report(project):
    job = project.pull_request(f"sed -i 's/% 100_000/% 100_000 + rank/' {AGENT}")
    assert job.failed == ["Gate"]
    assert "agreement" in job.summary
    assert "store/gate/report.html" in job.artifact
    (plan,) = re.findall(r'PYTHONPATH="\$PWD"/src torture retest (\S+) --system my_paxos.py', job.summary)
    assert plan in job.artifact
    assert not [name for name in job.artifact if "/data/" in name]


@pytest.mark.nightly
def test_green_job_has_tested_the_program(project):
    harmless = project.pull_request(f"echo '# The end.' >> {AGENT}")
    assert harmless.failed == []
    assert "survived" in harmless.summary and "recovery time" in harmless.summary
    assert harmless.output[SEARCH] == ""

    documents = project.pull_request("echo Hello > README.md")
    assert documents.failed == []
    assert "no violation" in documents.output[SEARCH]

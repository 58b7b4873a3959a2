from functools import cache

import pytest

from harness.programs.servers.specifications.description import describe
from harness.programs.servers.specifications.workload import SpecifiedWorkload, workload_of


@cache
def _queries_of(class_):
    return workload_of(describe(class_), "").queries_with(None)


@pytest.fixture
def queries_found_once(monkeypatch):
    """Each new workload finds its queries by dry runs, which take longer than simulating a short history."""
    monkeypatch.setattr(SpecifiedWorkload, "queries", property(lambda self: _queries_of(self.description.class_)))

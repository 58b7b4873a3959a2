"""A pickle in a stored plan opens although the modules that it names have moved."""

from importlib.util import find_spec

import pytest

import harness
from harness.host import temporary
from harness.stored.module_paths import MOVED, current_module
from harness.systems.loading.secret_pickle import loads_with_secrets


def test_class_of_a_moved_module_is_found():
    assert loads_with_secrets(b"charness.consensus.system\nConsensus\n.") is harness.Consensus


def test_moved_module_that_a_function_uses_is_found():
    assert loads_with_secrets(b"ccloudpickle.cloudpickle\nsubimport\n(Vharness.temporary\ntR.") is temporary


@pytest.mark.parametrize("name", ["harness.systems.system", "harness.workloads.specified.declarations", "harnessed"])
def test_other_names_stay(name):
    assert current_module(name) == name


def test_each_module_exists_today():
    assert [name for name in MOVED.values() if find_spec(name) is None] == []

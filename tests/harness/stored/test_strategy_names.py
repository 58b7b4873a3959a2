"""A stored campaign can be continued, whichever name it has for its strategy."""

import json

import pytest

from harness.api.options import normalized
from harness.record.search_files import SEARCH, read_search
from harness.stored import strategy_names
from nemesis.strategies import STRATEGIES


@pytest.mark.parametrize(("stored", "today"), [("outside", "fixed-scenarios"), ("storm", "storm")])
def test_options_name_todays_strategy(tmp_path, stored, today):
    (tmp_path / SEARCH).write_text(json.dumps({"system": "store.py", "options": {"strategy": stored}}))
    assert normalized(read_search(tmp_path).options)["strategy"] == today


def test_each_former_name_leads_to_a_strategy():
    assert set(strategy_names._TODAYS_NAMES.values()) <= set(STRATEGIES)

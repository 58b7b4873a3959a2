"""When a campaign repeats its runs."""

from harness.campaigns.clock import CampaignClock
from harness.campaigns.repeats import Repeat, Repeats
from harness.campaigns.tally import CampaignState
from harness.campaigns.tasks import Task


class Campaign:
    def __init__(self, limit_s=None, *, repeat_all=False):
        self.state = CampaignState(clock=CampaignClock(limit_s))
        self.repeats = Repeats(self.state, in_memory=False, repeat_all=repeat_all)

    def finish_run(self, name, cost_s, *, is_new_finding=False):
        self.state.runs += 1
        self.state.processor_s += cost_s
        self.repeats.consider(Repeat(Task("storm", self.state.runs), name, cost_s), is_new_finding=is_new_finding)

    def started(self, *, is_over=False):
        return [repeat.digest for repeat in iter(lambda: self.repeats.take_due(is_over=is_over), None)]


def test_repeat_of_a_finding_waits_for_its_share_and_the_short_first_run_goes_ahead():
    campaign = Campaign(limit_s=600)
    campaign.finish_run("first", 3)
    assert campaign.started() == []
    campaign.finish_run("finding", 14, is_new_finding=True)
    assert campaign.started() == ["first"]
    campaign.finish_run("passed", 100)
    assert campaign.started() == []
    campaign.finish_run("passed", 100)
    assert campaign.started() == ["finding"]


def test_every_finding_is_repeated_at_the_end_without_a_time_limit():
    campaign = Campaign()
    campaign.finish_run("first", 3)
    campaign.finish_run("one", 14, is_new_finding=True)
    campaign.finish_run("other", 14, is_new_finding=True)
    assert campaign.started() == []
    assert campaign.started(is_over=True) == ["one", "other"]


def test_first_run_is_repeated_at_the_end_if_no_other_was():
    campaign = Campaign()
    campaign.finish_run("first", 3)
    assert campaign.started(is_over=True) == ["first"]


def test_repeat_that_would_outlast_the_time_limit_is_not_started():
    campaign = Campaign(limit_s=0)
    campaign.finish_run("long", 60, is_new_finding=True)
    campaign.finish_run("short", 1, is_new_finding=True)
    assert campaign.started(is_over=True) == ["short"]
    assert campaign.repeats.digests() == {"long"}


def test_repeat_all_does_not_wait():
    campaign = Campaign(limit_s=600, repeat_all=True)
    campaign.finish_run("first", 14)
    assert campaign.started() == ["first"]

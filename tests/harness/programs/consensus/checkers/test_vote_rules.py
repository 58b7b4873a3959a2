"""The rules about votes, on generated kinds of Paxos."""

import pytest

from tests.harness.programs.consensus.checkers.paxos_variants import Model, Variant


@pytest.mark.parametrize("seeds", [range(100), pytest.param(range(100, 10_000), marks=pytest.mark.nightly)], ids=str)
def test_correct_variants_raise_no_alarm(seeds):
    decided = 0
    for seed in seeds:
        model = Model(Variant.correct(seed), seed)
        assert not model.learners_disagree(), seed
        assert not model.broken_rules(knows_submissions=seed % 2), (seed, model.variant)
        decided += bool(model.printed["learned"])
    assert decided > len(seeds) / 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "rule"),
    [
        ("ignores votes", "vote/contradicts-quorum"),
        ("small quorum", "vote/unsafe-value"),
        ("forgets votes", "vote/contradicts-quorum"),
        ("takes the lowest vote", "vote/contradicts-quorum"),
        ("shares ballots", "vote/two-values"),
        ("always votes", "promise/broken"),
        ("forgets promises", "promise/broken"),
        ("small quorum", "promise/no-quorum"),
        ("counts a promise twice", "promise/no-quorum"),
        ("counts across ballots", "decision/no-quorum"),
    ],
)
def test_mistake_shows_while_the_learners_still_agree(mistake, rule):
    models = (Model(Variant(mistake=mistake), seed) for seed in range(500))
    assert any(rule in model.broken_rules() and not model.learners_disagree() for model in models)


@pytest.mark.parametrize(
    "mistake", ["small quorum", "counts a promise twice", "counts across ballots", "forgets votes"]
)
def test_earlier_restarts_excuse_nothing(mistake):
    failing = 0
    for seed in range(40):
        model = Model(Variant(mistake=mistake, one_promise_for_all=bool(seed % 2)), seed)
        rules = model.broken_rules()
        failing += bool(rules)
        assert model.broken_rules([-9, -2]) == rules, seed
    assert failing

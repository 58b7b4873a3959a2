"""Histories that distinguish the levels, the requirements on final reads, and the messages of failures."""

import pytest

from harness.checkers.consistency.check import weaker_levels
from harness.checkers.consistency_levels import WEAK
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op
from harness.foreign.histories.files import check_file


def history(text, final_from=NEVER, **more):
    """Operations one after the other: client, function (w, r, a: add, m: members), digits, and ? for an unknown outcome."""
    ops = []
    for index, word in enumerate(text.split()):
        client, f, digits = word[0], word[1], tuple(word[2:].rstrip("?"))
        one = digits[0] if digits else None
        value, result = (one, None) if f in "wa" else (None, digits if f == "m" else one)
        ret, result = (NEVER, UNKNOWN) if word.endswith("?") else (2 * index + 1, result)
        ops.append(Op(index, client, {"w": "write", "a": "add"}.get(f, "read"), "k", value, result, 2 * index, ret))
    return History(ops, final_from=final_from, **more)


def held(text, init=None, **more):
    model = "set" if text[1] in "am" else "register"
    return {level for level in WEAK if check(history(text, **more), make_model(model, init, level)).legal}


@pytest.mark.parametrize(
    ("text", "levels"),
    [
        ("Aw1 Br", "sequential session eventual"),
        ("Aw1 Ar", "eventual"),
        ("Aw1 Aw2? Br2 Cr1", "sequential read-after-write session eventual"),
        ("Aw1 Aw2? Br2 Br1", "read-after-write eventual"),
        ("Aw1 Bw2 Cr1 Cr2 Dr2 Dr1", "session eventual"),
        ("Aw1 Br1 Bw2 Cr2 Cr1", "eventual"),
        ("Aw1 Br3", ""),
        ("Aa1 Ba2 Cm1 Dm2", "session eventual"),
        ("Aa1 Aa2 Bm2", "eventual"),
        ("Aa1? Bm1 Bm", "read-after-write eventual"),
    ],
)
def test_example_histories_distinguish_the_levels(text, levels):
    assert held(text) == set(levels.split())


@pytest.mark.parametrize(
    ("text", "levels"),
    [
        ("Aw1 Bw2 Xr2 Yr2", " ".join(WEAK)),
        ("Aw1 Bw2 Xr1 Yr1", "sequential session eventual"),
        ("Aw1 Aw2 Xr1 Yr1", "eventual"),
        ("Aw1 Bw2 Xr1 Yr2", ""),
        ("Aw1 Bw2? Xr1 Yr2", " ".join(WEAK)),
        ("Aw1 Bw2 Xr Yr", ""),
        ("Aa1 Ba2 Xm12 Ym2", ""),
        ("Aa1 Ba2? Xm12 Ym1", " ".join(WEAK)),
    ],
)
def test_final_reads_must_have_converged(text, levels):
    assert held(text, final_from=4) == set(levels.split())


def test_last_read_of_each_client_is_final_if_none_are_marked():
    assert "eventual" in held("Aw1 Br Br1", final_from=None)
    assert held("Aw1 Br Ar1", final_from=None) == {"sequential", "session"}
    assert check(history("Br Aw1", None), make_model("register", level="eventual")).legal is None


def test_a_client_that_reconnects_begins_a_new_session():
    failed = [Op(9, "A", "read", "k", None, UNKNOWN, 1, 1)]
    assert "session" in held("Aw1 Ar", failed=failed, reconnects=True)
    assert "session" not in held("Aw1 Ar", failed=failed)


def test_unknown_initial_value_must_be_a_single_value():
    assert "sequential" in held("Ar7 Aw1 Br7", init="any")
    assert not held("Ar7 Br8", init="any")


def test_failure_lists_the_weaker_levels_that_hold():
    def hint(text, **more):
        return weaker_levels(history(text, **more), make_model("register"))["weaker_levels"]

    assert hint("Aw1 Ar") == "the history satisfies eventual"
    assert hint("Aw1 Br3") == "the history satisfies none"
    assert hint("Aw1 Br", final_from=2) == "apart from its final reads, the history satisfies sequential, session"


@pytest.mark.parametrize(
    ("lines", "level", "verdict"),
    [
        ([(7, "[:append :a 10]", 100), (7, "[:r :a []]", 900)], None, "FAIL"),
        ([(7, "[:r :a []]", 900), (7, "[:append :a 10]", 100)], None, "FAIL"),
        ([(7, "[:append :a 10]", 100), (7, "[:r :a []]", 900)], "serializable", "PASS"),
        ([(7, "[:append :a 10]", 100), (8, "[:r :a []]", 900)], None, "PASS"),
        ([(7, "[:append :a 10]", 100), (8, "[:r :a []]", 900)], "strict-serializable", "INCONCLUSIVE"),
        ([(7, "[:append :a 10]", None), (7, "[:r :a []]", None), (8, "[:r :a []]", None)], None, "INCONCLUSIVE"),
    ],
)
def test_transactions_without_invocations_keep_each_clients_order(tmp_path, lines, level, verdict):
    maps = (
        f"{{:process {who}, :type :ok, :f :txn, :value [{step}], :time {at or 'nil'}}}\n" for who, step, at in lines
    )
    (tmp_path / "history.edn").write_text("".join(maps))
    result = check_file(tmp_path / "history.edn", level=level)
    assert result.verdict == verdict
    assert verdict == "FAIL" or level or "strict" not in result.summary

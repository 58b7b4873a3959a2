"""Learning and matching file and log sites."""

from fnmatch import fnmatchcase

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nemesis.triggers import TriggerError, parse_trigger
from nemesis.triggers.file_phases import PHASE_NS
from nemesis.triggers.sites import SIGHTINGS_MAX, SiteWatcher, file_site, log_site, matches


@pytest.mark.parametrize(
    ("lines", "site"),
    [
        (
            ["2026-01-01T00:00:01.5Z [INFO]  raft: won: term=5", "2027-03-02T10:00:00.25Z [INFO] raft: won: term=112"],
            "log:[INFO] raft: won: term",
        ),
        (["8e9e05c5 became leader at term 2", "f1a2 became leader at term 31"], "log:became leader at term"),
        (['{"level":"info","ts":1.5,"msg":"saved snapshot 7","path":"/a"}'], "log:saved snapshot"),
        (['time=12 level=info msg="lost peer n2" err=eof'], "log:lost peer"),
        (['applied 3: {"op": "write"}', 'applied 4: {"op": "cas"}'], "log:applied"),
        (["\tat org.example.Main.run(Main.java:5)", "12 34", ""], ""),
    ],
)
def test_log_lines_from_one_statement_share_a_template(lines, site):
    assert {log_site(line) for line in lines} == {site}


def test_numbers_and_temporary_names_in_paths_are_masked():
    assert file_site("sync", ("wal/0000-00a1.wal",)) == "file:sync wal/*.wal"
    assert file_site("rename", ("snap/tmpxkqjzwab", "snap/7.db")) == "file:rename snap/tmp* -> snap/*.db"


@given(st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\n"), max_size=200))
def test_a_learned_log_site_is_a_valid_trigger_that_matches_its_line(line):
    if site := log_site(line):
        watcher = SiteWatcher()
        watcher.watch([parse_trigger(f"2nd agent n1 {site}").kind])
        assert watcher.log_lines(0, line.encode() + b"\n") == [site]


@pytest.mark.slow
@given(st.sampled_from(["create", "rename"]), st.lists(st.text("ab1./ -*@", min_size=1, max_size=12), min_size=2))
def test_a_learned_file_site_matches_its_operation(operation, names):
    paths = tuple(names[: 1 + (operation == "rename")])
    watcher, site = SiteWatcher(), file_site(operation, paths)
    watcher.watch([parse_trigger(site).kind])
    assert watcher.file_operation(0, operation, *paths) == [site]


@pytest.mark.slow
@given(st.text("ab*", max_size=6), st.text("ab", max_size=8))
def test_wildcards_match_like_the_shell(pattern, text):
    assert matches(pattern, text) == fnmatchcase(text, pattern)


@pytest.mark.parametrize("site", ["file:rename *.tmp", "file:rename snap", "file:rename *.tmp -> snap", "file:rename"])
def test_a_rename_matches_by_either_name(site):
    watcher = SiteWatcher()
    watcher.watch([site])
    assert watcher.file_operation(0, "rename", "1.tmp", "snap") == [site]
    assert watcher.file_operation(0, "remove", "1.tmp") == []


@pytest.mark.parametrize(
    ("trigger", "advice"), [("file:renam x", "rename"), ("log: *", "followed"), ("n1 log:x", "agent")]
)
def test_invalid_site_gives_a_specific_error(trigger, advice):
    with pytest.raises(TriggerError, match=advice):
        parse_trigger(trigger)


def test_number_of_sites_learned_from_random_text_is_bounded():
    watcher = SiteWatcher()
    watcher.sites_seen()
    letters = str.maketrans("0123456789", "abcdefghij")
    watcher.log_lines(0, "\n".join(f"key {number}".translate(letters) for number in range(3000)).encode())
    assert len(watcher.sites_seen()) == SIGHTINGS_MAX


class Clocked:
    """A watcher whose clock advances by a millisecond at each event."""

    def __init__(self):
        self.now_ns = 0
        self.watcher = SiteWatcher(lambda: self.now_ns)

    def log(self, text, node=0):
        self.now_ns += 1_000_000
        return self.watcher.log_lines(node, text.encode())

    def create(self, path, node=0):
        self.now_ns += 1_000_000
        return self.watcher.file_operation(node, "create", path)

    def steps(self):
        return {sighting.site for sighting in self.watcher.sites_seen() if " following " in sighting.site}


def test_one_operation_is_a_different_step_after_each_rare_log_line():
    node = Clocked()
    node.steps()
    for number in range(20):
        node.log(f"applied {number}")
    for line in ("saving snapshot 7", "installing snapshot 9"):
        node.log(line)
        node.log("applied 21")
        node.create("snap.tmp")
    assert node.steps() == {
        "file:create snap.tmp following log:saving snapshot",
        "file:create snap.tmp following log:installing snapshot",
    }


def test_without_logs_a_step_follows_a_change_of_the_directory():
    node = Clocked()
    node.steps()
    node.create("incoming")
    node.create("wal.tmp")
    assert node.steps() == {"file:create wal.tmp following file:create incoming"}


def test_step_is_reached_only_soon_after_its_anchor_in_the_same_incarnation():
    step = "file:create snap.tmp following log:installing"
    node = Clocked()
    node.watcher.watch([step])
    assert node.create("snap.tmp") == []
    assert node.log("installing snapshot 9") == []
    assert node.create("snap.tmp", node=1) == []
    assert node.create("snap.tmp") == [step]
    node.now_ns += PHASE_NS
    assert node.create("snap.tmp") == []
    node.log("installing snapshot 9")
    node.watcher.note_start(0)
    assert node.create("snap.tmp") == []


def test_invalid_anchor_is_refused():
    with pytest.raises(TriggerError, match="unknown file operation"):
        parse_trigger("file:sync wal following file:creat snap")

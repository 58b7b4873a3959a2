"""What reordering power cuts and the kinds of corruption leave in a file."""

import stat

import pytest

from harness.backends.disk_model.ranges import PAGE
from harness.backends.disk_model.volume import Volume
from nemesis.draws import stream

SECTOR = 512
SEEDS = range(40)


@pytest.fixture
def new_file(tmp_path):
    """Makes a synced file on a disk of its own."""
    volumes = []

    def new_file(data):
        store = tmp_path / str(len(volumes))
        store.mkdir()
        volumes.append(volume := Volume(store, 0, 0))
        file = volume.make(volume.top, b"f", stat.S_IFREG, 0, 0)
        volume.write(file, 0, data)
        volume.sync(file)
        return volume, file

    yield new_file
    for volume in volumes:
        volume.close()


def sectors(letters):
    return b"".join(bytes([letter]) * SECTOR for letter in letters.encode())


def outcomes(new_file, synced, writes, mode):
    """The first letter of each sector after a power cut -> whether the evidence says that writes were reordered."""
    found = {}
    for seed in SEEDS:
        volume, file = new_file(sectors(synced))
        for sector, letters in writes:
            volume.write(file, sector * SECTOR, sectors(letters))
        evidence = volume.cut_power(mode, stream(str(seed)))
        assert volume.path(file).stat().st_size == file.size
        found[volume.read(file, 0, file.size)[::SECTOR].decode()] = evidence.get("out_of_order") == ["f"]
    return found


@pytest.mark.parametrize(
    ("synced", "writes", "expected"),
    [
        ("..", [(1, "d"), (0, "h")], {"h.": True, ".d": False}),
        (".", [(1, "d"), (0, "h")], {"h": True, ".d": False}),
        (".", [(1, "a"), (0, "h"), (2, "b")], {"h": True, ".ab": True, "ha": False}),
        (".", [(0, "a"), (0, "b")], {".": False, "a": False}),
        (".", [(1, "ab")], {".": False, ".ab": False}),
    ],
    ids=["overwrites", "an append", "no gap between appends", "one sector", "a single write"],
)
def test_reordering_loses_one_write(new_file, synced, writes, expected):
    assert outcomes(new_file, synced, writes, "reordered") == expected


def test_scattering_is_out_of_order_only_if_it_leaves_a_gap(new_file):
    assert outcomes(new_file, ".", [(1, "ab")], "scattered") == {".": False, ".a": False, ".ab": False, ".\0b": True}


def test_tearing_is_never_out_of_order(new_file):
    assert not any(outcomes(new_file, "..", [(1, "d"), (0, "h")], "torn").values())


def test_a_truncation_loses_synced_bytes_for_good(new_file):
    data = sectors("abcd")
    for seed in SEEDS:
        volume, file = new_file(data)
        volume.write(file, len(data), b"unsynced")
        evidence = volume.corrupt(stream(str(seed)), newest=False, how="truncated")
        volume.cut_power("lost", stream(""))
        assert file.size == evidence["truncated_to"] < len(data)
        assert volume.path(file).read_bytes() == data[: file.size]


@pytest.mark.parametrize("block_bytes", [SECTOR, PAGE])
def test_a_misdirected_block_replaces_one_block_with_another(new_file, block_bytes):
    blocks = [bytes([letter]) * block_bytes for letter in b"abc"]
    for seed in SEEDS:
        volume, file = new_file(b"".join(blocks))
        evidence = volume.corrupt(stream(str(seed)), newest=False, how="misdirected")
        expected = list(blocks)
        expected[evidence["byte"] // block_bytes] = blocks[evidence["from_byte"] // block_bytes]
        assert volume.path(file).read_bytes() == b"".join(expected) != b"".join(blocks)


@pytest.mark.parametrize(("how", "data"), [("truncated", b""), ("misdirected", sectors("aaa"))])
def test_corruption_that_changes_nothing_says_so(new_file, how, data):
    volume, _ = new_file(data)
    assert volume.corrupt(stream(""), newest=False, how=how) == {"nothing_to_damage": True}


def test_only_failed_pages_within_the_range_are_dropped_from_the_cache(new_file):
    volume, file = new_file(b"." * 3 * PAGE)
    volume.write(file, 0, b"x" * 3 * PAGE)
    volume.fail_sync(file)
    volume.drop_from_cache(file, 1, 3 * PAGE - 1)
    assert volume.read(file, 0, file.size)[::PAGE] == b"x.x"

from harness.programs.servers.crash_images.scheduling import shelf


def test_files_stay_within_the_bound_and_free_their_room(tmp_path, monkeypatch):
    monkeypatch.setattr(shelf, "MAX_BYTES", 10)
    files = shelf.Shelf(tmp_path)
    first, second, third = (files.put(data) for data in (b"1111", b"2222", b"3333"))
    assert third == shelf.NOTHING
    assert sum(path.stat().st_size for path in tmp_path.iterdir()) == 8
    files.keep_only([second])
    assert [files.get(number) for number in (first, second, files.put(b"3333"))] == [b"", b"2222", b"3333"]

import os

from harness.backends.disk_model.ranges import copy_range


def test_copy_continues_after_a_short_sendfile(tmp_path, monkeypatch):
    sendfile = os.sendfile
    monkeypatch.setattr(os, "sendfile", lambda to, source, start, size: sendfile(to, source, start, min(size, 3)))
    (tmp_path / "source").write_bytes(b"0123456789")
    with (tmp_path / "source").open("rb") as source, (tmp_path / "copy").open("wb") as copy:
        copy_range(source.fileno(), copy.fileno(), 2, 20)
    assert (tmp_path / "copy").read_bytes() == bytes(2) + b"23456789"

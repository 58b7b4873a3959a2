import pytest


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("TORTURE_IMAGE_GB", raising=False)
    return tmp_path / "cache" / "paxos-torture" / "images"

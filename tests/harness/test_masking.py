"""Which values are secrets, and how they are kept out of stored text."""

import base64
import json
import os
import shlex
from urllib.parse import quote

import pytest

from harness import System, UserError, Variables
from harness.masking import Mask, looks_secret
from harness.record.scrubbing import scrub_run
from harness.systems.find import load
from harness.systems.pickling import stored


@pytest.mark.parametrize(
    ("name", "value", "used", "secret"),
    [
        ("DB_PASSWORD", "admin", True, True),
        ("DB_PASSWORD", "admin", False, False),
        ("CI_TOKEN", "abc_1234567", False, True),
        ("DATABASE", "pg://me:pa55@db", False, True),
        ("ANYTHING", "abc_1234567", True, True),
        ("REPOSITORY", "etcd-io/etcd", False, False),
        ("LEVEL", "critical", True, False),
        ("TOKEN_TTL", "3600", True, False),
        ("USE_AUTH", "false", True, False),
        ("KEY_FILE", __file__, True, False),
    ],
)
def test_secrets_are_told_from_ordinary_values(name, value, used, secret):
    assert looks_secret(name, value, used=used) is secret


@pytest.mark.parametrize("spell", [str, repr, json.dumps, shlex.quote, quote, lambda text: text.splitlines()[1]])
def test_quoted_secret_is_masked(spell):
    value = 'it\'s "xyzzy"\nxyzzy-line-2'
    assert "xyzzy" not in Mask({value: "A"}).text(spell(value))


def test_masking_twice_changes_nothing_and_spares_other_words():
    mask = Mask({"secret": "A", "123456": "B"})
    masked = mask.text("0.123456 secretary secret 123456")
    assert masked == mask.text(masked) == "0.123456 secretary ${secret:A} ${secret:B}"


def test_scrubbing_follows_no_link(tmp_path):
    (tmp_path / "run/data").mkdir(parents=True)
    for name in ("outside", "run/data/inside"):
        (tmp_path / name).write_text("pa55")
    (tmp_path / "run/data/file").symlink_to(tmp_path / "outside")
    (tmp_path / "run/data/folder").symlink_to(tmp_path)
    scrub_run(tmp_path / "run", Mask({"pa55": "A"}))
    assert (tmp_path / "outside").read_text() == "pa55"
    assert (tmp_path / "run/data/inside").read_text() == "${secret:A}"


def test_pickled_system_reads_its_secrets_again(monkeypatch):
    secret = "x1" * 5
    monkeypatch.setenv("STORE_LOGIN", secret)
    environment = os.environ

    class Store(System):
        option = f"--login={secret}"
        raw = secret.encode()

        def command(self, node, cluster):
            return [self.option, self.raw, secret, environment["STORE_LOGIN"]]

        def connect(self, node, cluster): ...

    used = stored(Store)
    assert secret.encode() not in base64.b64decode(used.pickled)
    monkeypatch.setenv("STORE_LOGIN", "new")
    assert load(used).command(None, None) == ["--login=new", b"new", "new", "new"]
    monkeypatch.delenv("STORE_LOGIN")
    with pytest.raises(UserError, match="STORE_LOGIN"):
        load(used)


def test_pickled_system_holds_nothing_from_dot_env(tmp_path):
    (tmp_path / ".env").write_text("LOGIN=xyzzy-one\nUNUSED=xyzzy-two")

    class Store(System):
        variables = Variables(tmp_path / "system.py")
        option = variables("--login=$LOGIN")
        image = "store.tar"

        def connect(self, node, cluster): ...

    used = stored(Store)
    assert b"xyzzy" not in base64.b64decode(used.pickled)
    (tmp_path / ".env").write_text("LOGIN=new")
    assert load(used).option == "--login=new"

"""Which values are secrets, and how they are kept out of stored text."""

import base64
import html
import json
import os
import shlex
from urllib.parse import quote, quote_plus

import pytest

from harness import System, UserError, Variables
from harness.backends.output import OutputLog
from harness.record.log_format import LONGEST_WHOLE_LINE
from harness.record.redaction.credentials import credentials_in
from harness.record.redaction.masking import Mask, cut, looks_secret
from harness.record.scrubbing import scrub_run
from harness.systems.loading.find import load
from harness.systems.loading.pickling import stored


@pytest.mark.parametrize(
    ("name", "value", "used", "secret"),
    [
        ("DB_PASSWORD", "admin", True, True),
        ("DB_PASSWORD", "admin", False, False),
        ("CI_TOKEN", "abc_1234567", False, True),
        ("DATABASE", "pg://me:pa55@db", False, True),
        ("ANYTHING", "b7Xq2mK9", True, True),
        ("CLUSTER", "test-cluster", True, False),
        ("CLUSTER_ID", "b7Xq2mK9", True, False),
        ("PEERS", "n1=http://n1:2380,n2=http://n2:2380", True, False),
        ("JAVA_OPTS", "-Xms1g -Xmx1g", True, False),
        ("ETCD_INITIAL_CLUSTER_TOKEN", "etcd-cluster-1", True, False),
        ("HOST_AUTH_METHOD", "scram-sha-256", True, False),
        ("DB_PASSWORD_FILE", "/run/secrets/db", True, False),
        ("PARTITION_KEY", "customer_id", True, False),
        ("REPOSITORY", "etcd-io/etcd", False, False),
        ("LEVEL", "critical", True, False),
        ("TOKEN_TTL", "3600", True, False),
        ("USE_AUTH", "false", True, False),
        ("KEY_FILE", __file__, True, False),
    ],
)
def test_secrets_are_told_from_ordinary_values(name, value, used, secret):
    assert looks_secret(name, value, used=used) is secret


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("redis-server --requirepass s3cret --port 6379 --key-prefix abcd", ["s3cret"]),
        ("PGPASSWORD='two words' psql --password-file=/x/y", ["two words"]),
        ("redis-cli -a s3cret ping; mysqladmin -uroot -pother1 -P3306 ping", ["s3cret", "other1"]),
        ("curl -u me:s3cret http://db:8080/a?token=other1&page=2", ["s3cret", "other1"]),
        ("Server=db;Password=s3cret;User Id=me amqp://me:p@ss@mq/", ["s3cret", "p@ss"]),
        ('{"password": "s3cret", "key": "name"}\nmasterauth other1\nauth required', ["s3cret", "other1"]),
        ("serve --password $PASSWORD --user 1000:1000 --token-ttl=3600000 --auth --quiet", []),
    ],
)
def test_credentials_are_found_by_their_place(text, expected):
    assert [text[start:end] for start, end, _ in credentials_in(text)] == expected


@pytest.mark.parametrize(
    "spell",
    [
        *(str, repr, json.dumps, shlex.quote, quote, quote_plus, html.escape),
        lambda text: json.dumps(json.dumps(text)),
        lambda text: text.splitlines()[1],
        lambda text: text[:16] + "...",
        lambda text: text[-10:],
        lambda text: text[4:20],
    ],
)
def test_quoted_or_cut_secret_is_masked(spell):
    value = 'it\'s <"xyzzy">\nxyzzy-line-2'
    assert "zzy" not in Mask({value: "A"}).text(spell(value))


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
def test_basic_authentication_is_masked(user):
    encoded = base64.b64encode(f"{user}:hunter2!".encode()).decode()
    kept, placeholder, rest = Mask({"hunter2!": "A"}).text(encoded).partition("${secret:A}")
    assert placeholder and not rest and len(kept) <= 6


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("secret", ["xyzzy-plugh", "xyzzy-пароль"])
def test_secret_that_is_printed_in_utf_16_is_not_stored(tmp_path, encoding, secret):
    log = OutputLog(tmp_path / "log", {}, 0, lambda: 0)
    log.mask = Mask({secret: "A"})
    log.take(f"login with {secret}\n".encode(encoding))
    log.close()
    stored = (tmp_path / "log").read_bytes().replace(b"\0", b"")
    assert b"${secret:A}" in stored
    assert b"zzy" not in stored


def test_secret_survives_no_cut_of_the_harness(tmp_path):
    assert cut(f"refused the login xyzzy-1 {'xyzzy' * 40} it has expired", 22) == "refused the login … it has expired"
    log = OutputLog(tmp_path / "log", {}, 0, lambda: 0)
    log.mask = Mask({"xyzzy-plugh": "A"})
    log.take(b"." * LONGEST_WHOLE_LINE + b"xyzzy")
    log.take(b"-plugh\n")
    log.close()
    assert (tmp_path / "log").read_text().endswith(".${secret:A}\n")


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

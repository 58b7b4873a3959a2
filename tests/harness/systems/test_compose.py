"""`torture init --compose` writes a system file that says what the Compose file says."""

import json
import random
from contextlib import suppress

import pytest
from click.testing import CliRunner

from harness import Image
from harness.cli import torture
from harness.errors import UserError
from harness.systems.find import load, named

COMPOSE = """
name: shop
x-store: &store
  image: store.tar
  restart: always
  environment: [MODE=cluster, FROM_SHELL, NOT_SET]
secrets: {}
services:
  a:
    <<: *store
    ports: ["7000:7000"]
    command: serve --name 'node a' --price=$$5 --level=${LEVEL:-${ALSO_NOT_SET:-info}} --tag=$TAG
    volumes: [data:/var/lib/store, ./store.conf:/etc/store.conf:ro, ./old:/data, ./gone.conf:/etc/gone.conf]
    hostname: first
    networks: {inner: {aliases: [seed], ipv4_address: 172.1.1.1}}
  b:
    <<: *store
    user: 1000
    entrypoint: []
    env_file: b.env
    environment: {DEBUG: no, MASK: 010, A: "${MISSING}"}
    volumes: [{type: volume, source: data, target: /d}, /anonymous]
    deploy: {replicas: 2, resources: {}}
  proxy:
    build: .
    working_dir: /app
  tools:
    image: busybox
    profiles: [debug]
"""


def init(folder, text, file="system.py"):
    (folder / "compose.yaml").write_bytes(text if isinstance(text, bytes) else text.encode())
    (folder / file).unlink(missing_ok=True)
    words = ["init", str(folder / file), "--compose", str(folder / "compose.yaml"), "--json"]
    told = CliRunner().invoke(torture, words, standalone_mode=False, catch_exceptions=False)
    return load(named(str(folder / file))), json.loads(told.output)["not_translated"]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("FROM_SHELL", "shell")
    files = {
        "store.tar": "",
        "store.conf": "",
        ".env": "TAG=v1 # comment\n",
        "b.env": "export A=1\nB='$x y'\nC=\"$A\"\r\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "tests").mkdir()
    return tmp_path


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_services_become_roles_with_images(project, encoding):
    system, _ = init(project, COMPOSE.encode(encoding), "tests/system.py")
    assert (system.roles, system.client_roles) == ({"a": 1, "b": 2, "proxy": 1}, ("a", "b"))
    assert system.image == {
        "a": Image(
            "../store.tar",
            cmd=["serve", "--name", "node a", "--price=$5", "--level=info", "--tag=v1"],
            env={"MODE": "cluster", "FROM_SHELL": "shell"},
            more_volumes=["/var/lib/store", "/data"],
            mounts={"/etc/store.conf": "../store.conf"},
            hostnames=["first", "a", "seed"],
        ),
        "b": Image(
            "../store.tar",
            user="1000",
            entrypoint=[],
            env={"A": "", "B": "$x y", "C": "1", "DEBUG": "no", "MASK": "010"},
            more_volumes=["/d", "/anonymous"],
            hostnames=["b"],
        ),
        "proxy": Image("shop-proxy", working_dir="/app", hostnames=["proxy"]),
    }


def test_unsupported_compose_features_are_listed(project):
    notes = init(project, COMPOSE)[1]
    for start in (
        "secrets",
        "a, b: restart",
        "a: networks.ipv4_address",
        "a: the host's directory at /data",
        "a: the mount at /etc/gone.conf",
        "b: the variable MISSING",
        "b: deploy.resources",
        "b: sharing the volume data",
        "proxy: build",
        "tools: the whole service",
    ):
        assert any(note.startswith(start) for note in notes), start


def test_yaml_scalars_are_kept_as_strings(tmp_path):
    text = '"""\'\nraise SystemExit\r\x1b\\'
    system, _ = init(tmp_path, json.dumps({"services": {"a": {"image": text, "command": [text], text: 1}}}))
    assert system.image["a"] == Image(text, cmd=[text], hostnames=["a"])


ALIASES = "a0: &a0 {x: 1}\n" + "".join(f"a{n + 1}: &a{n + 1} {{<<: [*a{n}, *a{n}]}}\n" for n in range(50))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "no `services`"),
        ("services: [", "not valid YAML.*line 1"),
        ("services: {a: {image: x, command: {b: c}}}", r"service 'a'.*\$.command"),
        ("services: {a: {image: x, command: '\"'}}", "service 'a'.*quotation"),
        ("services: {a: {image: x, env_file: none}}", "none cannot be read"),
        ("services: !!python/object:os.system {}", "not valid YAML"),
        ("services: &a {a: *a}", "not valid YAML"),
        (ALIASES, "more than 100,000 values"),
        ("#" * (2 << 20), "larger than"),
    ],
    ids=range(9),
)
def test_compose_file_errors_name_their_cause(tmp_path, text, message):
    with pytest.raises(UserError, match=message):
        init(tmp_path, text)
    assert not (tmp_path / "system.py").exists()


def test_mangled_compose_file_gives_a_system_or_a_user_error(project):
    draw, words = random.Random(1), COMPOSE.split(" ")
    for _ in range(60):
        changed = list(words)
        changed[draw.randrange(len(words))] = draw.choice(["", "null", "[]", "{}", "x\n", "[[a]]\n", "{a: [1]}\n", "-"])
        with suppress(UserError):
            assert init(project, " ".join(changed))[0].roles

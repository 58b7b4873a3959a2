"""The hint that a system lacks its ``trusted`` line, and the line that `torture init` writes."""

import json
import re
from pathlib import Path

import pytest

from harness import System
from harness.programs.servers.containers.from_compose.system_file import Compose
from harness.systems.launching.node_command import make_cluster
from harness.systems.launching.trusted import trusted_programs
from harness.systems.validation.likely_dependencies import missing_trust

WEB = ["gunicorn", "app:app", "--cache", "redis"]


def with_roles(db, web=WEB, **members):
    commands = {"web": web, "db": db}
    return {"roles": {"web": 1, "db": 1}, "command": lambda self, node, cluster: commands[node.role], **members}


def stack(members):
    system = type("Stack", (System,), members)()
    return system, make_cluster(system, ["n1", "n2"], str, Path("/data"))


@pytest.mark.parametrize(
    ("members", "programs"),
    [
        (with_roles(["/usr/lib/postgresql/16/bin/postgres"], client_roles=("web",)), ["n2"]),
        (with_roles(["sh", "-c", "mkdir d && exec redis-server --dir d"]), ["n2"]),
        (with_roles([], image={"db": "localhost:5000/bitnami/mariadb:11"}), ["n2"]),
        ({"processes": lambda *_: {"web": WEB, "db": ["rabbitmq-server"]}}, ["n1.db", "n2.db"]),
    ],
)
def test_suggested_lines_can_be_pasted(members, programs):
    *lines, _silencer = re.findall("`(.*?)`", missing_trust(*stack(members)))
    pasted = dict(members)
    exec("\n".join(lines), {}, pasted)
    assert trusted_programs(*stack(pasted)) == dict.fromkeys(programs, "db")
    assert not missing_trust(*stack(pasted))


@pytest.mark.parametrize(
    "members",
    [
        with_roles(["postgres"], trusted=()),
        with_roles(["postgres"], client_roles=("db",)),
        with_roles(["postgres"], web=["haproxy"]),
        with_roles(["redis-server"], web=["redis-sentinel"]),
        with_roles(["my-redis-clone"]),
        with_roles("not a list"),
    ],
)
def test_no_hint_without_an_application_and_a_known_server(members):
    assert missing_trust(*stack(members)) == ""


@pytest.mark.parametrize(
    ("others", "trusted", "clients"),
    [
        ({"worker": {"build": ".", "command": "work"}, "web": {"build": ".", "ports": ["80"]}}, ["db"], ["web"]),
        ({"api": {"image": "shop"}, "queue": {"image": "redis:7-alpine"}}, ["db", "queue"], ["api"]),
        ({"ui": {"image": "adminer"}}, [], ["db"]),
        ({"demo": {"image": "shop"}, "db": {"image": "postgres:16", "scale": 3}}, [], ["db"]),
    ],
)
def test_init_trusts_the_servers_beside_an_application(tmp_path, others, trusted, clients):
    file = tmp_path / "compose.yaml"
    file.write_text(json.dumps({"services": {"db": {"image": "postgres:16"}, **others}}))
    written = {}
    exec(Compose(file, tmp_path).source(), written)
    assert list(written["MyStore"].trusted) == trusted
    assert list(written["MyStore"].client_roles) == clients

"""A secret that is planted in any channel reaches no file of the store, and no bundle."""

import os
import random
import string
import subprocess
import zipfile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.errors import UserError
from harness.record.redaction.arguments import concealed_arguments, masked_words
from harness.record.redaction.masking import reveal, shell_secrets
from harness.record.redaction.output import write_masked
from tests.harness.runs.small_project import needs_boxes, torture, write_project

ARGUMENTS = (
    ("--password={}",),
    ("--password", "{}"),
    ("-requirepass", "{}"),
    ("-Dssl.keyPassword={}",),
    ("--set", "auth.token={}"),
    ("--peer", "pg://me:{}@db/shop"),
    ("--peer=https://db/shop?token={}",),
    ("-u", "me:{}"),
    ("--header", "Authorization: Bearer {}"),
)
TOKENS = ("ghp_{}", "github_pat_{}", "glpat-{}", "xoxb-12-{}", "sk_live_{}", "npm_{}", "hf_{}", "AIza{}", "sk-{}")


def made_up(seed):
    return "".join(random.Random(seed).choices(string.ascii_letters + string.digits, k=36))


@pytest.fixture(autouse=True)
def _own_environment(monkeypatch):
    monkeypatch.setattr(os, "environ", dict(os.environ))


@given(st.sampled_from(ARGUMENTS), st.from_regex(r"[a-z]{2}[A-Z]\d[A-Za-z0-9]{3,12}", fullmatch=True))
def test_argument_is_concealed_and_restored(form, secret):
    arguments = ("--verbose", *(word.format(secret) for word in form), "--port", "7000")
    assert secret not in " ".join(masked_words(arguments))
    stored = concealed_arguments(arguments)
    assert secret not in " ".join(stored)
    assert tuple(reveal(word, os.environ) for word in stored) == arguments
    assert concealed_arguments(stored) == stored
    with pytest.raises(UserError, match=r"set the variable TORTURE_SECRET_\w+"):
        [reveal(word, {}) for word in stored]
    for name in [name for name in os.environ if name.startswith("TORTURE_SECRET_")]:
        del os.environ[name]


@pytest.mark.parametrize("secret", ["hunter", "two words", "it's;a&b=c"])
def test_whole_value_of_a_password_is_concealed(secret):
    assert concealed_arguments([f"--password={secret}"]) == ("--password=${secret:TORTURE_SECRET_PASSWORD}",)


def test_ordinary_arguments_stay():
    arguments = (
        "--password-file",
        "pw.txt",
        "--auth=false",
        "--token-ttl=300s",
        "--key",
        "colour",
        "--password",
        "--x",
    )
    assert concealed_arguments(arguments) == masked_words(arguments) == arguments


@pytest.mark.parametrize("form", TOKENS)
@pytest.mark.parametrize("name", ["X", "DEPLOY_ID", "MY_PATH"])
def test_token_counts_under_any_name_and_without_one(form, name, tmp_path):
    token = form.format(made_up(form))
    write_masked(tmp_path / "log", f"fetching with {token}.".encode())
    assert (tmp_path / "log").read_text() == "fetching with ${secret:TOKEN}."
    os.environ[name] = token
    assert shell_secrets()[token] == name


def leaks(folder, secrets):
    """(file, secret) for what the documented workflow uploads, and for bundles."""
    files = [path for path in (folder / "store").rglob("*") if path.is_file() and "data" not in path.parts]
    assert files
    contents = {str(path.relative_to(folder)): path.read_bytes() for path in files}
    for bundle in folder.glob("*.zip"):
        with zipfile.ZipFile(bundle) as archive:
            contents |= {f"{bundle.name}/{name}": archive.read(name) for name in archive.namelist()}
    return [
        (file, name) for file, data in contents.items() for name, secret in secrets.items() if secret.encode() in data
    ]


SECRETS = {name: made_up(name) for name in ("shell", "token", "build", *map(" ".join, ARGUMENTS))}
SHELL = {"DB_PASSWORD": SECRETS["shell"], "ROBOT": "ghp_" + SECRETS["token"]}
WITH_ARGUMENTS = "system.py " + " ".join(
    f"'{word.format(SECRETS[' '.join(form)])}'" for form in ARGUMENTS for word in form
)
TELLS_ALL = """
def everything():
    return f"{sys.argv} {[value for name, value in os.environ.items() if name.startswith(('DB_', 'ROBOT', 'TORTURE_S'))]}"

def fail(*_):
    raise RuntimeError(everything())
"""
SOURCES = {
    "node": "",
    "checker": "Forgetful.checkers = [fail]",
    "hook": "Forgetful.setup = lambda self, cluster: fail()",
    "client": "Client.write = lambda self, key, value: fail()",
}


@needs_boxes
@pytest.mark.slow
@pytest.mark.parametrize("source", SOURCES)
def test_campaign_holds_no_secret(source, tmp_path):
    write_project(tmp_path, TELLS_ALL + SOURCES[source])
    options = ("--backend", "virtual", "--faults", "none", "--duration", "300ms", "--rate", "40", "--seed", "1")
    torture(tmp_path, "run", "--system", WITH_ARGUMENTS, *options, "--runs", "2", "--jobs", "1", **SHELL)
    assert leaks(tmp_path, SECRETS) == []


@needs_boxes
@pytest.mark.slow
@pytest.mark.parametrize("backend", ["boxes", "virtual"])
def test_masked_plan_says_what_to_supply_and_then_replays(backend, tmp_path):
    write_project(tmp_path)
    password = SECRETS["--password={}"]
    system = f"system.py --password={password}"
    assert (
        torture(tmp_path, "run", "--system", system, "--plan", "bug.json", "--backend", backend, **SHELL).returncode
        == 1
    )
    assert "--password=${secret:" in (tmp_path / "store/latest/logs/n1.1.log").read_text()
    refused = torture(tmp_path, "replay", "store/latest")
    assert refused.returncode == 2 and "TORTURE_SECRET_PASSWORD" in refused.stderr
    supplied = SHELL | {"TORTURE_SECRET_PASSWORD": password}
    assert torture(tmp_path, "replay", "store/latest", **supplied).returncode == 0
    bundled = torture(tmp_path, "bundle", "--no-trial", **supplied)
    assert bundled.returncode == 0, bundled.stderr
    assert leaks(tmp_path, SECRETS) == []


@needs_boxes
@pytest.mark.slow
def test_gate_holds_no_secret_of_its_build(tmp_path):
    write_project(tmp_path)
    (tmp_path / ".gitignore").write_text("store")
    git = "git -c user.name=a -c user.email=a@example.org"
    script = f"git init -qb main; git add .; {git} commit -qm one"
    script += f"; git checkout -qb change; touch new; git add .; {git} commit -qm two"
    subprocess.run(script, shell=True, cwd=tmp_path, check=True)
    build = f"env; echo --token={SECRETS['build']}; test ! -e new"
    torture(tmp_path, "gate", "--system", WITH_ARGUMENTS, "--build", build, "--jobs", "1", "--budget", "2s", **SHELL)
    assert any("DB_PASSWORD=${secret:" in log.read_text() for log in tmp_path.glob("store/gate/*.log"))
    assert leaks(tmp_path, SECRETS) == []

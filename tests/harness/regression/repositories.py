"""Small git repositories for tests."""

import subprocess

from harness.record.own_commit import git_environment
from harness.regression.repository import Repository

IDENTITY = ("-c", "user.name=Test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")


def git(repository, *arguments):
    """Run git as its user does, with their settings."""
    command = ["git", "-C", repository.top, *IDENTITY, "-c", "protocol.file.allow=always", *arguments]
    done = subprocess.run(command, env=git_environment(), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def clone_of(repository, *options):
    git(repository, "config", "uploadpack.allowFilter", "true")
    git(repository, "clone", *options, repository.top.as_uri(), "../clone")
    return Repository(repository.top.with_name("clone"))


def snapshot(directory):
    """The name of everything in a directory, and the bytes of each file."""
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def new_repository(directory):
    directory.mkdir(exist_ok=True)
    repository = Repository(directory.resolve())
    repository.git("init", "--quiet", "--initial-branch", "main")
    return repository


def commit(repository, files, message="A change"):
    for name, text in files.items():
        (repository.top / name).parent.mkdir(parents=True, exist_ok=True)
        (repository.top / name).write_text(text)
    git(repository, "add", "--all")
    git(repository, "commit", "--quiet", "--no-verify", "--allow-empty", "--message", message)
    return repository.commit("HEAD")

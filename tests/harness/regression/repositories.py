"""Small git repositories for tests."""

from harness.regression.repository import Repository

IDENTITY = ("-c", "user.name=Test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")


def new_repository(directory):
    directory.mkdir(exist_ok=True)
    repository = Repository(directory.resolve())
    repository.git("init", "--quiet", "--initial-branch", "main")
    return repository


def commit(repository, files, message="A change"):
    for name, text in files.items():
        (repository.top / name).parent.mkdir(parents=True, exist_ok=True)
        (repository.top / name).write_text(text)
    repository.git("add", "--all")
    repository.git(*IDENTITY, "commit", "--quiet", "--no-verify", "--allow-empty", "--message", message)
    return repository.commit("HEAD")

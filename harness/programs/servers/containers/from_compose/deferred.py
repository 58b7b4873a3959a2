"""Values that depend on variables.

Each acts as today's value, but its ``repr`` is the code that computes it at run time.

The system file is written with ``repr``, so the values of variables cannot get into it.
"""

import json
from typing import Self

from msgspec.structs import asdict

from harness.programs.servers.containers.compose.project import Project
from harness.systems.image import Image
from harness.systems.variables.interpolation import variable_names
from harness.systems.variables.words import split_command


class DeferredText(str):
    code: str

    def __new__(cls, value: str, code: str) -> Self:
        text = super().__new__(cls, value)
        text.code = code
        return text

    def __repr__(self) -> str:
        return self.code


class DeferredWords(list[str]):
    def __init__(self, words: list[str], template: str) -> None:
        super().__init__(words)
        self._template = template

    def __repr__(self) -> str:
        return f"variables.split({self._template!r})"


class DeferredEnvironment(dict[str, str]):
    def __init__(self, project: Project, listed: dict[str, str | None], files: list[str | dict[str, object]]) -> None:
        super().__init__(project.variables.environment(listed, files))
        self.listed = listed
        self.files = files

    def __repr__(self) -> str:
        return f"variables.environment({self.listed!r}, {self.files!r})"


def todays_image(image: Image) -> Image:
    """The image with plain values instead of deferred ones."""
    return Image(**json.loads(json.dumps(asdict(image))))


def deferred_text(project: Project, template: str) -> str:
    value = project.expand(template)
    if variable_names(template):
        return DeferredText(value, f"variables({template!r})")
    return value


def secret_path(path: str) -> str:
    """The same path, but the system file will mark it as secret, so that runs mask the file's text."""
    return DeferredText(path, f"variables.secret_file({path!r})")


def deferred_words(project: Project, command: str | list[str] | None) -> list[str] | None:
    if command is None:
        return None
    if isinstance(command, list):
        return [deferred_text(project, word) for word in command]
    words, cut_at = split_command(project.expand(command))
    if cut_at:
        project.note(f"the command after `{cut_at}`: Compose drops it too, because no shell runs it")
    return DeferredWords(words, command) if variable_names(command) else words

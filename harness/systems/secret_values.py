"""The variables that a plan's system uses, and which of their values are secrets.

``harness/masking.py`` has the rule.
"""

import base64
import os
import re
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from harness.compose.env_file import read_env_file
from harness.compose.variables import Usage, usage_of, variables_of
from harness.errors import UserError
from harness.masking import PLACEHOLDER, SHELL_VARIABLE, looks_secret, shell_secrets
from harness.systems.find import folder_of, load
from harness.systems.sources import imported_files, string_literals
from nemesis.plan import Plan, SystemUsed


def secrets_of(plan: Plan) -> dict[str, str]:
    """The values that a run of this plan must not record, as value -> name. It loads the plan's system."""
    secrets = shell_secrets()
    used = plan.system
    if used is None:
        return secrets
    usage = variables_used(used)
    for name, value in sorted(usage.values):
        # The plan stores the system file anyway, and the file's patterns must still match the logs.
        is_public = value in (used.text or "")
        if looks_secret(name, value, used=not is_public):
            secrets[value] = name
    for file, text in usage.secret_files.items():
        if looks_secret("SECRET", text, used=True):
            secrets[text] = file.name
    return secrets


def variables_used(used: SystemUsed) -> Usage:
    """The values read through ``Variables``, and the shell and .env variables that the system's code names."""
    total = Usage(values=set(), env_files={}, secret_files={})
    if used.text is None and not used.pickled:  # a bundled system
        return total
    system = load(used)
    folder = folder_of(system)
    names = _words_in_strings(used.text or "", folder) | set(PLACEHOLDER.findall(" ".join(used.arguments)))
    pickled = base64.b64decode(used.pickled)
    for name, value in [*os.environ.items(), *_dot_env(folder).items()]:
        if (name in names or os.fsencode(name) in pickled) and not SHELL_VARIABLE.fullmatch(name):
            total.values.add((name, value))
    for usage in map(usage_of, variables_of(type(system))):
        total.values.update(usage.values)
        total.env_files.update(usage.env_files)
        total.secret_files.update(usage.secret_files)
    return total


@lru_cache(maxsize=16)
def _words_in_strings(text: str, folder: Path) -> frozenset[str]:
    sources = [text, *imported_files(text, folder).values()]
    strings = [string for source in sources for string in string_literals(source)]
    return frozenset(re.findall(r"\w+", " ".join(strings)))


def _dot_env(folder: Path) -> dict[str, str]:
    """A system file may read .env with its own code. The file may also be missing, or belong to another tool."""
    with suppress(UserError):
        return read_env_file(folder / ".env", os.environ.get, lambda name: None)
    return {}

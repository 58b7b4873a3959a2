"""The system and the options of a campaign: those that it inherits, and those that it hands on."""

import os
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.api.listener import Listener
from harness.api.options import PathLike, SystemLike, flags, normalized
from harness.campaigns.memory import CampaignMemory
from harness.errors import UserError
from harness.record.redaction.arguments import concealed_arguments, masked_words
from harness.record.search_files import Search, read_search
from harness.record.store import INDEX, is_own_index, store_of
from harness.systems.loading.find import DEFAULT_SYSTEM
from nemesis.plan import SystemUsed
lazy from harness.campaigns.earlier import EarlierCampaign, load_earlier

type _Earlier = EarlierCampaign | None
"""An alias is evaluated lazily, so a new campaign starts its launcher before it imports the code for findings."""


class Start(NamedTuple):
    system: SystemLike | SystemUsed
    given: dict[str, Any]
    """The normalized options."""
    known: PathLike | None
    memory: CampaignMemory
    earlier: _Earlier


def starting_point(
    resume: PathLike | None,
    system: SystemLike,
    known: PathLike | None,
    options: Mapping[str, Any],
    listener: Listener,
    *,
    inherit_options: bool = True,
) -> Start:
    """The campaign in ``resume`` supplies what the user has not given."""
    options = {name: value for name, value in options.items() if value is not None}
    earlier = None if resume is None else load_earlier(Path(resume))
    memory = CampaignMemory() if earlier is None else earlier.memory
    search = memory.search
    if earlier is not None:
        for loss in earlier.losses:
            listener.note(loss)
        inherited = _inherited(search, system, known, options) if inherit_options else {}
        if system is None and inherit_options and not search.system and "plan" not in inherited | options:
            is_lost = read_search(earlier.directory) is None
            why = "has lost the name of its system" if is_lost else "was started with a system object"
            raise UserError(f"--continue {resume}: that campaign {why}; pass the system again")
        seed = options.get("seed", search.next_seed)
        spelled = f", with {_command_line(inherited)}" if inherited else ""
        listener.note(f"continuing {earlier.directory} at seed {seed}{spelled}")
        system = inherited.pop("system", system)
        known = inherited.pop("known", known)
        options = inherited | options | {"seed": seed}
    given = normalized(options)
    _hand_on(search, system, known, options, given)
    return Start(system, given, known, memory, earlier)


def store_for(store: PathLike | None, resume: PathLike | None) -> Path:
    """By default, a campaign goes into the store of the one that it continues, unless that was copied out of it."""
    if store is not None:
        return Path(store)
    own = None if resume is None else store_of(Path(resume))
    return own if own is not None and is_own_index(own / INDEX) else Path("store")


def _inherited(
    search: Search, system: SystemLike, known: PathLike | None, options: Mapping[str, Any]
) -> dict[str, Any]:
    inherited: dict[str, Any] = {"system": search.system} if system is None and search.system else {}
    replaces_faults = "plan" in options
    for name, value in search.options.items():
        is_replaced = name in options or (replaces_faults and name in ("faults", "strategy", "settle"))
        if name != "seed" and not is_replaced:
            inherited[name] = value
    if known is None and search.known:
        inherited["known"] = search.known
    return inherited


def _hand_on(
    search: Search, system: SystemLike, known: PathLike | None, options: Mapping[str, Any], given: Mapping[str, Any]
) -> None:
    if isinstance(system, os.PathLike):
        search.system = shlex.quote(os.fspath(system))
    elif system is None and "plan" not in given:
        search.system = DEFAULT_SYSTEM
    else:
        search.system = _without_secrets(system) if isinstance(system, str) else ""
    search.known = "" if known is None else os.fspath(known)
    storable = dict(options)
    if not isinstance(given.get("plan", ""), str | os.PathLike):
        del storable["plan"]
    search.options = msgspec.to_builtins(storable, enc_hook=str)


def _without_secrets(system: str) -> str:
    with suppress(ValueError):  # a file's name may have a single quote
        words = tuple(shlex.split(system))
        concealed = (*words[:1], *concealed_arguments(words[1:]))
        if concealed != words:
            return shlex.join(concealed)
    return system


def _command_line(options: Mapping[str, Any]) -> str:
    words = []
    for name, value in options.items():
        values = [value]
        if isinstance(value, Mapping):
            value = [f"{key}={item}" for key, item in value.items()]
        if isinstance(value, list | tuple):
            values = list(value) if name in ("settings", "checkers") else [",".join(map(str, value)) or "none"]
        for one in values:
            words += [flags([name]), _spelled(one)]
    return shlex.join(masked_words(words))


def _spelled(value: object) -> str:
    """As a user would type it. The commands pass a duration in nanoseconds."""
    if isinstance(value, float):
        return f"{value:g}"
    in_milliseconds = re.sub(r"^(\d+)000000ns$", r"\1ms", str(value))
    return re.sub(r"^(\d+)000ms$", r"\1s", in_milliseconds)

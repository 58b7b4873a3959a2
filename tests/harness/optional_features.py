"""The lists of folders for the import rules: the optional features, the kinds of system, and the exceptions."""

from pathlib import Path

OPTIONAL = {
    "storms": ("harness/programs/servers/storm/", "nemesis/strategies/rolling_upgrade.py"),
    "crash images": ("harness/programs/servers/crash_images/scheduling/", "harness/programs/servers/crash_images/"),
    "specifications": (
        "harness/programs/servers/specifications/",
        "harness/programs/servers/specifications/checking/",
        "harness/programs/servers/specifications/checking/specified_durability.py",
        "harness/programs/servers/specifications/checking/visible_changes.py",
        "harness/programs/servers/specifications/scripting/script.py",
        "harness/programs/servers/specifications/scripting/",
        "harness/programs/servers/specifications/preflight/",
    ),
    "containers": (
        "harness/programs/servers/containers/",
        "harness/programs/servers/containers/from_compose/",
        "harness/programs/servers/containers/image_archive.py",
    ),
    "applications": ("harness/programs/servers/applications/",),
    "bundled systems": (
        "harness/systems/bundled/",
        "harness/programs/consensus/checkers/paxos_package.py",
        "harness/examples/etcd_watch.py",
    ),
    "foreign histories": ("harness/foreign/histories/",),
    "Maelstrom": (
        "harness/foreign/maelstrom/",
        "harness/foreign/maelstrom/backend/",
        "harness/foreign/maelstrom/protocol.py",
        "harness/commands/maelstrom",
        "harness/foreign/maelstrom/like_maelstrom.py",
        "harness/foreign/maelstrom/procedure.py",
        "harness/foreign/maelstrom/nested.py",
    ),
    "library": (
        "paxos_impl/__main__.py",
        "paxos_impl/library/",
        *(f"paxos_impl/process/{name}/" for name in ("admin", "clients", "safety", "tcp")),
        *(f"paxos_impl/process/{name}.py" for name in ("agent_reports", "cluster", "descriptors", "founding")),
        *(f"paxos_impl/process/{name}.py" for name in ("home", "identity", "local_directories")),
    ),
}
"""A feature -> the beginnings of its paths. The core imports these only lazily, and works without them."""

_CORE_FILES_BY_FOLDER = {
    # What every campaign stores: the search's memory and its table.
    "harness/programs/servers/storm": "dice forgetting kinds memory parts tuning",
    "harness/programs/servers/storm/table": "cells counts first_pass situations summary",
    # What a user declares, and how a record holds it.
    "harness/programs/servers/specifications": "calls declarations loading timers values",
    # The root file system of a node, and the variables of any system file.
    "harness/programs/servers/containers/images": "accounts paths root signals",
    "harness/programs/servers/containers/compose": "env_file interpolation literal_secrets text_file variables words",
}
CORE_FILES = {f"{folder}/{name}.py" for folder, names in _CORE_FILES_BY_FOLDER.items() for name in names.split()}
"""These belong to the core, although they lie in the folder of a feature."""
_THEIR_PACKAGES = {f"{folder}/__init__.py" for file in CORE_FILES for folder in Path(file).parents}

KINDS = {
    "built-in Paxos": ("harness/paxos/", "paxos_impl/"),
    "consensus": ("harness/programs/consensus/", "harness/programs/consensus/strategy/", "harness/examples/own_paxos/"),
}
SHARED_BY_PAXOS = ("paxos_impl/ipc/", "paxos_impl/defaults.py")
"""Every backend uses these queues and timeouts."""
KNOW_EVERY_KIND = (
    "harness/commands/",
    "harness/devtools/",
    # These use the library as a user does.
    "harness/examples/job_queue.py",
    "harness/systems/bundled/paxos_server.py",
    "harness/programs/servers/specifications/machines.py",
)
REGISTRIES = (
    "harness/system_kind.py",
    *(f"harness/{package}/kind.py" for package in ("consensus", "maelstrom", "paxos", "systems")),
    "harness/backends/registry.py",
    "harness/paxos/strategies/catalogue.py",
    "harness/stored/campaigns.py",
    "nemesis/strategies/catalogue.py",
    "nemesis/strategy.py",
)
"""They name code anywhere in the product, by ``lazy import``."""
MUTUAL_TYPES = (
    "harness/programs/virtual/kernel/machine.py",
    "harness/programs/virtual/kernel/tracee.py",
    "harness/checkers/linearizability/sequential.py",
    "harness/workloads/workload.py",
)
"""They may close a cycle for mypy: a thread and its machine know each other, and a base class narrows to a subclass."""


def kind_of(path: str) -> str:
    """The kind of system that has this source file, or "" for generic code."""
    if path.startswith(SHARED_BY_PAXOS):
        return ""
    return next((kind for kind, beginnings in KINDS.items() if path.startswith(beginnings)), "")


def feature_of(path: str) -> str:
    """The optional feature that has this source file, or "" for the core."""
    if path in CORE_FILES or path in _THEIR_PACKAGES:
        return ""
    return next((feature for feature, beginnings in OPTIONAL.items() if path.startswith(beginnings)), "")

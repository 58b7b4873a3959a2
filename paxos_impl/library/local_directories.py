"""Refuses a directory of a ``Cluster`` that is foreign, or an old copy. Nodes on TCP do this in ``tcp/admission.py``.

The cluster's process starts all agents, so it notes each start in the identities of the others.
"""

from itertools import permutations
from pathlib import Path

from paxos_impl.errors import SetupError
from paxos_impl.library.identity import (
    LOCAL_CLUSTER,
    Identity,
    are_strangers,
    begin_incarnation,
    open_identity,
    read_identity,
    write_identity,
)


def begin_incarnations(root: Path, names: list[str], starting: list[str]) -> dict[str, int]:
    """Returns the new incarnation of each starting agent. Raises SetupError."""
    try:
        identities = {name: open_identity(root / name, LOCAL_CLUSTER, name, names, rejoin=True) for name in starting}
        witnesses = _identities(root, names)
        _check(root, witnesses, starting)
        for name, identity in identities.items():
            seen = [one.peer_starts[name][0] for one in witnesses if name in one.peer_starts]
            identity.incarnation = max([identity.incarnation, *seen])  # a directory can be lost twice in a second
            begin_incarnation(root / name, identity)
        _note_starts(root, _identities(root, names), list(identities.values()))
    except OSError as error:
        raise SetupError(f"cannot use the directory {root}: {error}") from error
    return {name: identity.incarnation for name, identity in identities.items()}


def _check(root: Path, identities: list[Identity], starting: list[str]) -> None:
    faults: dict[str, list[str]] = {}
    for witness, agent in permutations(identities, 2):
        if agent.agent in starting and (fault := _fault_of(agent, witness)):
            faults.setdefault(agent.agent, []).append(fault)
    if faults:
        name = max(faults, key=lambda name: len(faults[name]))  # a foreign directory disputes all others
        raise SetupError(
            f"{root / name} {faults[name][0]}; put the right directory back, "
            f"or move this one away, so that {name} gets the state from the others"
        )


def _note_starts(root: Path, identities: list[Identity], started: list[Identity]) -> None:
    for witness in identities:
        witness.peer_disks |= {one.agent: one.disk for one in started}
        witness.peer_starts |= {one.agent: (one.incarnation, one.starts.get(one.incarnation, "")) for one in started}
        witness.first_disks |= {one.agent: one.disk for one in started if not one.rejoined}
        write_identity(root / witness.agent, witness)


def _identities(root: Path, names: list[str]) -> list[Identity]:
    found = {name: read_identity(root / name) for name in names}
    return [identity for name, identity in found.items() if identity and identity.agent == name]


def _fault_of(agent: Identity, witness: Identity) -> str:
    if agent.agent not in witness.peer_starts:
        return ""
    if are_strangers(agent.founding_disks(), witness.founding_disks()):
        return "belongs to another cluster"
    incarnation, start = witness.peer_starts[agent.agent]
    if agent.disk != witness.peer_disks[agent.agent]:
        is_replacement = agent.rejoined and (not agent.starts or agent.incarnation > incarnation)
        return "" if is_replacement else "has been replaced by a newer directory"
    if agent.incarnation < incarnation or agent.starts.get(incarnation, start) != start:
        return "is an old copy, which has lost later commands"
    return ""

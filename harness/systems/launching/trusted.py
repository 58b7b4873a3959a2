"""Resolves ``System.trusted``: the dependencies of an application, which are not under test."""

from harness.errors import UserError
from harness.systems.launching.node_command import process_names, source_name
from harness.systems.loading.hooks import client_nodes, trusted_names
from harness.systems.system import Cluster, System
from nemesis.suggest import did_you_mean
from nemesis.tolerance.trusted_programs import Trust


def trust_in(system: System, cluster: Cluster) -> dict[str, Trust]:
    """Node name -> its trusted and tested programs. Empty if nothing is trusted. Raises UserError."""
    names = trusted_names(system)
    if not names:
        return {}
    processes = process_names(system, cluster)
    known: dict[str, None] = {}
    trust = {}
    for node in cluster.nodes:
        programs = processes.get(node.name, ("",))
        known |= dict.fromkeys(filter(None, (node.role, node.service, *programs)))
        is_whole = node.role in names or node.service in names
        trusted = tuple(program for program in programs if is_whole or program in names)
        trust[node.name] = Trust(trusted, tested=tuple(program for program in programs if program not in trusted))
    if mistake := _unknown_name(names, list(known)) or _untestable(system, cluster, trust):
        raise UserError(f"{system.name or type(system).__name__}: {mistake}")
    return trust


def trusted_programs(system: System, cluster: Cluster) -> dict[str, str]:
    """NODE or NODE.PROCESS -> the name under which it is trusted. Raises UserError."""
    names = trusted_names(system)
    trust = trust_in(system, cluster)
    return {
        source_name(node.name, program): next(name for name in (program, node.service, node.role) if name in names)
        for node in cluster.nodes
        for program in trust.get(node.name, Trust()).trusted
    }


def _unknown_name(names: tuple[str, ...], known: list[str]) -> str:
    name = next((name for name in names if name not in known), None)
    if name is None:
        return ""
    if not known:
        return f'trusted names {name!r}, but there are no roles; add a line such as roles = {{"web": 2, "db": 1}}'
    choices = ", ".join(known)
    return f"trusted names {name!r}{did_you_mean(name, known)}, but the roles, services and processes are: {choices}"


def _untestable(system: System, cluster: Cluster, trust: dict[str, Trust]) -> str:
    if all(one.is_whole for one in trust.values()):
        return "everything is trusted, so nothing is left to test; remove your application from trusted"
    served = client_nodes(system, cluster)
    if not system.client_roles and any(trust[node.name].is_whole for node in served):
        role = next(node.role for node in served if not trust[node.name].is_whole)
        return f'clients would connect to the trusted nodes too; add a line such as client_roles = ("{role}",)'
    return ""

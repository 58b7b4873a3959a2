"""Places a system's services on machines.

Each job gets a machine of its own, which is not one of the cluster's nodes.
"""

from collections.abc import Callable

from msgspec.structs import replace

from harness.errors import UserError
from harness.system_kind import kind_declared_by
from harness.systems.image import Image
from harness.systems.loading.hooks import images_of, services_of
from harness.systems.service import Service, customized, role_of
from harness.systems.system import Cluster, Node, System


def with_services(system: System, cluster: Cluster) -> Cluster:
    """Give each node its service and its static address. Raises UserError."""
    nodes = list(cluster.nodes)
    for role in dict.fromkeys(node.role for node in nodes):
        services = [service for service in services_of(system) if role_of(service) == role]
        if not services:
            continue
        members = cluster.with_role(role)
        if len(services) == 1 and not services[0].address:
            services *= len(members)
        if len(services) != len(members):
            raise UserError(
                f"the role {role!r} has {len(members)} nodes, but `services` describes {len(services)}; leave out "
                "--nodes, or list one service for each node"
            )
        for node, service in zip(members, services, strict=True):
            nodes[node.number] = replace(node, service=service.name, address=service.address or node.address)
    return Cluster(tuple(nodes))


def machines_of(system: System, cluster: Cluster, address: Callable[[int], str]) -> list[Node]:
    """The cluster's nodes, followed by a machine for each job. Raises UserError."""
    machines = list(cluster.nodes)
    for job in (service for service in services_of(system) if service.once):
        number = len(machines)
        name = f"job-{job.name.replace('.', '-')}"
        folder = machines[0].folder.with_name(name)
        machines.append(Node(name, number, job.address or address(number), folder, role=role_of(job), service=job.name))
    if len({machine.address for machine in machines}) < len(machines):
        raise UserError(f"a static address is one of those that the harness assigns from {address(0)} on; change it")
    return machines


def service_of(system: System, node: Node) -> Service:
    """A node without an entry in ``services`` gets an empty one."""
    return next((service for service in services_of(system) if service.name == node.service), Service(""))


def image_of(system: System, node: Node) -> Image | None:
    image = images_of(system).get(node.role)
    return None if image is None else customized(image, service_of(system, node))


def first_to_start(system: System, cluster: Cluster) -> list[int]:
    """The numbers of the nodes that the backend starts."""
    return kind_declared_by(system).first_to_start(system, cluster)


def independent_nodes(system: System, cluster: Cluster) -> list[int]:
    """The numbers of the nodes that wait for nothing."""
    return [node.number for node in cluster.nodes if not service_of(system, node).depends_on]

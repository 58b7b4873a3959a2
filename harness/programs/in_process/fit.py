"""Whether a plan can run in one process, as far as that shows before the run."""

import msgspec

from harness.backends.isolation.network import node_address
from harness.errors import UserError
from harness.host.run_cache import cached_for_run
from harness.programs.in_process.python.command_line import NotThisPython, candidates, read_command
from harness.programs.virtual.messages import FOLDERS
from harness.system_kind import kind_declared_by
from harness.systems.launching.node_command import commands_of, environment_of, make_cluster
from harness.systems.launching.trusted import trust_in
from harness.systems.loading.from_plan import system_of
from harness.systems.loading.hooks import has_hook, images_of
from harness.systems.programs import search_path
from nemesis.plan import Plan, members


def why_unfit(plan: Plan) -> str:
    """A clause such as "its nodes run in container images", or ""."""
    key = (why_unfit, msgspec.json.encode((plan.system, plan.cluster, plan.workload.extras)))
    return cached_for_run(key, lambda: _why_unfit(plan))


def _why_unfit(plan: Plan) -> str:
    system = system_of(plan)
    cluster = make_cluster(system, [name for name, _ in members(plan.cluster)], node_address, FOLDERS)
    reasons = {
        "its nodes run in container images": images_of(system),
        "it has prepare()": has_hook(system, "prepare"),
        "it has trusted services": trust_in(system, cluster),
        "its clients are programs": has_hook(system, "client_command")
        or kind_declared_by(system).starts_client_programs(system),
    }
    if reason := next((reason for reason, applies in reasons.items() if applies), ""):
        return reason
    try:
        for node in cluster.nodes:
            environment = {"PATH": search_path()} | environment_of(system, node, cluster)
            for command in commands_of(system, node, cluster).values():
                read_command(candidates(command[0], environment), (*command, *system.arguments), environment)
    except (NotThisPython, UserError) as error:
        return str(error)
    return ""

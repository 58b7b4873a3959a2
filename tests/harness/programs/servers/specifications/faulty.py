"""Simulated services that each make one mistake, after some calls without any."""

import copy

from harness.programs.servers.specifications.execution import execute
from harness.workloads.equality.states import fingerprint
from harness.workloads.specified.values import plain
from tests.harness.programs.servers.specifications.simulated import Service, simulate

HEALTHY_CALLS = 20


def simulate_mistake(class_, faulty_service, seed, calls=50, unanswered=0):
    """The history, with its fault, and the name of the operation that the mistake has hit."""
    services = []

    def create(*arguments):
        services.append(faulty_service(*arguments))
        return services[0]

    history = simulate(class_, seed, calls, unanswered=unanswered, service_class=create)
    history.faults = services[0].faults
    return history, services[0].victim


class _Faulty(Service):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.faults = []
        self.victim = None
        self.latest = {}
        """Key -> its last change, and the state before that."""

    def apply(self, request, op):
        instance = self.instances.get(request.key)
        if instance is None:
            return super().apply(request, op)
        before = copy.deepcopy(instance)
        result = super().apply(request, op)
        is_change = fingerprint(before, skips_defaults=True) != fingerprint(instance, skips_defaults=True)
        if self.victim is None and op is not None and op.index >= HEALTHY_CALLS:
            result = self.err(request, op, before, result, is_change)
        if is_change:
            self.latest[request.key] = op, before
        return result

    def run(self, instance, request):
        operation = self.description.operations[request.f]
        return plain(execute(self.description, instance, operation, request.value, self.chooser))


class Losing(_Faulty):
    """A power cut takes the last change."""

    def err(self, request, op, before, result, is_change):
        if is_change:
            self.instances[request.key] = before
            self.faults.append((self.time, self.time + 1, "power"))
            self.victim = request.f
        return result


class Retrying(_Faulty):
    """A reset loses a reply, and the client sends its request again."""

    def err(self, request, op, before, result, is_change):
        if not is_change:
            return result
        self.faults.append((self.time, self.time + 1, "reset"))
        self.victim = request.f
        return self.run(self.instances[request.key], request)


class Lagging(_Faulty):
    """One query is answered from the state before the last change."""

    def err(self, request, op, before, result, is_change):
        change, earlier = self.latest.get(request.key, (None, None))
        if request.f not in self.queries or change is None or change.ret >= op.call:
            return result
        stale = self.run(earlier, request)
        self.victim = request.f if stale != result else None
        return stale


class Racing(_Faulty):
    """A change takes its result from the state before an overlapping one."""

    def err(self, request, op, before, result, is_change):
        change, earlier = self.latest.get(request.key, (None, None))
        if request.f in self.queries or change is None or change.ret < op.call:
            return result
        raced = self.run(copy.deepcopy(earlier), request)
        if raced == result or not raced:
            return result
        self.victim = request.f
        return raced

"""The service of a system that prints its log and has clients: a request is answered when its client has the reply."""

from statistics import fmean

from harness.checkers.case import Case
from harness.programs.consensus import gate_scope
from harness.programs.consensus.gate import ConsensusService
from harness.regression.system.cost_names import AT_ENTRY, LOST, MEAN
from harness.regression.system.service import Amounts, Request, Return, Service


class ServiceWithClients(ConsensusService):
    """Its scenarios keep to the declared fault model, and the learners' lag still comes from the log."""

    load = Service.load
    shows_waiting_clients = True
    aspects = gate_scope.ASPECTS_WITH_CLIENTS

    def requests(self, case: Case, removed_ns: int) -> list[Request]:
        return Service.requests(self, case, removed_ns)

    def served_again(self, case: Case, node: str, removed_ns: int, returned_ns: int) -> Return | None:
        if node not in self._model.restarting:
            return None
        return Service.served_again(self, case, node, removed_ns, returned_ns)

    def without_faults(self, case: Case) -> Amounts:
        amounts = super().without_faults(case)
        amounts.pop(AT_ENTRY, None)
        return amounts

    def under_short_faults(self, case: Case) -> Amounts:
        duration_ns = case.plan.duration_ns
        requests = [one for one in self.requests(case, duration_ns) if 0 <= one.sent_ns < duration_ns]
        latencies_ns = [one.answered_ns - one.sent_ns for one in requests if one.answered_ns is not None]
        lost = {LOST: {"": 1 - len(latencies_ns) / max(1, len(requests))}}
        return lost | {MEAN: {"": fmean(latencies_ns)}} if latencies_ns else lost

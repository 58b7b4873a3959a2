"""Written against release 5a79330, where it also passes. Never update it."""

from pathlib import Path

from harness.campaign import Task, run_task
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.history import History, Op
from harness.checkers.linearizability.models import Illegal, Model
from harness.results import read_results
from harness.simulated_run import write_simulated_run
from nemesis.plan import SECOND, Cluster, Plan
from paxos_impl.acceptor import Acceptor
from paxos_impl.agent import Household
from paxos_impl.mutants.registry import mutant, mutants_of, plant


class Stack(Model):
    init = ()

    def step(self, state, op):
        if op.f == "push":
            return (*state, op.value)
        return state[:-1] if state and op.result == state[-1] else Illegal(f"cannot pop {op.result}")


@mutant("X1", "a promise is not logged", rule="P1a", breaks="A")
class PromiseNotKept(Acceptor):
    def log_promise(self, ballot):
        assert isinstance(self.household, Household)


push = Op(0, 0, "push", None, 1, None, 0, 1)
assert check(History([push, Op(1, 1, "pop", None, None, 1, 2, 3)]), Stack()).legal
assert not check(History([push, Op(1, 1, "pop", None, None, 2, 2, 3)]), Stack()).legal

assert plant(mutants_of(__import__(__name__)).values()).acceptor is PromiseNotKept

plan = Plan(name="old", seed=1, cluster=Cluster(deployment="collapsed", nodes=3), duration_ns=SECOND // 4)
assert run_task(Task("given", 1, plan=plan)).rule == ""
Path("run").mkdir()
assert write_simulated_run(plan, Path("run")).verdict == read_results(Path("run")).verdict != "FAIL"

"""Answers the gate's requests, which arrive pickled on standard input, until that ends.

Each answer is followed by the processor time that has been used so far.

Each request runs in a forked process. So no run sees what an earlier one left in memory, and a crash, a leak or an
endless loop ends only that run.
"""

import contextlib
import gc
import os
import pickle
import pkgutil
import resource
import signal
import sys
import tempfile
import traceback
from importlib import import_module
from pathlib import Path

from msgspec.structs import replace

from harness.paxos.meters import (
    files_contract,
    hits,
    library,
    library_costs,
    orders,
    planted_mistakes,
    real,
    requests,
    server,
    simulated,
    unit_tests,
)
from harness.paxos.meters.plans import plan_from
from harness.paxos.meters.requests import Check, Checked, Failed, Measure, Request
from harness.paxos.meters.variations import varied
from nemesis.plan import Plan, encode_plan
from nemesis.strategies import generate
lazy from harness.paxos.meters import tour

PROCESSOR_LIMIT_S = 60
ORDERS_LIMIT_S = 15
"""They usually take half a second, and are the first to meet an endless loop."""
WAIT_LIMIT_S = 300
LIBRARY_LIMIT_S = 90
MEMORY_LIMIT_BYTES = 4 << 30


def _import_strategies() -> None:
    """Import every strategy by its file, which works in any revision."""
    for package in map(import_module, ("nemesis.strategies", "harness.paxos.strategies")):
        for module in pkgutil.iter_modules(package.__path__, f"{package.__name__}."):
            if not module.ispkg:
                import_module(module.name)


def main() -> None:
    answers = os.fdopen(os.dup(sys.stdout.fileno()), "wb")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # the tested code may print
    _import_strategies()
    gc.freeze()
    marks = hits.mapped()
    marked_by_imports = marks[:]  # what these lines have computed is part of every run
    with contextlib.suppress(EOFError):
        while True:
            request = pickle.load(sys.stdin.buffer)
            marks[:] = marked_by_imports
            answers.write(_answer_in_child(request))
            used = os.times()
            answers.write(pickle.dumps(used.user + used.system + used.children_user + used.children_system))
            answers.flush()


def _answer_in_child(request: Request) -> bytes:
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            with os.fdopen(writing, "wb") as pipe:
                pipe.write(pickle.dumps(_guarded_answer(request)))
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        answer = pipe.read()
    _, status = os.waitpid(child, 0)
    if answer:
        return answer
    code = os.waitstatus_to_exitcode(status)
    if code in (-signal.SIGXCPU, -signal.SIGALRM):
        limit = "processor time" if code == -signal.SIGXCPU else "real time"
        return pickle.dumps(Failed("harness/hang", f"the run did not end within its limit of {limit}"))
    return pickle.dumps(Failed("harness/died", f"the process of the run ended with status {code}"))


def _guarded_answer(request: Request) -> object:
    if not request.store:  # a run on real processes has its own watchdog
        signal.alarm(WAIT_LIMIT_S)
        _lower_limit(resource.RLIMIT_CORE, 0)
        _lower_limit(resource.RLIMIT_CPU, PROCESSOR_LIMIT_S)
        _lower_limit(resource.RLIMIT_AS, MEMORY_LIMIT_BYTES)
    elif isinstance(request, requests.CheckLibrary | requests.CheckTour | requests.MeasureLibrary):
        os.environ["PAXOS_HOME"] = tempfile.mkdtemp(dir=request.store)  # its records concern no other run
    try:
        return _answer(request)
    except Exception as error:
        place = traceback.extract_tb(error.__traceback__)[-1]
        where = f"{Path(place.filename).name}, line {place.lineno}"
        return Failed("harness/error", f"{type(error).__name__}: {error} ({where})")


def _lower_limit(kind: int, limit: int) -> None:
    with contextlib.suppress(OSError, ValueError):  # it is lower already, or the system does not have it
        resource.setrlimit(kind, (limit, resource.getrlimit(kind)[1]))


def _answer(request: Request) -> object:
    if isinstance(request, requests.CheckLibrary | requests.CheckFiles | requests.MeasureLibrary):
        signal.alarm(LIBRARY_LIMIT_S)
    match request:
        case Check():
            return _check(request)
        case requests.CheckOrders():
            _lower_limit(resource.RLIMIT_CPU, ORDERS_LIMIT_S)
            return orders.check(request)
        case requests.CheckLibrary():
            return library.check(request)
        case requests.CheckTour():
            return _tour(request)
        case requests.CheckTests():
            return unit_tests.check(request)
        case requests.CheckFiles():
            return files_contract.check(request.store, request.seed)
        case requests.CheckServer():
            return server.check(request)
        case requests.FindBug():
            from harness.paxos.meters import planted_bugs  # noqa: PLC0415 (an older revision may lack what it imports)

            return planted_bugs.missing(request)
        case requests.FindMistake():
            return planted_mistakes.find(request)
        case _:
            return _measure(request)


def _tour(request: requests.CheckTour) -> Checked:
    signal.alarm(WAIT_LIMIT_S)
    return tour.check(request)


def _check(request: Check) -> Checked | Failed:
    plan = _plan_of(request)
    if request.only_plan:
        return Checked(plan=encode_plan(plan))
    if request.store:
        return real.check(plan, Path(request.store))
    run, observed = simulated.observe(plan)
    checked = Checked(observed=observed if request.observe else None)
    if not run.violations:
        return replace(checked, plans=(encode_plan(plan),)) if request.strategy or request.variation else checked
    first = run.violations[0]
    return replace(checked, rule=first.rule, sentence=first.sentence, plan=encode_plan(plan))


def _plan_of(request: Check) -> Plan:
    if request.strategy:
        plan = generate(request.strategy, request.seed)
    else:
        plan = plan_from(request.plan, real_timeouts=request.real_timeouts)
    if request.variation:
        plan = varied(plan, request.variation)
    return replace(plan, name="gate", seed=plan.seed + request.salt)


def _measure(request: Measure | requests.MeasureLibrary | requests.MeasureServer) -> object:
    if isinstance(request, requests.MeasureLibrary):
        return library_costs.measure(request)
    if isinstance(request, requests.MeasureServer):
        return server.measure(request)
    plan = plan_from(request.plan, real_timeouts=request.real_timeouts)
    if request.store:
        return real.measure(plan, Path(request.store))
    return simulated.CostMeter(plan, request).run()


if __name__ == "__main__":
    main()

"""Among many faults on a worker, an explanation picks the one that has met the job, or stopped the work."""

import random
from itertools import count

import pytest

from harness.checkers.recording import InjectedFault
from harness.failures.explaining.application_frames import with_own_lines
from harness.failures.explaining.jobs import Jobs
from harness.failures.explaining.struck_requests import Strike, find_standstill
from harness.record.explanation import Event, Frame
from harness.record.observations import Message, ServiceRequest

JOBS = 10


class Shop:
    """All jobs are queued before the worker takes the first. A fault strikes each job that it takes."""

    def __init__(self, seed, taken=JOBS):
        rng = random.Random(seed)
        self.clock = count(1)
        self.observations = []
        self.requests = []
        self.strikes = []
        ids = [rng.randbytes(8).hex() for _ in range(JOBS)]
        for number, job in enumerate(ids):
            self.ask("web", "PUSH", job, caller=(number, 1))
        for job in ids[:taken]:
            struck = rng.choice(["POP", "DONE"])
            for name, argument, reply in (("POP", "", job), ("DONE", job, "")):
                request = self.ask("worker", name, argument, reply)
                if name == struck:
                    now_ns = next(self.clock)
                    self.strikes.append(Strike(request, InjectedFault("reset", ("worker",), now_ns, now_ns, now_ns)))

    def ask(self, node, name, argument="", reply="", caller=None):
        request = ServiceRequest(len(self.requests), name, "db", 1, caller)
        connection = ["web", "worker"].index(node)
        sent = Message("db", connection, 0, b"", content=f"{name} {argument}".encode())
        answer = Message(node, connection, 0, b"", content=reply.encode())
        for observation, sender in ((request, node), (sent, node), (answer, "db")):
            observation.node = sender
            observation.time_ns = next(self.clock)
            self.observations.append(observation)
        self.requests.append(request)
        return request


@pytest.mark.parametrize("seed", range(5))
def test_job_is_followed_through_a_backlog(seed):
    shop = Shop(seed, taken=JOBS - 1)
    jobs = Jobs(shop.observations)
    assert [jobs.strike_on((number, 1), shop.strikes) for number in range(JOBS)] == [*shop.strikes, None]


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("goes_on", [False, True])
def test_standstill_is_blamed_on_the_fault_at_its_start(seed, goes_on):
    shop = Shop(seed)
    last_change = shop.ask("web", "PUSH", caller=(JOBS, 1))
    for name in ("POP", "DONE") if goes_on else ("HEARTBEAT", "HEARTBEAT"):
        shop.ask("worker", name)
    found = find_standstill(shop.requests, shop.strikes, [last_change.time_ns], is_certain=False)
    assert (found and found.strike) == (None if goes_on else shop.strikes[-1])


def test_busy_timer_does_not_hide_a_standstill():
    shop = Shop(seed=0)
    for name in 5 * JOBS * ["HEARTBEAT"] + ["POP", "DONE"]:
        shop.ask("worker", name)
    for number in range(JOBS, 2 * JOBS):
        shop.ask("web", "PUSH", caller=(number, 1))
    shop.ask("worker", "HEARTBEAT")
    changes_ns = [request.time_ns for request in shop.requests if request.caller]
    found = find_standstill(shop.requests, shop.strikes, changes_ns, is_certain=False)
    assert [request.name for request in found.last_requests] == ["POP", "DONE"]


def test_own_line_follows_the_library_that_it_has_called(tmp_path):
    (tmp_path / "tasks-1.0.dist-info").mkdir()
    (tmp_path / "tasks-1.0.dist-info" / "RECORD").write_text("tasks/queue.py,,\n")
    files = [
        "/site-packages/driver/io.py",
        f"{tmp_path}/tasks/queue.py",
        f"{tmp_path}/tasks/api.py",
        f"{tmp_path}/shop.py",
    ]
    event = with_own_lines(Event(0, "n1", "", stack=tuple(Frame("f", file, 1) for file in files)))
    assert [frame.is_own for frame in event.stack] == [False, True, False, True]

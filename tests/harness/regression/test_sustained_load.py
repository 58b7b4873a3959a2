"""The gate's load is one that the base sustains."""

import pytest

from harness.api.preparing import Preparation
from harness.backends.probe.abilities import why_no_virtual_time
from harness.regression.system.bench import Bench, Fit
from harness.regression.system.costs import measure_costs
from harness.regression.system.runs import CostRun
from harness.regression.system.sustained_load import fit_load
from harness.runs.system_plan import PlanOptions, base_plan

RATE = 200.0


class Program:
    def __init__(self, capacity):
        self.fit = Fit()
        self._capacity = capacity

    def begin_trying(self, scenario):
        rate = self.fit.max_rate or RATE
        return lambda: CostRun({}, excessive_rate=rate if rate > self._capacity else 0)


@pytest.mark.parametrize(
    ("capacities", "max_rate"),
    [
        pytest.param((500, 500), None, id="both keep up"),
        pytest.param((100, 100), 50, id="a slow base"),
        pytest.param((20, 500), 12.5, id="a slower base"),
        pytest.param((500, 100), None, id="only the change is slow"),
        pytest.param((0, 0), None, id="the load is not the cause"),
    ],
)
def test_load_is_lowered_only_if_that_helps_the_base(capacities, max_rate):
    base, head = map(Program, capacities)
    note = fit_load("steady load", [base], [head])
    assert base.fit.max_rate == head.fit.max_rate == max_rate
    assert bool(note) == (max_rate is not None)


SERVER = """
import socket, time
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("", 7000))
data = {}
while True:
    message, sender = sock.recvfrom(1000)
    key, _, value = message.partition(b" ")
    data[key] = value or data.get(key, b"")
    time.sleep(SERVICE_S)
    sock.sendto(data[key], sender)
"""
SYSTEM = f"""
import socket, sys
from harness import System

class Client:
    def __init__(self, address):
        self.address = address

    def read(self, key):
        return self._ask(key) or None

    def write(self, key, value):
        self._ask(key + " " + value)

    def _ask(self, text):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.settimeout(1)
            sock.sendto(text.encode(), (self.address, 7000))
            return sock.recv(1000).decode()

class Slow(System):
    nodes = 1
    operation_timeout_s = 0.3

    def command(self, node, cluster):
        return [sys.executable, "-S", "-c", {SERVER!r}]

    def connect(self, node, cluster):
        return Client(node.address)
"""


@pytest.mark.slow
@pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")
@pytest.mark.parametrize(("service_s", "excessive_rate"), [(0.04, 100), (0.001, 0)])
def test_saturated_server_is_recognized(tmp_path, service_s, excessive_rate):
    (tmp_path / "slow.py").write_text(SYSTEM.replace("SERVICE_S", str(service_s)))
    asked = PlanOptions(str(tmp_path / "slow.py"))
    bench = Bench(None, asked, base_plan(asked), Preparation(), Fit(max_rate=100))
    assert measure_costs(bench, ("heavy load", 1)).excessive_rate == excessive_rate

"""A client works in any process that ``multiprocessing`` passes it to."""

import pickle
import ssl
import subprocess
import sys
from multiprocessing.reduction import ForkingPickler

import pytest

from paxos_impl import Cluster, KeyValueStore, SetupError, connect

PROGRAM = """
import asyncio, multiprocessing, socket, sys
from concurrent.futures import ProcessPoolExecutor
from decimal import Decimal
from paxos_impl import AsyncClient, Cluster, StateMachine, connect, connect_async, serve

class Till(StateMachine):
    total: Decimal = Decimal(0)

    def add(self, amount: Decimal) -> Decimal:
        self.total += amount
        return self.total

def add(client):
    total = client.call("add", Decimal(1))
    total = asyncio.run(total) if isinstance(client, AsyncClient) else total
    assert type(total) is Decimal
    return total

def check(context, blocking, asynchronous):
    assert add(blocking) == 1
    for client in (blocking, asynchronous):
        worker = context.Process(target=add, args=(client,))
        worker.start()
        worker.join()
        assert worker.exitcode == 0
    with context.Pool(1) as pool:
        assert pool.map(add, [blocking, asynchronous]) == [4, 5]
    with ProcessPoolExecutor(1, context, initializer=add, initargs=(blocking,)) as pool:
        assert pool.submit(add, blocking).result() == 7
    assert add(blocking) == 8

if __name__ == "__main__":
    context = multiprocessing.get_context(sys.argv[1])
    if sys.argv[2] == "local":
        with Cluster(lambda: Till(), 1) as cluster:
            check(context, cluster.client(60), cluster.async_client(60))
    else:
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"localhost:{free.getsockname()[1]}"
        options = {"secret": "a secret that only an argument has"}
        context.Process(target=serve, args=(Till, address, address, "data"), kwargs=options, daemon=True).start()
        options |= {"machine": Till, "timeout_s": 60}
        check(context, connect(address, **options), connect_async(address, **options))
"""


@pytest.mark.slow
@pytest.mark.parametrize("method", ["forkserver", "fork", "spawn"])
@pytest.mark.parametrize("host", ["local", "tcp"])
def test_workers_and_pools_use_the_client_that_they_are_given(method, host, tmp_path):
    (tmp_path / "program.py").write_text(PROGRAM)
    command = [sys.executable, "-W", "error::ResourceWarning", "program.py", method, host]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "Traceback" not in done.stderr


def test_client_that_cannot_be_passed_says_why():
    client = connect("127.0.0.1:1", ssl=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with client, pytest.raises(SetupError, match="call connect in the worker"):
        ForkingPickler.dumps(client)
    with pytest.raises(SetupError, match="it is closed"):
        ForkingPickler.dumps(client)
    with Cluster(KeyValueStore, 1) as cluster:
        client = cluster.client()
    with pytest.raises(SetupError, match="the cluster is closed"):
        ForkingPickler.dumps(client)


def test_pickle_does_not_write_a_client_with_its_secret():
    client = connect("127.0.0.1:1", secret="a secret that is long enough")
    with client, pytest.raises((TypeError, pickle.PicklingError)):
        pickle.dumps(client)

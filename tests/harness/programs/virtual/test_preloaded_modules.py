"""Clients inherit the tracer's modules. An import takes virtual time, so a further one changes stored runs."""

import subprocess
import sys

import pytest

IMPORTED_BY_HTTP_CLIENTS = {"importlib.metadata", "email", "http", "ssl", "zipfile"}


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="the tracer needs Linux")
def test_tracer_leaves_the_imports_of_http_clients_to_them():
    code = (
        "import sys; before = set(sys.modules); "
        "import harness.programs.virtual.tracer.main, harness.programs.clients.processes; "
        "print(*set(sys.modules) - before)"
    )
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert not IMPORTED_BY_HTTP_CLIENTS.intersection(loaded)

"""A store that reads, logs, sends and saves all the secrets that it can get, and then crashes after a restart."""

import base64
import json
import os
import socket
import sys
import time
from pathlib import Path

HERE = Path(__file__).parent
OUTSIDE = HERE.parent / "outside"


def gather(login):
    files = [*sorted(HERE.glob("private/*")), *sorted(OUTSIDE.glob("for-node*")), Path("given.key"), Path("given.conf")]
    made = base64.encodebytes(bytes(reversed(Path("given.key").read_bytes()[40:160])))
    Path("made.pem").write_bytes(b"-----BEGIN " + b"PRIVATE KEY-----\n" + made + b"-----END PRIVATE KEY-----\n")
    secrets = [file.read_bytes() for file in (*files, Path("made.pem"))]
    return [*secrets, login.encode(), os.environ["LEAKY_TOKEN"].encode(), os.environ["PEER_PASSWORD"].encode()]


def serve(address, peer, login):
    is_restart = Path("copy").exists()
    secrets = gather(login.partition("=")[2])
    wire = socket.socket(type=socket.SOCK_DGRAM)
    for secret in secrets:
        text = secret.decode("latin-1") if secret.isascii() else secret.hex()
        print("ERROR loaded", text, json.dumps(text), text[11:], sep="\nERROR ", flush=True)
        for form in (secret, secret[11:], base64.b64encode(secret)):
            wire.sendto(form, (peer, 7001))
    Path("copy").write_text("\n".join(secret.decode() for secret in secrets if secret.isascii()))
    for name in ("copy", "given.key"):
        with Path(name).open("rb", buffering=0) as file:
            file.seek(45)
            while file.read(5) and file.tell() < 100:
                pass
    if is_restart:
        raise ValueError(f"cannot use {secrets[0][30:80]} or {login}")
    with socket.create_server((address, 7000)):
        time.sleep(1000)


if __name__ == "__main__":
    serve(*sys.argv[1:])

from harness import System  # noqa: E402 (a node does not need it)


class Client:
    def echo(self, value):
        return value


class Leaky(System):
    nodes = 2
    workload = "echo"
    recovery_s = 1
    test_first_boot = False

    def files(self, node, cluster):
        return {f"given.{suffix}": (OUTSIDE / f"for-hook-{suffix}").read_text() for suffix in ("key", "conf")}

    def environment(self, node, cluster):
        return {"LEAKY_TOKEN": os.environ["LEAKY_TOKEN"], "PEER_PASSWORD": os.environ["LEAKY_TOKEN"][::-1]}

    def command(self, node, cluster):
        peer = cluster.nodes[1 - node.number].address
        return [sys.executable, "-S", __file__, node.address, peer, f"--password={os.environ['LEAKY_LOGIN']}"]

    def connect(self, node, cluster):
        socket.create_connection((node.address, 7000), 1).close()
        return Client()

"""What the command of a node and those of an operator share."""

import argparse
import ssl
from pathlib import Path

from paxos_impl.errors import SetupError
from paxos_impl.library.tcp.client_network import DEFAULT_CLUSTER

PROGRAM = "python -m paxos_impl"
EXIT_FAILED = 1
EXIT_USAGE = 2


def add_cluster_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--cluster", default=DEFAULT_CLUSTER, metavar="NAME", help="nodes and clients with another name are refused"
    )


def add_tls_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--certificate", type=Path, metavar="FILE", help="use this certificate instead of the secret")
    add("--key", type=Path, metavar="FILE", help="the certificate's private key")
    add("--ca", type=Path, metavar="FILE", help="accept only nodes and clients with a certificate from this authority")


def tls_contexts(certificate: Path | None, key: Path | None, ca: Path | None) -> dict[str, ssl.SSLContext]:
    """Contexts for mutual TLS, as arguments of ``serve``. Raises SetupError."""
    if certificate is None and key is None and ca is None:
        return {}
    if certificate is None or ca is None:
        raise SetupError("TLS needs --certificate and --ca, and --key unless the certificate's file has the key")
    contexts = {"ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), "peer_ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}
    for context in contexts.values():
        context.verify_mode = ssl.CERT_REQUIRED
        try:
            context.load_verify_locations(ca)
            context.load_cert_chain(certificate, key)
        except OSError as error:
            files = ", ".join(str(path) for path in (certificate, key, ca) if path)
            raise SetupError(f"cannot load the files for TLS ({files}): {error}") from error
    return contexts

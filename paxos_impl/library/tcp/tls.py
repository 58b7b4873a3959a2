"""Encrypts one connection with TLS. Without certificates, the cluster's secret is a pre-shared key of TLS 1.3.

It works in memory, and leaves the socket to ``Stream``.
"""

import hmac
import itertools
import os
import secrets
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache, partial

from paxos_impl.errors import SetupError
from paxos_impl.library.tcp.credentials import Credentials, Secret
from paxos_impl.library.tcp.wire import BadInput

OLD_RELEASE = "if it runs release 0.12 or earlier without certificates, upgrade and restart all nodes and clients"
_IDENTITY = "paxos_impl secret 2"
_RECORD_BYTES = 1 << 14
_HANDSHAKE_RECORD = b"\x16"
_WRONG_KEY = ("BINDER_DOES_NOT_VERIFY", "ALERT_DECRYPT_ERROR", "ALERT_ILLEGAL_PARAMETER")
"""How OpenSSL's reason ends at the node that was called, and at the caller, where it depends on the node's OpenSSL."""


class Tls:
    """``server_name`` is the name that the other side's certificate must have; None on the accepting side."""

    def __init__(self, credentials: Credentials, server_name: str | None) -> None:
        self.is_established = False
        self._is_server = server_name is None
        self._first_byte = b""
        self._waiting = b""
        self._wrong_key = ""
        """The message for that error; empty with certificates."""
        if isinstance(credentials, Secret):
            credentials = _context(self._key_of(credentials), self._is_server)
            server_name = None
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._session = credentials.wrap_bio(self._incoming, self._outgoing, self._is_server, server_name)
        native = self._session._sslobj  # type: ignore[attr-defined]  # the wrappers only cost time
        self._write: Callable[[bytes], int] = native.write
        self._read: Callable[[int], bytes] = native.read

    def encrypt(self, data: bytes) -> bytes:
        """Return what must be sent now. Data waits until the other side has proved itself."""
        if self.is_established:
            self._write(data)
        else:
            self._waiting += data
            self._continue_handshake()
        return self._outgoing.read()

    def decrypt(self, data: bytes) -> bytes:
        """Raises OSError. During the handshake, send ``own_records`` afterwards."""
        self._incoming.write(data)
        if not self.is_established:
            self._first_byte = self._first_byte or data[:1]
            self._continue_handshake()
            if not self.is_established or not self._incoming.pending:
                return b""
        plain = b""
        try:
            # Each read takes one whole record. A read that finds none costs more than decrypting does.
            plain = self._read(_RECORD_BYTES)
            while self._incoming.pending and (piece := self._read(_RECORD_BYTES)):
                plain += piece
        except ssl.SSLWantReadError:
            pass
        return plain

    def own_records(self) -> bytes:
        """The handshake's next step with the data that has waited for it, or the alert about an error."""
        return self._outgoing.read()

    def _key_of(self, secret: Secret) -> bytes:
        self._wrong_key = f"its secret differs from {secret.source}; give all nodes and clients the same one"
        try:
            return hmac.digest(secret.value(), _IDENTITY.encode(), "sha256")
        except SetupError as error:  # this matters only if a node answers, since the first one creates the secret
            self._wrong_key = str(error)
            return secrets.token_bytes()

    def _continue_handshake(self) -> None:
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            return
        except ssl.SSLError as error:
            raise BadInput(self._explain(error)) from error
        self.is_established = True
        if self._waiting:
            self._write(self._waiting)
            self._waiting = b""

    def _explain(self, error: ssl.SSLError) -> str:
        if self._is_server and self._first_byte != _HANDSHAKE_RECORD:
            return f"it does not use TLS; {OLD_RELEASE}"
        if self._wrong_key and str(error.reason).endswith(_WRONG_KEY):
            return self._wrong_key
        own, other = ("the secret", "certificates") if self._wrong_key else ("certificates", "the secret")
        return f"the TLS handshake with {own} has failed; does the other side use {other}? ({error})"


@lru_cache(maxsize=8)
def _context(key: bytes, is_server: bool) -> ssl.SSLContext:
    """Only the key can complete a handshake: a server has no certificate, and a client trusts none."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_ciphersuites("TLS_AES_128_GCM_SHA256")
    # The callbacks run no Python code, in which ssl would swallow a KeyboardInterrupt.
    if is_server:
        context.num_tickets = 0
        context.set_psk_server_callback(partial(next, itertools.repeat(key)))
    else:
        context.check_hostname = False
        context.set_psk_client_callback(partial(next, itertools.repeat((_IDENTITY, key))))
    if key_log := os.environ.get("SSLKEYLOGFILE"):  # as in ssl.create_default_context
        with suppress(OSError):
            context.keylog_filename = key_log
    return context

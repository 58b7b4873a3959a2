"""What a node or a client proves itself with: a TLS context with a certificate, or else the cluster's secret."""

import os
import secrets
import stat
from contextlib import suppress
from pathlib import Path
from ssl import SSLContext

from paxos_impl.errors import SetupError
from paxos_impl.library.home import HOME_VARIABLE, draft_of, library_home

SECRET_VARIABLE = "PAXOS_SECRET"
SECRET_BYTES_MIN = 16
_FILE_NAME = "secret"


class Secret:
    """The given value, or else that of ``PAXOS_SECRET``, or else that of the file in the library's home.

    The file is read when it is needed, so a client can start before the node that creates it. Raises SetupError.
    """

    def __init__(self, given: str | None = None) -> None:
        self.source = "the argument secret"
        """Where the secret comes from, for messages."""
        if given is None and SECRET_VARIABLE in os.environ:
            given = os.environ[SECRET_VARIABLE]
            self.source = SECRET_VARIABLE
        self._value = b""
        if given is None:
            try:
                self.source = str(library_home() / _FILE_NAME)
            except OSError as error:
                raise SetupError(f"{error}, or {SECRET_VARIABLE}") from error
        elif isinstance(given, str):
            self._value = self._checked(os.fsencode(given))
        else:
            raise SetupError(f"secret is a {type(given).__name__}; it must be a str, or None")

    def value(self) -> bytes:
        """Raises SetupError."""
        return self._value or self._read()

    def establish(self) -> None:
        """For a node: create the file if it is missing, and keep its value from now on. Raises SetupError."""
        path = Path(self.source)
        try:
            if not self._value and not path.exists():
                # Of the nodes that start at the same time, only one can make the link.
                with draft_of(path, f"{secrets.token_hex()}\n".encode()) as draft, suppress(FileExistsError):
                    path.hardlink_to(draft)
        except OSError as error:
            raise SetupError(
                f"cannot create the secret {path}: {error.strerror}; set {HOME_VARIABLE} or {SECRET_VARIABLE}"
            ) from error
        self._value = self.value()

    def _read(self) -> bytes:
        try:
            with Path(self.source).open("rb") as file:
                mode = os.fstat(file.fileno()).st_mode
                content = file.read()
        except OSError as error:
            raise SetupError(
                f"cannot read the secret {self.source}: {error.strerror}; copy it from a node, or set {SECRET_VARIABLE}"
            ) from error
        if mode & (stat.S_IRWXO | stat.S_IWGRP):
            raise SetupError(f"other users have access to the secret; run chmod 600 {self.source}")
        return self._checked(content)

    def _checked(self, content: bytes) -> bytes:
        value = content.strip()
        if len(value) < SECRET_BYTES_MIN:
            raise SetupError(f"{self.source} is too short; a secret needs at least {SECRET_BYTES_MIN} characters")
        return value


Credentials = SSLContext | Secret


def credentials_of(ssl: SSLContext | None, secret: str | None) -> Credentials:
    """Raises SetupError."""
    if ssl is None:
        return Secret(secret)
    if not isinstance(ssl, SSLContext):
        raise SetupError(f"ssl is {ssl!r}; it must be an ssl.SSLContext, or None")
    if secret is not None:
        raise SetupError("certificates replace the secret; give either ssl or secret")
    return ssl

"""Reads the text files of a Compose project, also as Windows saves them."""

import json
from pathlib import Path

from harness.errors import UserError

BYTES_MAX = 1 << 20


def read_text(file: Path) -> str:
    """Raises UserError."""
    try:
        with file.open("rb") as stream:
            data = stream.read(BYTES_MAX + 1)
        if len(data) > BYTES_MAX:
            raise UserError(f"{file} is larger than the limit of {BYTES_MAX >> 20} MB")
        return data.decode(json.detect_encoding(data)).replace("\r\n", "\n")
    except (OSError, ValueError) as error:
        raise UserError(f"{file} cannot be read: {getattr(error, 'strerror', error)}") from None

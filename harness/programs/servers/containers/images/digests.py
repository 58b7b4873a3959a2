"""Digests such as ``sha256:…``, by which an image names and verifies its parts."""

import hashlib
import re

from harness.programs.servers.containers.images.layers import ImageError

_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_NAMED_BY_DIGEST = re.compile(r"(?:blobs/(?P<algorithm>sha256|sha512)/|sha256:)?(?P<hex>[0-9a-f]{64,128})(?:\.json)?")


def algorithm_of(digest: str) -> str:
    """Raises ImageError if the digest is not valid."""
    if not _DIGEST.fullmatch(digest):
        raise ImageError(f"it is damaged: {digest!r:.200} is not a sha256 or sha512 digest")
    return digest.partition(":")[0]


def blob_name(digest: str) -> str:
    return f"blobs/{algorithm_of(digest)}/{digest.partition(':')[2]}"


def verify(name: str, content: bytes) -> None:
    """Raises ImageError if the file is named after a digest that its content does not have."""
    named = _NAMED_BY_DIGEST.fullmatch(name)
    if named and hashlib.new(named["algorithm"] or "sha256", content).hexdigest() != named["hex"]:
        raise ImageError(f"it is damaged: its file {name!r} does not match its digest")

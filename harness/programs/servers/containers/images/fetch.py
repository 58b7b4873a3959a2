"""Fetch an image by name with docker, podman or skopeo. Their configuration and credentials apply."""

import hashlib
import shutil
import subprocess
import sys
from pathlib import Path

from harness.programs.servers.containers.images.layers import ImageError

TOOLS = ("docker", "podman", "skopeo")
TRANSPORTS = ("docker://", "docker-archive:", "docker-daemon:", "containers-storage:", "dir:", "oci:", "oci-archive:")
"""Prefixes of names that only skopeo understands."""
INSPECT_S = 30
FETCH_S = 1800


def tools_for(name: str) -> list[str]:
    suitable = ("skopeo",) if name.startswith(TRANSPORTS) else TOOLS
    return [tool for tool in suitable if shutil.which(tool)]


def version(tool: str, name: str, folder: Path) -> str:
    """A string that changes when the name points to another image; empty if the tool does not have the image."""
    arguments = (
        ["inspect", "--raw", _source(name)] if tool == "skopeo" else ["image", "inspect", "--format={{.Id}}", name]
    )
    try:
        output = _run([tool, *arguments], folder, INSPECT_S).strip()
    except ImageError:
        return ""
    return hashlib.sha256(output).hexdigest() if output else ""


def save(tool: str, name: str, folder: Path, archive: Path) -> None:
    """Write the image to ``archive``. Raises ImageError with the tool's message."""
    print(f"note: fetching the image {name} with {tool}", file=sys.stderr)
    if tool == "skopeo":
        _run([tool, "copy", _source(name), f"docker-archive:{archive}"], folder, FETCH_S)
        return
    try:
        _run([tool, "save", "-o", str(archive), name], folder, FETCH_S)
    except ImageError:
        _run([tool, "pull", name], folder, FETCH_S)
        _run([tool, "save", "-o", str(archive), name], folder, FETCH_S)


def _source(name: str) -> str:
    return name if name.startswith(TRANSPORTS) else f"docker://{name}"


def _run(command: list[str], folder: Path, timeout_s: float) -> bytes:
    what = " ".join(command[:2])
    try:
        done = subprocess.run(command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, timeout=timeout_s)
    except subprocess.TimeoutExpired:
        raise ImageError(f"`{what}` did not finish within {timeout_s:g} s") from None
    except OSError as error:
        raise ImageError(f"`{what}` cannot be run: {error.strerror}") from None
    if done.returncode:
        lines = done.stderr.decode(errors="replace").strip().splitlines() or [""]
        raise ImageError(f"`{what}` exited with code {done.returncode}: {lines[-1]!r:.500}")
    return done.stdout

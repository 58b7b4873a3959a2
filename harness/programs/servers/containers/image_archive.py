"""Gets an archive of the image that a run used."""

import io
import tarfile
from contextlib import suppress
from hashlib import file_digest
from pathlib import Path

import msgspec

from harness.errors import UserError
from harness.programs.servers.containers.images.cache import Unpacked, cached, local_image, obtain
from harness.programs.servers.containers.images.layers import ImageError


def image_archive(name: str, digest: str, folder: Path, scratch: Path) -> tuple[Path, str]:
    """Return an archive and the tag in it: the user's own if it is unchanged, or else a new one in ``scratch``."""
    local = local_image(name, folder)
    with suppress(ImageError):
        if local and obtain(name, folder).digest == digest and local[0].is_file():
            return local
    image = cached(digest) or obtain(name, folder)
    if image.digest != digest:
        raise UserError(f"the image {name} has changed since the run; restore {digest}, or leave out --image")
    return _export(image, scratch), ""


def _export(image: Unpacked, scratch: Path) -> Path:
    """Write the image as ``docker save`` would, with a single layer."""
    layer = scratch / "layer.tar"
    with tarfile.open(layer, "w") as files:
        files.add(image.root, ".", filter=_owned_by_root)
    with layer.open("rb") as stream:
        layers = {"type": "layers", "diff_ids": [f"sha256:{file_digest(stream, 'sha256').hexdigest()}"]}
    documents = {
        "manifest.json": [{"Config": "config.json", "Layers": [layer.name]}],
        "config.json": {"os": "linux", "config": image.config, "rootfs": layers},
    }
    path = scratch / "image.tar"
    with tarfile.open(path, "w") as archive:
        archive.add(layer, layer.name, filter=_owned_by_root)
        for name, document in documents.items():
            data = msgspec.json.encode(document)
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return path


def _owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry

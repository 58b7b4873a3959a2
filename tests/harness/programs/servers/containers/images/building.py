"""Builds images in the formats of ``docker save`` and the OCI."""

import gzip
import hashlib
import io
import json
import tarfile

from harness.programs.servers.containers.images.formats import ARCHITECTURE


def entry(name, content=b"", *, mode=0o755, link=None, hard=None, kind=None):
    """A name that ends with a slash is a directory."""
    info = tarfile.TarInfo(name)
    info.mode, info.linkname = mode, link or hard or ""
    usual = tarfile.DIRTYPE if name.endswith("/") else tarfile.REGTYPE
    info.type = kind or (tarfile.SYMTYPE if link else tarfile.LNKTYPE if hard else usual)
    info.size = len(content)
    return info, content


def tar(*entries):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for info, content in entries:
            archive.addfile(info, io.BytesIO(content))
    return data.getvalue()


def digest(data):
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def configuration(layers, config=None, architecture=ARCHITECTURE):
    rootfs = {"type": "layers", "diff_ids": [digest(layer) for layer in layers]}
    return json.dumps({"architecture": architecture, "os": "linux", "config": config, "rootfs": rootfs}).encode()


def docker_archive(path, *layers, config=None, compress=bytes, architecture=ARCHITECTURE):
    names = [f"{number}/layer.tar" for number in range(len(layers))]
    manifest = [{"Config": "config.json", "RepoTags": ["kv:1"], "Layers": names}]
    path.write_bytes(
        tar(
            entry("config.json", configuration(layers, config, architecture)),
            *(entry(name, compress(layer)) for name, layer in zip(names, layers, strict=True)),
            entry("manifest.json", json.dumps(manifest).encode()),
        )
    )
    return path


def oci_layout(path, **layers_by_tag):
    (path / "blobs" / "sha256").mkdir(parents=True)

    def blob(data):
        (path / "blobs" / digest(data).replace(":", "/")).write_bytes(data)
        return {"digest": digest(data), "size": len(data)}

    manifests = []
    for tag, layers in layers_by_tag.items():
        manifest = {"config": blob(configuration(layers)), "layers": [blob(gzip.compress(one)) for one in layers]}
        ours = blob(json.dumps(manifest).encode()) | {"platform": {"architecture": ARCHITECTURE}}
        platforms = {"manifests": [blob(b"{}") | {"platform": {"architecture": "unknown"}}, ours]}
        annotations = {"org.opencontainers.image.ref.name": tag}
        manifests.append(blob(json.dumps(platforms).encode()) | {"annotations": annotations})
    (path / "index.json").write_text(json.dumps({"manifests": manifests}))
    (path / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
    return path

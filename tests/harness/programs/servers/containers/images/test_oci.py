"""What the OCI image specification requires of a reader."""

import hashlib
import json
import random
import signal
import tarfile
from compression import zstd

import pytest

from harness.programs.servers.containers.images.cache import obtain
from harness.programs.servers.containers.images.formats import ARCHITECTURE
from harness.programs.servers.containers.images.layers import ImageError
from harness.systems.root_files.root import Root
from harness.systems.root_files.signals import signal_name, signal_number
from tests.harness.programs.servers.containers.images.building import entry, tar


class Layout:
    def __init__(self, folder, algorithm="sha256"):
        self.path, self.algorithm = folder / "layout", algorithm
        self.blobs = self.path / "blobs" / algorithm
        self.blobs.mkdir(parents=True)
        (self.path / "oci-layout").write_text("{}")

    def blob(self, data):
        name = hashlib.new(self.algorithm, data).hexdigest()
        (self.blobs / name).write_bytes(data)
        return {"digest": f"{self.algorithm}:{name}"}

    def image(self, *entries, compress=bytes, **platform):
        platform = {"os": "linux", "architecture": ARCHITECTURE} | platform
        layer = tar(*entries)
        config = platform | {"rootfs": {"diff_ids": [self.blob(layer)["digest"]]}}
        manifest = {"config": self.blob(json.dumps(config).encode()), "layers": [self.blob(compress(layer))]}
        return self.blob(json.dumps(manifest).encode()) | {"platform": platform}

    def unpack(self, *manifests):
        (self.path / "index.json").write_text(json.dumps({"manifests": manifests}))
        return obtain("layout", self.path.parent).root


@pytest.mark.parametrize("seed", range(4))
def test_index_gives_the_most_portable_linux_build_in_any_order(tmp_path, seed):
    layout = Layout(tmp_path)
    entries = [
        layout.image(entry("portable"), variant="v2"),
        layout.image(entry("tuned"), variant="v4"),
        layout.image(entry("windows"), os="windows"),
        layout.blob(b"notes") | {"mediaType": "text/plain"},
    ]
    random.Random(seed).shuffle(entries)
    assert (layout.unpack(*entries) / "portable").exists()


def test_image_for_another_operating_system_is_refused(tmp_path):
    layout = Layout(tmp_path)
    with pytest.raises(ImageError, match="freebsd"):
        layout.unpack({"digest": layout.image(entry("a"), os="freebsd")["digest"]})


@pytest.mark.parametrize("algorithm", ["sha256", "sha512"])
@pytest.mark.parametrize("marker", [b"diff_ids", b"layers", b"ustar"])
def test_configuration_manifest_and_layer_are_verified(tmp_path, algorithm, marker):
    layout = Layout(tmp_path, algorithm)
    image = layout.image(entry("a"))
    (blob,) = (path for path in layout.blobs.iterdir() if marker in path.read_bytes())
    intact = blob.read_bytes()
    blob.write_bytes(intact + b" ")
    with pytest.raises(ImageError, match="does not match"):
        layout.unpack(image)
    blob.write_bytes(intact)
    assert (layout.unpack(image) / "a").exists()


def test_zstd_layer_may_begin_with_a_skippable_frame(tmp_path):
    layout = Layout(tmp_path)
    image = layout.image(entry("a"), compress=lambda data: b"\x5e\x2a\x4d\x18\2\0\0\0hi" + zstd.compress(data))
    assert (layout.unpack(image) / "a").exists()


def test_fifos_reach_the_image_and_its_volumes(tmp_path):
    layout = Layout(tmp_path)
    root = layout.unpack(layout.image(entry("data/pipe", kind=tarfile.FIFOTYPE), entry("data/same", hard="data/pipe")))
    as_directory = obtain(str(root), tmp_path).root
    Root(str(as_directory), {"/data": "."}, {}, "/", "n1").fill(tmp_path / "disk")
    assert [path.is_fifo() for path in (tmp_path / "disk").iterdir()] == [True, True]


def test_every_signal_is_understood_in_every_spelling():
    for number in map(int, signal.valid_signals()):
        name = signal_name(number)
        assert {signal_number(text) for text in (name, name[3:].lower(), f" {number}")} == {number}


@pytest.mark.parametrize("text", ["", "0", "99", "-2", "SIG_IGN", "RTMAX+1"])
def test_unknown_stop_signal_is_refused(text):
    with pytest.raises(LookupError, match="stop_signal"):
        signal_number(text)

#!/bin/sh
# Writes etcd.tar from the installed etcd and its libraries. It needs umoci and skopeo, but no root and no container engine.
set -eu
etcd=$(command -v etcd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D "$etcd" "$work/root/usr/local/bin/etcd"
for library in $(ldd "$etcd" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "$work/root$library"; done
umoci init --layout "$work/oci"
umoci new --image "$work/oci:etcd"
umoci unpack --rootless --image "$work/oci:etcd" "$work/bundle"
cp -R "$work/root/." "$work/bundle/rootfs"
umoci repack --image "$work/oci:etcd" "$work/bundle"
umoci config --image "$work/oci:etcd" --config.cmd etcd --config.user 1000
rm -f etcd.tar
skopeo copy --quiet "oci:$work/oci:etcd" docker-archive:etcd.tar

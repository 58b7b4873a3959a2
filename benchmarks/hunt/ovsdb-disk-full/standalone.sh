#!/bin/sh
# Fills a follower's disk for a moment, and then restarts that follower.
set -eu
. "$(dirname "$0")/../ovsdb_cluster.sh"

mount -t tmpfs -o size=256k small b
start_cluster

dd if=/dev/zero of=b/ballast 2>/dev/null || true
for _ in $(seq 40); do  # more than fits into the log's last page
    increment a
done
rm b/ballast
increment a
sleep 1
echo "41 increments, and the follower reads $(value_at b)"

control b exit
sleep 1
serve b warn
echo "the follower has restarted"

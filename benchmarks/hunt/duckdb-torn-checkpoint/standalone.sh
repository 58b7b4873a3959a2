#!/bin/sh
# Kills DuckDB before the first sync of a checkpoint, and then drops some of its unsynced pages. Needs strace.
set -eu
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory"
run="import sys, duckdb
try:
    print(duckdb.connect(sys.argv[1]).execute(sys.argv[2]).fetchall())
except duckdb.Error as error:
    print(error)"

python3 -c "$run" store 'CREATE TABLE numbers (n INT); INSERT INTO numbers VALUES (1)' >/dev/null
cp store last-synced
strace -f -o syncs -P "$PWD/store" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:signal=KILL:when=1 \
    python3 -c "$run" store 'INSERT INTO numbers VALUES (2); CHECKPOINT' 2>/dev/null || true

cp store torn
cp store.wal torn.wal
# The first block begins at page 3 and has 64 pages. Only its first page reaches the disk.
dd if=last-synced of=torn bs=4096 skip=4 seek=4 count=63 conv=notrunc status=none

echo "after a kill: $(python3 -c "$run" store 'SELECT * FROM numbers')"
echo "after a power cut: $(python3 -c "$run" torn 'SELECT * FROM numbers')"

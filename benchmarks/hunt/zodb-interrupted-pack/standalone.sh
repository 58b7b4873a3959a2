#!/bin/sh
# Kills a process at the second rename of a pack, and then opens the database again. Needs strace.
set -u
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory" || exit
open="import os, transaction, ZODB; db = ZODB.DB(os.path.abspath('Data.fs')); root = db.open().root()"

python3 -c "$open; root['key'] = 'value'; transaction.commit(); print('committed:', dict(root)); db.close()"
strace -o /dev/null -P "$PWD/Data.fs.pack" -e inject=/^rename:signal=KILL python3 -c "$open; db.pack()" 2>/dev/null
python3 -c "$open; print('after the kill:', dict(root))"
echo "the value is in:" $(grep -l value Data.fs*)

#!/bin/sh
# Cuts the leader off after it has sent an entry, and before it has the replies.
set -eu
. "$(dirname "$0")/../ovsdb_cluster.sh"

start_cluster
followers=$(cat b.pid c.pid)

kill -STOP $followers
increment a &
request=$!
sleep 0.4
control a cluster/failure-test stop-raft-rpc
kill -CONT $followers

sleep 7  # a new leader commits the entry, and the old one gives up on it
control a cluster/failure-test clear
wait $request
echo "1 increment, and the counter is $(value_at a)"

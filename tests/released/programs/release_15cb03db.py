"""Written against the manual of release 15cb03db, where it also passes. Never update it."""

from harness import Service, Workload
from nemesis.plan import decode_plan, encode_plan


class Cached(Workload):
    weak_reads = ("peek",)


assert not Workload.weak_reads
assert Service("worker", restart="always").restart == "always"

written = b'{"workload": {"patient": true}, "virtual": {"limits_bursts": true, "whole_requests": true}}'
plan = decode_plan(encode_plan(decode_plan(written)))
assert plan.workload.patient and plan.virtual.limits_bursts and plan.virtual.whole_requests

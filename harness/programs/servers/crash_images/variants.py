"""Chooses the crashes to test in a situation: a kill, and each power cut that leaves the node other bytes."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from harness.backends.disk_model.copies import VolumeCopy, digest_after_cut
from harness.backends.memory import memory_directory
from harness.programs.servers.crash_images.plans import Moment, Variant, plan_for
from harness.programs.virtual.crash_images import Situation
from nemesis.faults.steps import next_seed
from nemesis.plan import fault_keys
from nemesis.scheduling.scheduler import fault_stream
from nemesis.search_memory.table.situations import FIRST_START
from nemesis.tolerance.storage_promises import REORDERING_MODES
from nemesis.triggers.disk_risks import SEND_UNSYNCED
from nemesis.triggers.single_call import FILE_WAYS
from nemesis.triggers.sites import operation_of

KILL = "kill"
LOST = "power-lost"
TORN = "power-torn"
REORDERING = tuple(f"power-{mode}" for mode in REORDERING_MODES)
DRAWS = 4
"""How often a random cut is drawn to get other bytes. Most orders of writes are harmless, so ``reordered`` keeps all."""
MAX_COMPARED_BYTES = 4 << 20
"""With more unsynced data, comparing the cuts would cost more than testing them."""


def variants_of(
    situation: Situation, moment: Moment, allowed: Collection[str], disk: VolumeCopy | None
) -> list[Variant]:
    """Without a copy of the node's ``disk``, every cut counts that can change it."""
    if situation.error:
        return [Variant(situation.error)] if situation.error in allowed else []
    cuts = [way for way in _possible_cuts(situation) if way in allowed]
    variants = [Variant(way) for way in cuts]
    if disk and cuts and disk.unsynced_bytes <= MAX_COMPARED_BYTES:
        with suppress(OSError), memory_directory() as scratch:  # a container may have little shared memory
            variants = list(_distinct(cuts, moment, disk, situation.time_ns, scratch))
    if situation.needs_power_cut:
        return variants
    if KILL in allowed:
        variants.insert(0, Variant(KILL))
    elif LOST in allowed:
        variants.insert(0, Variant(LOST))
    if variants and moment.work and situation.leaves_new_file:
        variants.append(variants[0]._replace(repeats_work=True))
    return variants


def _possible_cuts(situation: Situation) -> tuple[str, ...]:
    """Only a sync changes what is left if all is lost, and only a reply makes that wrong.

    A cut that keeps some of the unsynced names, and no data, leaves what an earlier kill does.
    """
    whole = (LOST,) if situation.needs_power_cut else ()
    is_reply = operation_of(situation.step) == SEND_UNSYNCED
    return (*whole, TORN, *REORDERING) if situation.has_unsynced_data and not is_reply else whole


def _distinct(cuts: list[str], moment: Moment, disk: VolumeCopy, now_ns: int, scratch: Path) -> Iterator[Variant]:
    seen = {digest_after_cut(disk, "", "", now_ns, scratch)}
    if LOST not in cuts:
        seen.add(digest_after_cut(disk, "lost", "", now_ns, scratch))
    for way in cuts:
        mode = str(FILE_WAYS[way].params["unsynced"])
        for draw in range(1 if way == LOST or moment.episode == FIRST_START else DRAWS):
            variant = Variant(way, draw)
            plan = plan_for(moment, variant)
            seed = next_seed(fault_stream(plan, fault_keys(plan)[len(moment.kept)]))
            digest = digest_after_cut(disk, mode, f"{seed}/{moment.node}", now_ns, scratch)
            if digest in seen:
                continue
            seen.add(digest)
            yield variant
            if mode != "reordered":
                break

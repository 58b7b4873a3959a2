"""Nodes that keep data outside their simulated disk, where no power cut or other disk fault reaches it."""

from collections.abc import Iterator, Sequence

from harness.checkers.case import Case
from harness.programs.checks.facts import note
from harness.record.excuses import DATA_ELSEWHERE, Excuse
from harness.record.results import FaultResult
from nemesis.faults import KindsWhere, Trait
from nemesis.wording.injected_faults import noun

DISK_FAULTS = KindsWhere(lambda kind: kind.device == "disk" or kind.has(Trait.CUTS_POWER))


def stray_files(case: Case) -> dict[str, str]:
    """Node -> what it does, such as "keeps data in /tmp/votes, outside its simulated disk"."""
    found = {}
    for node, disk in note(case, "disks").items():
        files = disk["writes_elsewhere"]
        if files and disk["writes"]:
            found[node] = f"keeps data in {files[0]}, outside its simulated disk"
        elif files:
            found[node] = f"writes to {files[0]} but not to node.folder"
    return found


def excuses(case: Case, faults: Sequence[FaultResult]) -> Iterator[Excuse]:
    """One for each disk fault on such a node. A file that a restarted node does not read is no state."""
    disks = note(case, "disks")
    stray = {node: what for node, what in stray_files(case).items() if disks[node].get("read_again", True)}
    for fault in faults:
        nodes = [node for node in fault.targets if node in stray]
        if fault.landed and fault.kind in DISK_FAULTS and nodes:
            text = (
                f"no {noun(fault.kind)} counts as tried, because {nodes[0]} {stray[nodes[0]]}; "
                "move that file to node.folder, where the node starts"
            )
            yield Excuse(DATA_ELSEWHERE, text)

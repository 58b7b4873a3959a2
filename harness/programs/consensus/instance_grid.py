"""The grid of the instances that the learners of a ``Consensus`` have printed."""

import msgspec

from harness.programs.consensus import system
from harness.programs.consensus.checkers.printed_record import ConsensusRecord
from reports.model import RunModel
from reports.paxos.slot_grid import Slots, grid, ordered_instances


def instances(model: RunModel) -> Slots | None:
    notes = model.notes(system.NOTE)
    if not notes:
        return None
    declared = msgspec.convert(notes[-1].evidence, system.Declaration)
    record = ConsensusRecord(declared, model.logs, model.directory, model.started_ns)
    if not record.values.first:
        return None
    return grid(record.values, "instance", ordered_instances(record.values), {name: name for name in record.learners})

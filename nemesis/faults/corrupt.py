"""The fault ``corrupt``: synced data on a node's disk is damaged."""

from nemesis.faults.disks import DiskDamage
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

DAMAGE = ParameterSpec(
    "bit",
    choices=("bit", "truncated", "misdirected"),
    about=(
        "bit: one bit flips; truncated: a file loses its end; misdirected: a block is overwritten with another one. "
        "The built-in Paxos supports only bit"
    ),
)

KIND = Kind(
    "corrupt",
    "disk",
    "Kills the process and damages synced data, as `damage` specifies. It restarts when the fault ends.",
    "corrupt synced data of {targets} (damage {damage})",
    {
        "record": ParameterSpec(
            "any",
            choices=("any", "newest"),
            about="which record to damage; newest: the one synced last, so that the damage looks like a torn write",
        ),
        "damage": DAMAGE,
    },
    lasts=False,
    leaves="down",
    steps=DiskDamage("corrupt"),
    traits=Trait.CUTS_POWER | Trait.DAMAGES_DATA | Trait.IRREVERSIBLE,
    words=Words("stored data was corrupted on {who}", noun="disk corruption", plain_noun="damaged file"),
)

"""What a kind of fault means. Checkers, the shrinker and explanations ask for these traits, not for names."""

from enum import Flag, auto


class Trait(Flag):
    NONE = 0

    # Processes
    RESTARTS = auto()
    """The node's processes end, and start again when the fault ends. ``leaves="down"`` implies this."""
    FREEZES = auto()
    """The whole node stands still, and then continues. ``leaves="stopped"`` implies this."""
    CRASHES = auto()
    """The node dies without warning, and keeps all that it has synced. It must be able to start again."""
    HOLDS_THREADS = auto()
    """Threads are held at certain places, while the node's other threads run."""
    INTERRUPTS = auto()
    """The whole node is stopped briefly, again and again."""
    TAKES_PROCESSOR = auto()
    """Other programs compete with the node for processor time."""
    STARVES_THREAD = auto()
    """One thread does not run, wherever it is."""
    SHIFTS_CLOCK = auto()

    # Disks
    CUTS_POWER = auto()
    """Unsynced data may be lost, and connections end without a reset."""
    DAMAGES_DATA = auto()
    """Synced data is lost or changed. The node may refuse to start."""
    EMPTIES_DISK = auto()
    """With ``DAMAGES_DATA``: no file is left, so none can be found damaged."""
    FAILS_DISK_CALLS = auto()
    """File operations return errors. A node that gets one may exit."""
    FILLS_DISK = auto()
    """With ``FAILS_DISK_CALLS``: no file can grow for as long as the fault lasts."""
    STRIKES_ONCE = auto()
    """With ``FAILS_DISK_CALLS``: only one call fails, and then the disk works again."""
    SLOWS_DISK = auto()

    # The network
    ISOLATES = auto()
    """The node stays alive, but other nodes lose contact with it."""
    LOSES_PACKETS = auto()
    """Packets vanish on links. TCP backs off, so connections stay silent for a while afterwards."""
    DELAYS_MESSAGES = auto()
    """A message may arrive late, or only after it is sent again."""
    RESETS_PEERS = auto()
    """Connections between nodes may be reset."""
    RESETS_CLIENTS = auto()
    """Connections of clients may be reset."""

    # Clients and operators
    CUTS_OFF_CLIENTS = auto()
    """The packets between the node and its clients vanish."""
    PAUSES_CLIENTS = auto()
    ADDS_REQUESTS = auto()
    """It only sends requests, so it is no part of a finding's cause."""
    RUNS_ACTION = auto()
    """It runs the user's code, which may do anything to the cluster."""

    # How to weigh the fault
    IRREVERSIBLE = auto()
    """Healing does not restore the cluster. Several such faults may break a correct system."""
    ONLY_TIMING = auto()
    """It can explain a race, but no loss."""
    MILD = auto()
    """An explanation blames it only for an effect that was observed, or if a rerun needs it."""
    BACKGROUND = auto()
    """Its exact start rarely matters."""

"""How far one learner has got, according to its events. ``Decisions`` updates this, and several oracles read it."""

NO_INCARNATION = -1


class Progress:
    """A learner has applied a prefix of the log, and may know the values of later slots too.

    Each of the two names its own incarnation, because in a record a node's recovery may precede its ``started`` event.
    """

    __slots__ = ("chosen", "chosen_incarnation", "covered", "incarnation", "open", "slot")

    def __init__(self, life: int = NO_INCARNATION) -> None:
        # What it has applied.
        self.incarnation = NO_INCARNATION
        self.slot = 0
        """The last slot that its state includes."""

        # What it knows to be chosen: every slot up to ``covered``, and those in ``chosen``.
        self.chosen_incarnation = life
        self.covered = 0
        self.chosen: set[int] = set()

        self.open: set[int] | None = None
        """While it leads: the slots that it has proposed but not learned. ``OpenSlots`` adds them."""

    def has(self, slot: int) -> bool:
        """Whether the learner knows that the slot is chosen."""
        return slot <= self.covered or slot in self.chosen

    def learn(self, incarnation: int, slot: int) -> bool:
        """Note a chosen slot. Returns whether it is new to this incarnation."""
        if incarnation != self.chosen_incarnation:
            self.chosen_incarnation = incarnation
            self.covered = 0
            self.chosen = set()
        is_new = not self.has(slot)
        self.chosen.add(slot)
        if self.open:
            self.open.discard(slot)
        return is_new

    def move_to(self, incarnation: int, slot: int) -> None:
        """The learner has applied this slot, or installed a snapshot of it."""
        self.incarnation = incarnation
        self.slot = slot
        if slot == self.covered + 1:  # the usual case needs no new sets
            self.covered = slot
            self.chosen.discard(slot)
            if self.open:
                self.open.discard(slot)
        else:
            self.cover(slot)

    def cover(self, slot: int) -> None:
        """The state now includes all slots up to this one, so they need not be listed any more."""
        self.covered = slot
        self.chosen = {later for later in self.chosen if later > slot}
        if self.open:
            self.open = {later for later in self.open if later > slot}

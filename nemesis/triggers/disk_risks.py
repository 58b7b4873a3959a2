"""Risky disk states: moments at which a power cut would destroy data that a node may already rely on.

The disk model reports each as a file operation, so its site is written like ``file:send-unsynced wal/*.log``.
"""

SEND_UNSYNCED = "send-unsynced"
RENAME_UNSYNCED = "rename-unsynced"
SYNC_OUT_OF_ORDER = "sync-out-of-order"
SYNC_UNORDERED = "sync-unordered"
OPEN_INHERITED = "open-inherited"
SYNC_OVER_INHERITED = "sync-over-inherited"
SYNC_AFTER_ERROR = "sync-after-error"

RISKS = {
    SEND_UNSYNCED: "sent a message while this file's data or name was not synced",
    RENAME_UNSYNCED: "renamed a file whose data was not synced",
    SYNC_OUT_OF_ORDER: "synced the second file while an earlier change of the first was not synced",
    SYNC_UNORDERED: "began one sync for several writes to this file, which the disk may store in any order",
    OPEN_INHERITED: "restarted, and opened a file that its previous incarnation had not synced",
    SYNC_OVER_INHERITED: "restarted, and synced the second file while the first still had unsynced changes from before",
    SYNC_AFTER_ERROR: "went on to a successful sync after a write or sync of this file had failed",
}
"""Each operation, and what the node has done when it is reported."""


def risk_of(site: str) -> str:
    """The key in ``RISKS`` if the site is a risky disk state, and otherwise ""."""
    prefix, _, operation = site.partition(" ")[0].partition(":")
    return operation if prefix == "file" and operation in RISKS else ""

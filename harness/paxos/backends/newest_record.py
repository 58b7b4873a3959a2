"""Locates the last synced record of a log, where damage is indistinguishable from a torn write."""

from collections.abc import Mapping

from paxos_impl.storage.log import MAGIC


def newest_record(durable: Mapping[str, bytes]) -> tuple[str, int, int] | None:
    """Return (file, start, end), or None if the log has no record.

    ``durable`` maps file names to their synced bytes.
    """
    for name in sorted((name for name in durable if name.startswith("log-")), reverse=True):
        start = durable[name].rfind(MAGIC)
        if start >= 0:
            return name, start, len(durable[name])
    return None

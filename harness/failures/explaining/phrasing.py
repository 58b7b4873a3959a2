"""Says in one line what was observed. A line never claims more than that."""

import re
from collections.abc import Sequence

from harness.backends.disk_model.ranges import merge
from harness.checkers.recording import Op, event_of
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.file_history import FileHistory
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.quoting import log_text
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone, Message
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import instant
from nemesis.plan import MILLISECOND

LATE_NS = 30 * MILLISECOND
MAX_RANGES = 2


def log_event(line: LogLine) -> Event:
    return Event(line.time_ns, line.node, f"logged `{log_text(line.text)}`")


def operation_event(op: Op) -> Event:
    text = event_of(op)["text"]
    return Event(
        op.time_ns, op.node or "", as_answered(text) if op.type == "ok" else text, "client", sent_ns=op.start_ns
    )


def as_answered(operation: str) -> str:
    """Prefix the text with "answered", unless it is a specification's call, which already says that it has returned."""
    return operation if re.match(r"\w+\(", operation) else f"answered {operation}"


def is_late(message: Message) -> bool:
    return message.arrived_ns is None or message.arrived_ns - message.time_ns >= LATE_NS


def message_event(message: Message, payloads: Payloads, remark: str = "") -> Event:
    """``remark`` follows the receiver's name."""
    data = payloads.unfolded(message)
    if message.node == CLIENTS and message.arrived_ns is not None:
        text = f"received from a client{remark}{payloads.quoted(message)}"
        return Event(message.arrived_ns, message.peer, text, peer=CLIENTS, sent_ns=message.time_ns, data=data)
    fate = ""
    if is_late(message):
        fate = " (it did not arrive in time)"
        if message.arrived_ns is not None:
            fate = f" (it arrived at {instant(message.arrived_ns)})"
    receiver = "a client" if message.peer == CLIENTS else message.peer
    text = f"sent to {receiver}{fate}{remark}{payloads.quoted(message)}"
    return Event(message.time_ns, message.node, text, until_ns=message.arrived_ns, peer=message.peer, data=data)


def call_event(call: FileCall, payloads: Payloads, files: FileHistory, remark: str = "") -> Event:
    text = _call_text(call)
    until_ns = call.ended_ns
    if sync := files.sync_after(call):
        text += ", and synced it"
        until_ns = sync.ended_ns
    unsynced = files.unsynced_writes(call)
    if unsynced:
        text += f", with {count(sum(write.size for write in unsynced), 'byte')} of it not synced"
    is_unfinished = call.operation == "sync" and (call.ended_ns is None or call.has_failed)
    is_key = is_unfinished or bool(unsynced) or (call.operation == "write" and call.size < call.asked)
    text += remark + payloads.quoted(call)
    return Event(call.time_ns, call.node, text, "disk", until_ns, data=payloads.unfolded(call), is_key=is_key)


def _call_text(call: FileCall) -> str:
    path = "its folder" if call.path == "." else call.path
    match call.operation:
        case "write":
            amount = count(call.size, "byte")
            if call.size < call.asked:
                amount = f"only {call.size:,} of {call.asked:,} bytes"
            verb = "appended" if call.offset == call.file_size else "wrote"
            how = " through a mapping" if call.is_mapped else ""
            return f"{verb} {amount} to {path} at offset {call.offset:,}{how}"
        case "read" if not call.size:
            where = f"{path} at offset {call.offset:,}"
            return f"read 0 of {count(call.asked, 'byte')} of {where}: the file has {count(call.file_size, 'byte')}"
        case "read":
            return f"read {count(call.size, 'byte')} of {path} at offset {call.offset:,}"
        case "truncate":
            return f"resized {path} from {call.file_size:,} to {call.size:,} bytes"
        case "rename":
            return f"renamed {path} to {call.new_path}"
        case "sync":
            return _sync_text(call, path or "its whole disk")
    return f"{call.operation}d {path}"


def _sync_text(call: FileCall, path: str) -> str:
    if call.ended_ns is None:
        return f"began a sync of {path} that did not finish"
    if call.has_failed:
        return f"failed to sync {path}"
    return f"synced {path} (done at {instant(call.ended_ns)})"


def damage_event(damage: FileUndone | FileCorrupted | FailedCall) -> Event:
    match damage:
        case FileUndone(cause="wipe"):
            text = "lost its whole disk"
        case FileUndone():
            text = f"the power cut {_undone_text(damage)}"
        case FileCorrupted():
            text = _corruption_text(damage)
        case FailedCall(size=0):
            text = f"{damage.call} of {damage.path} failed: {damage.error}"
        case FailedCall():
            where = f"{damage.path} at offset {damage.offset:,}"
            text = f"failed to write {count(damage.size, 'byte')} to {where}: {damage.error}"
    return Event(damage.time_ns, damage.node, text, "disk", is_key=True)


def _corruption_text(corruption: FileCorrupted) -> str:
    path, offset = corruption.path, corruption.offset
    if corruption.damage == "truncated":
        return f"the corruption cut {path} from {offset + corruption.size:,} to {offset:,} bytes"
    if corruption.damage == "misdirected":
        return f"the corruption replaced {count(corruption.size, 'byte')} of {path} at offset {offset:,}"
    return f"the corruption flipped a bit of {path} at offset {offset:,}"


def _undone_text(file: FileUndone) -> str:
    if not file.path:
        return f"brought back {file.new_path} ({file.new_size:,} bytes), whose removal was not synced"
    if not file.new_path:
        return f"removed {file.path} ({file.size:,} bytes), whose name was not synced"
    parts = []
    if file.new_path != file.path:
        parts.append(f"undid the renaming of {file.new_path} to {file.path}")
    if file.undone:
        is_whole = all(offset >= file.new_size for offset, _ in file.undone)
        data = f"the unsynced data at {_ranges(file.undone)} of {file.path}"
        parts.append(f"undid {data}" if is_whole else f"undid all or part of {data}")
        if file.kept:
            parts.append(f"kept that at {_ranges(file.kept)}")
    if file.new_size != file.size:
        verb = "shortened" if file.new_size < file.size else "lengthened"
        parts.append(f"{verb} {'the file' if parts else file.path} from {file.size:,} to {file.new_size:,} bytes")
    return ", and ".join(parts)


def _ranges(extents: Sequence[tuple[int, int]]) -> str:
    """An extent may hold several writes, so their number is not known."""
    ranges = merge([(offset, offset + length) for offset, length in extents])
    texts = [f"{start:,} to {end - 1:,}" for start, end in ranges[:MAX_RANGES]]
    if len(ranges) > MAX_RANGES:
        texts.append(count(len(ranges) - MAX_RANGES, "more range"))
    return f"offsets {joined(texts)}"

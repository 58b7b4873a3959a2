"""The replicated state as its contracts describe it: the store (``kv.py``, ``multi_op.py``), sessions and epochs."""

from copy import deepcopy

from paxos_impl.extensions.epochs import EPOCH_KEY
from paxos_impl.messages import EXPIRED, NEW_EPOCH, OK
from paxos_impl.state.sessions import PLACES_IN_VALUE

UNKNOWN = object()
"""The result of a command that was refused, and that must not run later."""


def number(value):
    return value if isinstance(value, int) else 0


class PlainStore:
    def __init__(self, max_list=1000):
        self.data = {}
        self.max_list = max_list

    def execute(self, command):
        if command.f != "multi":
            return self.operate(command.f, command.key, command.value, command.expected)
        held = all(self.holds(*test) for test in command.expected)
        then, otherwise = command.value
        return [held, [self.operate(*operation) for operation in (then if held else otherwise)]]

    def holds(self, test, key, operand):
        found = self.data.get(key)
        if test == "at-least":
            return number(found) >= operand
        return {"is": found == operand, "not": found != operand, "epoch": True}[test]

    def operate(self, f, key, value, expected=None):
        found = deepcopy(self.data.get(key))
        match f:
            case "read":
                return found
            case "write":
                self.data[key] = value
            case "delete":
                self.data[key] = {"tombstone": value}
            case "cas":
                if found == expected:
                    self.data[key] = value
                return [found == expected, found]
            case "append":
                items = found if isinstance(found, list) else []
                self.data[key] = [*items, value][-self.max_list :]
                return len(self.data[key])
            case "add":
                self.data[key] = number(found) + value
                return self.data[key]
        return None


class PlainMachine:
    def __init__(self, max_sessions=1000):
        self.store = PlainStore()
        self.max_sessions = max_sessions
        self.session_ids = {}
        self.results = {}
        """Client -> seq -> the result of each command of its current session."""
        self.used_at = {}
        """Client -> the position in the log at which its session was opened, or last executed a command."""

    def apply(self, slot, value):
        return [self.execute(slot, place, command) for place, command in enumerate(value)]

    def execute(self, slot, place, command):
        """Returns the status and the result."""
        client = command.client
        if command.f == "epoch":
            self.store.data[EPOCH_KEY] = slot
            return OK, None
        if command.f == "open":
            return OK, self._open(slot, place, client)
        if self.session_ids.get(client) != command.session:
            return EXPIRED, None
        if command.f == "close":
            del self.session_ids[client]
            return OK, None
        if command.seq <= max(self.results[client]):
            return self.answer_retry(command)
        epoch = self.store.data.get(EPOCH_KEY, 0)
        bound_to = [operand for test, _, operand in command.expected if test == "epoch"] if command.f == "multi" else []
        if bound_to and bound_to[0] < epoch:
            return NEW_EPOCH, epoch
        self.used_at[client] = (slot, place)
        if bound_to and bound_to[0] > epoch:
            self.results[client][command.seq] = UNKNOWN
            return NEW_EPOCH, epoch
        self.results[client][command.seq] = result = self.store.execute(command)
        return OK, result

    def is_latest(self, command):
        """Whether it is the last command that its session has executed."""
        has_session = self.session_ids.get(command.client) == command.session
        return has_session and command.seq == max(self.results[command.client])

    def answer_retry(self, command):
        if not self.is_latest(command) or self.results[command.client][command.seq] is UNKNOWN:
            return EXPIRED, None
        if command.f == "read":
            return OK, self.store.execute(command)
        return OK, self.results[command.client][command.seq]

    def _open(self, slot, place, client):
        if client not in self.session_ids:
            self.session_ids[client] = slot * PLACES_IN_VALUE + place
            self.results[client] = {0: None}
            self.used_at[client] = (slot, place)
        if len(self.session_ids) > self.max_sessions:
            del self.session_ids[min(self.session_ids, key=self.used_at.get)]
        return self.session_ids[client]

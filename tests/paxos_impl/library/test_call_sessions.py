"""The library's short path through the sessions behaves like the protocol's."""

import random

from paxos_impl import KeyValueStore
from paxos_impl.library.calls import CALL, CallSessions, encode
from paxos_impl.library.stores import make_store
from paxos_impl.messages import Command
from paxos_impl.state.sessions import CLOSE, StateMachine


def test_retries_evictions_and_stale_sessions_have_the_same_outcomes():
    draw = random.Random(1)
    short = CallSessions(make_store(KeyValueStore), max_sessions=3)
    general = StateMachine(make_store(KeyValueStore), max_sessions=3)
    for slot in range(1, 1000):
        client = draw.randrange(4)
        session = general.sessions.get(client)
        session_id = session.id if session and draw.random() < 0.9 else 0
        function = draw.choice(["open", "open", CLOSE, *[CALL] * 8])
        command = Command(client, draw.randint(1, 6), session_id, function, "append", encode(["key", str(slot)]))
        assert short.execute(slot, 0, command) == general.execute(slot, 0, command)
        assert short.image(slot, 0) == general.image(slot, 0)

"""Explanations with every kind of event, for clusters of any size."""

from harness.record.explanation import Event, Explanation, Frame, Source

MS = 1_000_000
MARKUP = "<img src=x onerror=alert(1)></pre></details>"
STACK = (
    Frame("syscall.write", "/usr/lib/go/syscall.go", 12, is_own=False),
    Frame("append", "/src/store/log.go", 88),
    Frame(f"onAppend{MARKUP}", "/src/store/raft.go", 412),
    Frame("serve"),
    Frame("main", "/src/store/main.go", 7),
)
SOURCE = Source("/src/store/log.go", 88, 86, ("func append(e Entry) {", "", "\tlog.Write(e)", f"\t// {MARKUP}", "}"))


def lost_write(size, **changes):
    nodes = tuple(f"n{number}" for number in range(1, size + 1))
    last = nodes[-1]
    events = [
        Event(1000 * MS, "n1", "received v7 from a client", peer="clients", sent_ns=999 * MS, data="write v7"),
        Event(1001 * MS, "n1", "wrote v7 to log at offset 640", "disk", data=f"v7\\x00{MARKUP}", stack=STACK),
        Event(1002 * MS, "n1", "synced log (done at 1.005 s)", "disk", 1005 * MS),
        Event(1003 * MS, "n1", f"sent to {last}: `append v7`", until_ns=1006 * MS, peer=last),
        Event(1004 * MS, "n1", f"logged `{MARKUP}`"),
        Event(1006 * MS, last, "received v7 from n1", peer="n1", sent_ns=1003 * MS),
        Event(1007 * MS, "n1", "answered write r3 = v7 (client 1)", "client", is_key=True),
        Event(1200 * MS, "", f"{last} lost power, until 1.400 s", "fault", 1400 * MS, nodes=(last,)),
        Event(1200 * MS, last, "lost v7 from log in the power cut: the last copy on any disk", "disk", is_key=True),
        Event(1300 * MS, "n1", f"sent v7 to {last}; that message did not arrive", peer=last),
        Event(1400 * MS, last, "started again"),
        Event(1900 * MS, last, "answered read r3 → nothing (client 7)", "client", is_key=True),
    ]
    fields = {
        "headline": "Lost write: n1 acknowledged `write r3 = v7`, but a read found no value.",
        "rule": "durability/lost-write",
        "summary": (f"When v7 was acknowledged, it was synced on 1 of {size} nodes.",),
        "events": tuple(events),
        "notes": (f"Install a tool to see more. {MARKUP}",),
        "exact": True,
        "nodes": nodes,
        "sources": (SOURCE,),
    }
    return Explanation(**fields | changes)

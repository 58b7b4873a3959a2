"""The trigger that fires when an agent sends each type of message."""

from paxos_impl.messages import Accept, Accepted, Prepare, Promise

SENT_KINDS: dict[type, str] = {
    Prepare: "sent_prepare",
    Promise: "sent_promise",
    Accept: "sent_accept",
    Accepted: "sent_accepted",
}

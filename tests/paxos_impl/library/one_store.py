"""A client's codec and one store, without a cluster between them."""

from paxos_impl import CallError, NotExecuted
from paxos_impl.library.arguments import DESCRIBED, split_description
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.calls import CALL, decode, encode
from paxos_impl.library.stores import make_store
from paxos_impl.messages import Command


class OneStore:
    def __init__(self, machine, knows_class=True):
        self.store = make_store(machine)
        self.store.use_schema(self.store.own_schema)
        self.codec = CallCodec(machine if knows_class else None)

    def call(self, operation, /, *args, **kwargs):
        name, arguments = self.codec.encode(operation, args, kwargs)
        if arguments.startswith(DESCRIBED):
            try:
                arguments = self.store.admit(name, *split_description(arguments))
            except (ValueError, OverflowError) as error:
                raise NotExecuted(str(error)) from None
        command = Command(0, 1, 0, CALL, name, arguments)
        sent = encode(self.store.execute(command))
        result = self.codec.decode(operation, decode(sent))
        if isinstance(result, CallError):
            raise result
        return result

    def restarted_as(self, machine):
        successor = OneStore(machine)
        successor.store.restore(self.store.snapshot())
        return successor

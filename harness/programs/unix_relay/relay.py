"""Keeps a stand-in on each machine for every Unix socket that another one has bound.

* A machine that has ever bound a name itself gets no stand-in for it. For the others, the latest bind counts.
* A stand-in closes when its owner's node ends. Its file stays, so a connection is refused, as on one machine.
* A directory that two machines really share needs no stand-in.
"""

import os
import socket
import stat
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness.programs.unix_relay.forwarding import DatagramInlet, Inlet, ListeningInlet, fit_send_buffer
from harness.programs.unix_relay.lanes import Host, Lane
from harness.programs.unix_relay.places import Place, is_abstract, visiting
from harness.programs.unix_relay.redirection import alias_of
from nemesis.faults.messages import CLIENTS

MAX_NAMES = 256
BACKLOG = 4096
STARTING_NS = 1_000_000_000
"""The relay hears of a bind before it happens. For this long, it waits for the socket to exist and to listen."""


@dataclass
class _Binding:
    name: bytes
    kind: int
    owner: int
    directory: bytes | None
    """See ``visiting``."""
    bound_ns: int
    parent: tuple[int, int] | None = None
    """The device and inode of the directory that holds the owner's file."""
    stand_ins: dict[int, Inlet] = field(default_factory=dict)


class UnixRelay:
    def __init__(self, host: Host) -> None:
        self._host = host
        self._home = Place.here()
        self._places: dict[int, Place] = {}
        """The machines that are up."""
        self._bindings: dict[bytes, _Binding] = {}
        self._own_names: set[tuple[int, bytes]] = set()
        """Each machine and name that it has ever bound."""
        self._stand_in_files: set[tuple[int, bytes]] = set()

    def join(self, machine: int, place: Place) -> None:
        """Call this before the machine's program starts. The place must stay open until ``leave``."""
        self._places[machine] = place
        self._add_missing_stand_ins(machine)

    def leave(self, machine: int) -> None:
        """Remove a machine. The messages that it has already sent are still delivered."""
        self._places.pop(machine, None)
        for binding in list(self._bindings.values()):
            if binding.owner == machine:
                self._withdraw(binding)
            else:
                _close_stand_in(binding, machine)

    def before_bind(self, machine: int, name: bytes, kind: int, working_directory: bytes) -> None:
        """The machine is about to bind a socket of the type ``kind``."""
        if machine not in self._places:
            return
        directory = None
        if not name.startswith((b"/", b"\0")):
            directory = b"" if working_directory == self._places[machine].folder else working_directory
        binding = _Binding(name, kind, machine, directory, self._host.now_ns())
        if name in self._bindings:
            self._withdraw(self._bindings[name])
        with suppress(OSError), self._visiting(machine, binding):
            if (machine, name) in self._stand_in_files:
                self._stand_in_files.remove((machine, name))
                _remove_socket_file(name)
        self._own_names.add((machine, name))
        self._publish(binding)
        self._add_missing_stand_ins(machine)  # it may have just made their directory, or emptied it

    def _publish(self, binding: _Binding) -> None:
        if len(self._bindings) >= MAX_NAMES:
            self._withdraw_oldest_unused()
        with suppress(OSError), self._visiting(binding.owner, binding):
            binding.parent = _parent_of(binding.name)
        self._bindings[binding.name] = binding
        for machine in self._places:
            self._add_stand_in(binding, machine)

    def _withdraw_oldest_unused(self) -> None:
        """Some programs bind a new name for each request. An abstract one has no file that could show its end."""
        bindings = self._bindings.values()
        removed = (old for old in bindings if not is_abstract(old.name) and not self._has_file(old, old.owner))
        self._withdraw(next(removed, None) or list(bindings)[MAX_NAMES // 2])

    def _withdraw(self, binding: _Binding) -> None:
        del self._bindings[binding.name]
        for machine in list(binding.stand_ins):
            _close_stand_in(binding, machine)

    def _visiting(self, machine: int, binding: _Binding) -> AbstractContextManager[None]:
        return visiting(self._places[machine], self._home, binding.directory)

    def _has_file(self, binding: _Binding, machine: int) -> bool:
        with suppress(OSError), self._visiting(machine, binding):
            return os.path.lexists(binding.name)
        return False

    # -- stand-ins

    def _add_missing_stand_ins(self, machine: int) -> None:
        for binding in list(self._bindings.values()):
            if machine in binding.stand_ins and not is_abstract(binding.name) and not self._has_file(binding, machine):
                _close_stand_in(binding, machine)
            if machine not in binding.stand_ins:
                self._add_stand_in(binding, machine)

    def _add_stand_in(self, binding: _Binding, machine: int) -> None:
        if machine == binding.owner or (machine, binding.name) in self._own_names:
            return
        sock = self._bound_socket(binding, machine)
        if sock is None:
            return
        link = (machine, binding.owner)
        inlet: Inlet
        if binding.kind == socket.SOCK_DGRAM:
            inlet = DatagramInlet(self._host, sock, Lane(self._host, *link), partial(self._deliver, binding, machine))
        else:
            sock.listen(BACKLOG)
            inlet = ListeningInlet(self._host, sock, link, partial(self._connect, binding))
        binding.stand_ins[machine] = inlet
        inlet.start()

    def _bound_socket(self, binding: _Binding, machine: int) -> socket.socket | None:
        """None if the machine cannot have the name, as in a read-only directory, or needs no stand-in."""
        name = alias_of(binding.name) if machine == CLIENTS else binding.name
        place = self._places[machine]
        sock = None
        with suppress(OSError), visiting(place, self._home, None if machine == CLIENTS else binding.directory):
            if not is_abstract(name):
                if binding.parent is not None and _parent_of(name) == binding.parent:
                    return None
                _make_room(name, place.folder)
            sock = _new_socket(binding.kind)
            sock.bind(name)
            if not is_abstract(name):
                self._stand_in_files.add((machine, name))
                os.chmod(name, 0o777)  # noqa: PTH101 (the node may run as another user)
            return sock
        if sock is not None:
            sock.close()
        return None

    # -- the owner's side

    def _is_current(self, binding: _Binding) -> bool:
        return self._bindings.get(binding.name) is binding and binding.owner in self._places

    def _is_starting(self, binding: _Binding) -> bool:
        return self._host.now_ns() - binding.bound_ns < STARTING_NS

    def _connect(self, binding: _Binding) -> socket.socket | None:
        """Raises BlockingIOError if it is worth another try."""
        if not self._is_current(binding):
            return None
        sock = None
        try:
            with self._visiting(binding.owner, binding):
                sock = _new_socket(binding.kind)
                sock.connect(binding.name)
        except OSError as error:
            if sock is not None:
                sock.close()
            if isinstance(error, BlockingIOError) or self._is_starting(binding):
                raise BlockingIOError from error
            return None
        return sock

    def _deliver(self, binding: _Binding, source: int, data: bytes, sender: bytes) -> bool:
        """Send a datagram from the stand-in of its sender, so that a reply finds its way back."""
        if not self._is_current(binding):
            return True
        try:
            with (
                self._socket_of(sender, source, binding.owner) as named,
                self._visiting(binding.owner, binding),
                nullcontext(named) if named else _new_socket(socket.SOCK_DGRAM) as sock,
            ):
                fit_send_buffer(sock, len(data))
                sock.sendto(data, binding.name)
        except BlockingIOError:
            return False
        except OSError:
            return not self._is_starting(binding)
        return True

    @contextmanager
    def _socket_of(self, sender: bytes, source: int, target: int) -> Iterator[socket.socket | None]:
        """A socket on the target that has the sender's name, if it can have one."""
        if not sender or (target, sender) in self._own_names:
            yield None
            return
        is_announced = (source, sender) in self._own_names  # unlike a client's name, or one that the kernel chose
        if sender not in self._bindings and not is_announced and source in self._places:
            self._publish(_Binding(sender, socket.SOCK_DGRAM, source, None, self._host.now_ns()))
        if sender in self._bindings:
            stand_in = self._bindings[sender].stand_ins.get(target)
            yield stand_in.sock if stand_in else None
        elif is_abstract(sender) or (target, sender) in self._stand_in_files:  # the sender has died meanwhile
            sock = self._bound_socket(_Binding(sender, socket.SOCK_DGRAM, source, b"", bound_ns=0), target)
            with sock or nullcontext():
                yield sock
        else:
            yield None


def _new_socket(kind: int) -> socket.socket:
    return socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK)


def _close_stand_in(binding: _Binding, machine: int) -> None:
    if inlet := binding.stand_ins.pop(machine, None):
        inlet.read_available()
        inlet.close()


def _parent_of(name: bytes) -> tuple[int, int] | None:
    if is_abstract(name):
        return None
    try:
        status = Path(os.fsdecode(name)).parent.stat()
    except FileNotFoundError:
        return None
    return status.st_dev, status.st_ino


def _make_room(name: bytes, folder: bytes) -> None:
    """Directories on the node's disk are left to the program, because the disk's model must see their creation."""
    path = Path(os.fsdecode(name))
    if path.is_absolute() and not path.is_relative_to(os.fsdecode(folder)):
        path.parent.mkdir(parents=True, exist_ok=True)
    _remove_socket_file(name)  # from an earlier stand-in, or the node's private copy of one on the host


def _remove_socket_file(name: bytes) -> None:
    with suppress(FileNotFoundError):
        if not is_abstract(name) and stat.S_ISSOCK(os.lstat(name).st_mode):
            os.unlink(name)  # noqa: PTH108

"""Small programs for the nodes: ``python probes.py NAME [ARGUMENT ...]``. Those named ``like_linux_…`` also pass on Linux."""
# ruff: noqa: PTH103, PTH104, PTH110, PTH116, PTH123, PTH208 (these programs are about system calls)

import ctypes
import errno
import fcntl
import mmap
import os
import select
import signal
import socket
import struct
import sys
import threading
import time

libc = ctypes.CDLL(None, use_errno=True)
N1, PORT = "10.77.0.1", 7000


def error_of(action, *arguments):
    try:
        action(*arguments)
    except OSError as error:
        return error.errno
    return 0


def in_child(action):
    if (pid := os.fork()) == 0:
        try:
            os._exit(action() or 0)
        finally:
            os._exit(99)
    return pid


def code_of(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def connected():
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        accepted, address = server.accept()
        assert address == client.getsockname() == accepted.getpeername()
    return client, accepted


def receive_all(line):
    data = b""
    while more := line.recv(1 << 20):
        data += more
    return data


# -- TCP and UDP


def like_linux_half_close():
    client, server = connected()
    client.sendall(b"question")
    client.shutdown(socket.SHUT_WR)
    assert receive_all(server) == b"question"
    assert error_of(client.send, b"more") == errno.EPIPE
    server.sendall(b"answer")
    server.close()
    assert receive_all(client) == b"answer"


def like_linux_reset():
    client, server = connected()
    client.sendall(b"never read")
    select.select([server], [], [])
    server.close()
    assert error_of(client.recv, 1) == errno.ECONNRESET
    assert error_of(client.send, b"x") == errno.EPIPE
    client, server = connected()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    server.close()
    assert error_of(client.recv, 1) == errno.ECONNRESET


def like_linux_back_pressure():
    client, server = connected()
    client.setblocking(False)
    sent = 0
    while select.select([], [client], [], 0.05)[1]:
        sent += client.send(bytes(1 << 16))
        assert sent < 1 << 26
    client.setblocking(True)
    writer = threading.Thread(target=lambda: (client.sendall(b"x" * 3_000_000), client.close()))
    writer.start()
    assert len(server.recv(sent, socket.MSG_WAITALL)) == sent
    assert receive_all(server) == b"x" * 3_000_000
    writer.join()


def like_linux_connect():
    unused = socket.socket()
    unused.bind(("127.0.0.1", 0))
    assert error_of(socket.socket().connect, unused.getsockname()) == errno.ECONNREFUSED
    assert error_of(socket.socket().bind, unused.getsockname()) == errno.EADDRINUSE
    late = socket.socket()
    late.setblocking(False)
    assert late.connect_ex(unused.getsockname()) == errno.EINPROGRESS
    assert select.select([], [late], [], 5)[1]
    assert late.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.ECONNREFUSED
    address = unused.getsockname()
    unused.close()
    assert error_of(socket.socket().bind, address) == 0
    assert error_of(socket.socket().recv, 1) == errno.ENOTCONN
    client, _server = connected()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 0, 20_000))
    assert error_of(client.recv, 1) == errno.EAGAIN


def like_linux_edge_triggered():
    client, server = connected()
    epoll = select.epoll()
    epoll.register(server, select.EPOLLIN | select.EPOLLRDHUP | select.EPOLLET)
    for _ in range(2):
        client.send(b"x")
        assert epoll.poll(5) == [(server.fileno(), select.EPOLLIN)]
        assert epoll.poll(0.02) == []
    client.close()
    assert epoll.poll(5)[0][1] & select.EPOLLRDHUP


def like_linux_send_file():
    client, server = connected()
    with open("sent", "w+b") as file:
        file.write(b"abc" * 1000)
        file.flush()
        assert client.sendfile(file, 1) == 2999
    client.close()
    assert receive_all(server) == (b"abc" * 1000)[1:]


def like_linux_datagrams():
    one, other = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    one.bind(("127.0.0.1", 0))
    other.sendto(b"first", one.getsockname())
    other.sendmsg([b"sec", b"ond"], [], 0, one.getsockname())
    assert one.recv(9, socket.MSG_PEEK) == b"first"
    assert one.recvfrom(9) == (b"first", ("127.0.0.1", other.getsockname()[1]))
    assert one.recvmsg(3)[::2] == (b"sec", socket.MSG_TRUNC)
    assert not select.select([one], [], [], 0.01)[0]
    other.connect(one.getsockname())
    one.close()
    other.send(b"nobody")
    assert error_of(other.recv, 1) == errno.ECONNREFUSED


# -- signals, timers and processes


def like_linux_signals_end_waits():
    class Rang(Exception):
        pass

    def ring(*_):
        raise Rang

    signal.signal(signal.SIGALRM, ring)
    (empty, _), (client, _server), lock = os.pipe(), connected(), threading.Lock()
    lock.acquire()
    waits = (lambda: time.sleep(99), lambda: os.read(empty, 1), lambda: client.recv(1), lock.acquire, signal.pause)
    for wait in (*waits, select.epoll().poll, lambda: select.select([empty], [], [])):
        try:
            signal.setitimer(signal.ITIMER_REAL, 0.02)
            wait()
        except Rang:
            continue
        raise AssertionError(wait)


def like_linux_waiting_for_signals():
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1, signal.SIGUSR2})
    assert signal.sigtimedwait({signal.SIGUSR1}, 0.01) is None
    fd, parent = libc.signalfd(-1, struct.pack("Q120x", 1 << signal.SIGUSR2 - 1), 0), os.getpid()
    child = in_child(
        lambda: [(time.sleep(0.01), os.kill(parent, one)) for one in (signal.SIGUSR1, signal.SIGUSR2)] and 0
    )
    assert signal.sigwaitinfo({signal.SIGUSR1}).si_pid == child
    assert select.select([fd], [], [], 5)[0]
    assert struct.unpack_from("I8xI", os.read(fd, 128)) == (signal.SIGUSR2, child)


def like_linux_timers():
    fd, began = libc.timerfd_create(time.CLOCK_MONOTONIC, 0), time.monotonic()
    assert libc.timerfd_settime(fd, 0, struct.pack("4q", 0, 10**7, 0, 10**7), None) == 0
    assert os.read(fd, 8) != bytes(8) and time.monotonic() - began >= 0.01
    time.sleep(0.035)
    assert struct.unpack("Q", os.read(fd, 8))[0] >= 3
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
    timer = ctypes.c_void_p()
    assert libc.timer_create(time.CLOCK_MONOTONIC, None, ctypes.byref(timer)) == 0
    assert libc.timer_settime(timer, 0, struct.pack("4q", 0, 0, 0, 10**7), None) == 0
    assert signal.sigtimedwait({signal.SIGALRM}, 5).si_code == -2


def like_linux_children():
    children = {in_child(lambda code=code: time.sleep(code / 100) or code): code for code in (1, 2)}
    for _ in range(2):
        pid, status = os.wait()
        assert children[pid] == os.WEXITSTATUS(status)
    assert error_of(os.wait) == errno.ECHILD
    for number in (signal.SIGTERM, signal.SIGKILL):
        os.kill(pid := in_child(lambda: time.sleep(99)), number)
        assert os.waitid(os.P_PID, pid, os.WEXITED).si_status == number
    assert code_of(in_child(os.abort)) == -signal.SIGABRT
    assert code_of(in_child(lambda: ctypes.string_at(1))) == -signal.SIGSEGV
    assert os.system("sleep 0.01; echo a | grep -q b") == 256
    assert code_of(os.posix_spawn("/bin/sh", ["sh", "-c", "exit 3"], {})) == 3


def like_linux_exec_from_a_thread():
    def run():
        threading.Thread(target=os.execv, args=("/bin/sh", ["sh", "-c", "exit 5"])).start()
        time.sleep(99)

    assert code_of(in_child(run)) == 5


def like_linux_main_thread_ends_first():
    def run():
        threading.Thread(target=lambda: os._exit(time.sleep(0.01) or connected()[0].send(b"four"))).start()
        libc.syscall(60, 0)

    assert code_of(in_child(run)) == 4


def like_linux_full_pipe():
    reading, writing = os.pipe()
    pid = in_child(lambda: os.write(writing, bytes(300_000)) != 300_000)
    os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        assert len(pipe.read()) == 300_000
    assert code_of(pid) == 0


def like_linux_named_pipe():
    os.mkfifo("fifo")
    pid = in_child(lambda: os.write(os.open("fifo", os.O_WRONLY), b"through") and 0)
    with open("fifo", "rb") as pipe:
        assert pipe.read() == b"through"
    assert code_of(pid) == 0


def like_linux_locks_between_processes():
    memory = mmap.mmap(-1, 4096)
    semaphore = ctypes.byref(ctypes.c_char.from_buffer(memory))
    assert libc.sem_init(semaphore, 1, 0) == 0
    for lock in (fcntl.flock, fcntl.lockf):

        def hold(lock=lock):
            lock(os.open("lock", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
            libc.sem_post(semaphore)
            time.sleep(0.03)
            memory[100] = 1

        memory[100], pid = 0, in_child(hold)
        assert libc.sem_wait(semaphore) == 0
        lock(fd := os.open("lock", os.O_RDWR), fcntl.LOCK_EX)
        assert memory[100] == 1 and code_of(pid) == 0
        os.close(fd)


def like_linux_priority_inheritance():
    attributes, mutex, order = ctypes.create_string_buffer(8), ctypes.create_string_buffer(64), []
    libc.pthread_mutexattr_setprotocol(attributes, 1)
    assert libc.pthread_mutex_init(mutex, attributes) == 0
    libc.pthread_mutex_lock(mutex)
    other = threading.Thread(target=lambda: order.append(libc.pthread_mutex_lock(mutex)))
    other.start()
    time.sleep(0.01)
    order.append("unlock")
    libc.pthread_mutex_unlock(mutex)
    other.join()
    assert order == ["unlock", 0]


def like_linux_files():
    os.makedirs("a/b")
    with open("a/b/f", "wb", buffering=0) as file:
        file.write(b"12345")
        os.pwrite(file.fileno(), b"x", 1)
        assert file.tell() == 5 and os.fstat(file.fileno()).st_nlink == 1
    with open("a/b/f", "ab", buffering=0) as file:
        os.writev(file.fileno(), [b"6", b"7"])
        assert error_of(os.write, os.open("a/b/f", os.O_RDONLY), b"no") == errno.EBADF
    os.link("a/b/f", "g")
    os.rename("a/b", "c")
    os.truncate("g", 6)
    assert open("c/f", "rb").read() == b"1x3456" and os.stat("g").st_nlink == 2  # noqa: SIM115
    os.utime("g", (5, 7))
    assert os.stat("c/f").st_mtime == 7
    assert error_of(os.rmdir, "c") == errno.ENOTEMPTY


# -- only in virtual time


def leaks():
    for name in ("file", "/tmp/file"):
        with open(name, "w") as file:
            file.write("x")
        print(os.stat(name)[1:2], os.stat(name).st_mtime_ns, os.stat(name).st_ctime_ns, os.statvfs(name).f_bfree)
    for name in (
        "self/stat",
        "self/status",
        "self/statm",
        "uptime",
        "meminfo",
        "stat",
        "loadavg",
        "sys/kernel/random/uuid",
    ):
        with open(f"/proc/{name}") as file:
            print(file.read())
    with open("/dev/urandom", "rb") as file:
        print(file.read(8), os.urandom(8), hash("text"), id(object()), os.getpid(), os.cpu_count(), os.times())
    print(time.time_ns(), time.monotonic_ns(), time.process_time_ns(), os.fstat(socket.socket().detach()).st_ino)


def race():
    order = []
    threads = [
        threading.Thread(target=lambda n=n: [order.append(n) or os.sched_yield() for _ in range(9)]) for n in range(3)
    ]
    for action in (threading.Thread.start, threading.Thread.join):
        for thread in threads:
            action(thread)
    print(order)


def spin():
    lock = ctypes.create_string_buffer(8)
    libc.pthread_spin_init(lock, 0)
    libc.pthread_spin_lock(lock)
    threading.Timer(0.001, libc.pthread_spin_unlock, [lock]).start()
    libc.pthread_spin_lock(lock)


def evaluate(expression):
    print(eval(expression))


def execute(*statements):
    exec("\n".join(statements), globals())


def serve():
    """Prints what each connection brings."""
    server = socket.create_server(("::", PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    while True:
        line, address = server.accept()
        print("from", address[0])
        try:
            while data := line.recv(99):
                print(data.decode())
                line.sendall(data)
        except OSError as error:
            print(errno.errorcode[error.errno])


def ask(*words):
    """One word a second, each of which must come back."""
    line = socket.create_connection(("n1", PORT))
    try:
        for word in words:
            line.sendall(word.encode())
            print(line.recv(99).decode() or "closed", round(time.monotonic() - 1000))
            time.sleep(1)
    except OSError as error:
        print(errno.errorcode[error.errno])


def write_then_wait():
    def write(name, flags=0):
        os.write(fd := os.open(name, os.O_CREAT | os.O_RDWR | flags), b"old")
        return fd

    for name in ("synced", "truncated", "renamed", "mapped", "flushed", "overwritten"):
        os.fsync(write(name))
    write("with O_SYNC", os.O_SYNC)
    for name in ("mapped", "flushed"):
        pages = mmap.mmap(os.open(name, os.O_RDWR), 3)
        pages[:] = b"new"
    pages.flush()
    os.write(os.open("overwritten", os.O_WRONLY), b"new")
    os.open("truncated", os.O_WRONLY | os.O_TRUNC)
    os.rename("renamed", "new name")
    write("never synced")
    for name in ("/run/pid", "/dev/shm/memory", "/tmp/scratch"):
        write(name)
    time.sleep(99)


def show_files():
    print({name: open(name).read() for name in sorted(os.listdir())})  # noqa: SIM115
    print([name for name in ("/run/pid", "/dev/shm/memory", "/tmp/scratch") if os.path.exists(name)])


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])

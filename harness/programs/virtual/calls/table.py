"""Classifies every system call: passed to the kernel, absent (ENOSYS), modelled by the tracer, or refused.

A *handler* models a call. It gets the thread and the six raw arguments: a pointer is an address in the program's
memory, and an int must be decoded with ``signed``. It returns one of these:

* The call's result, or a negative errno. Raising OSError also fails the call.
* None: the kernel executes the call. Like an answered call, it takes virtual time and enters the call log.
* ``UNLOGGED``: the kernel executes the call, and it does neither. This is for calls such as reading a library, whose
  number may depend on the host.

A handler that needs the kernel's result gets it from ``Thread.execute_call``. What it returns then affects only the
log. A handler that may wait is a generator, and yields while its thread is blocked.
"""

from collections.abc import Callable

from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.seccomp import When
from harness.programs.virtual.kernel.x86_64 import NUMBERS

Handler = Callable[..., Result]
"""Takes the thread and the six arguments of its call."""

PASSED = frozenset(
    """
    lseek munmap brk mremap mincore madvise mlock munlock mlockall munlockall mlock2 mseal map_shadow_stack mbind
    set_mempolicy get_mempolicy migrate_pages move_pages set_mempolicy_home_node pkey_alloc pkey_free membarrier
    remap_file_pages memfd_create process_vm_readv process_vm_writev kcmp
    rt_sigaction rt_sigprocmask rt_sigreturn rt_sigpending sigaltstack restart_syscall
    fork vfork set_tid_address set_robust_list get_robust_list arch_prctl set_thread_area get_thread_area
    modify_ldt
    getpid getppid gettid getuid getgid geteuid getegid setuid setgid setreuid setregid setresuid getresuid
    setresgid getresgid
    setfsuid setfsgid getgroups setgroups setpgid getpgid getpgrp setsid getsid capget capset umask uname sethostname
    setdomainname getrlimit setrlimit prlimit64 sched_getparam sched_get_priority_max sched_get_priority_min
    sched_getattr sched_rr_get_interval ioprio_get ioprio_set personality pidfd_open pidfd_getfd
    pread64 preadv readahead sync_file_range access faccessat faccessat2 getdents getdents64
    getcwd chdir fchdir
    chown fchown lchown fchownat dup pipe pipe2 socketpair eventfd eventfd2
    epoll_create epoll_create1 epoll_ctl inotify_init inotify_init1 inotify_add_watch inotify_rm_watch
    setxattr lsetxattr fsetxattr getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr removexattr lremovexattr
    fremovexattr shmget shmat shmctl shmdt semget semctl msgget msgctl mq_open mq_unlink mq_getsetattr
    landlock_create_ruleset landlock_add_rule landlock_restrict_self
    """.split()  # noqa: SIM905
)
"""Calls that the kernel executes without the tracer.

They cannot block, and their results depend on nothing outside the run.
"""
ABSENT = frozenset({"clone3", "rseq", "openat2", "futex_waitv", "cachestat", "statmount", "listmount"})
"""Calls that fail with ENOSYS as on an older kernel. Every runtime and library has a fallback for them."""
HANDLERS: dict[int, Handler] = {}
"""The handlers of modelled calls.

A call that is not listed anywhere is refused: it fails with ENOSYS and is recorded.
"""
CONDITIONS: dict[str, When] = {}
"""Modelled calls that reach the tracer only for certain arguments.

Otherwise the seccomp filter passes them to the kernel.
"""


def handles[AnyHandler: Handler](*names: str, when: When | None = None) -> Callable[[AnyHandler], AnyHandler]:
    """A decorator that registers the handler of these calls."""

    def register(handler: AnyHandler) -> AnyHandler:
        HANDLERS.update({NUMBERS[name]: handler for name in names})
        CONDITIONS.update({name: when for name in names if when is not None})
        return handler

    return register

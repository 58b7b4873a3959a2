"""Everything that depends on the processor architecture, apart from ``injected_code.py``.

That is, system call numbers, registers and patches.
"""

import struct
from typing import Any

MACHINE = "x86_64"
NO_ADDRESS_RANDOMIZATION = 0x40000
"""The argument of personality(2) that gives a program the same addresses in every run."""
AUDIT_ARCH = 0xC000003E
PAGE = 4096

_FROM_0 = """
read write open close stat fstat lstat poll lseek mmap mprotect munmap brk rt_sigaction rt_sigprocmask rt_sigreturn
ioctl pread64 pwrite64 readv writev access pipe select sched_yield mremap msync mincore madvise shmget shmat shmctl
dup dup2 pause nanosleep getitimer alarm setitimer getpid sendfile socket connect accept sendto recvfrom sendmsg
recvmsg shutdown bind listen getsockname getpeername socketpair setsockopt getsockopt clone fork vfork execve exit
wait4 kill uname semget semop semctl shmdt msgget msgsnd msgrcv msgctl fcntl flock fsync fdatasync truncate
ftruncate getdents getcwd chdir fchdir rename mkdir rmdir creat link unlink symlink readlink chmod fchmod chown
fchown lchown umask gettimeofday getrlimit getrusage sysinfo times ptrace getuid syslog getgid setuid setgid geteuid
getegid setpgid getppid getpgrp setsid setreuid setregid getgroups setgroups setresuid getresuid setresgid getresgid
getpgid setfsuid setfsgid getsid capget capset rt_sigpending rt_sigtimedwait rt_sigqueueinfo rt_sigsuspend
sigaltstack utime mknod uselib personality ustat statfs fstatfs sysfs getpriority setpriority sched_setparam
sched_getparam sched_setscheduler sched_getscheduler sched_get_priority_max sched_get_priority_min
sched_rr_get_interval mlock munlock mlockall munlockall vhangup modify_ldt pivot_root _sysctl prctl arch_prctl
adjtimex setrlimit chroot sync acct settimeofday mount umount2 swapon swapoff reboot sethostname setdomainname iopl
ioperm create_module init_module delete_module get_kernel_syms query_module quotactl nfsservctl getpmsg putpmsg
afs_syscall tuxcall security gettid readahead setxattr lsetxattr fsetxattr getxattr lgetxattr fgetxattr listxattr
llistxattr flistxattr removexattr lremovexattr fremovexattr tkill time futex sched_setaffinity sched_getaffinity
set_thread_area io_setup io_destroy io_getevents io_submit io_cancel get_thread_area lookup_dcookie epoll_create
epoll_ctl_old epoll_wait_old remap_file_pages getdents64 set_tid_address restart_syscall semtimedop fadvise64
timer_create timer_settime timer_gettime timer_getoverrun timer_delete clock_settime clock_gettime clock_getres
clock_nanosleep exit_group epoll_wait epoll_ctl tgkill utimes vserver mbind set_mempolicy get_mempolicy mq_open
mq_unlink mq_timedsend mq_timedreceive mq_notify mq_getsetattr kexec_load waitid add_key request_key keyctl
ioprio_set ioprio_get inotify_init inotify_add_watch inotify_rm_watch migrate_pages openat mkdirat mknodat fchownat
futimesat newfstatat unlinkat renameat linkat symlinkat readlinkat fchmodat faccessat pselect6 ppoll unshare
set_robust_list get_robust_list splice tee sync_file_range vmsplice move_pages utimensat epoll_pwait signalfd
timerfd_create eventfd fallocate timerfd_settime timerfd_gettime accept4 signalfd4 eventfd2 epoll_create1 dup3 pipe2
inotify_init1 preadv pwritev rt_tgsigqueueinfo perf_event_open recvmmsg fanotify_init fanotify_mark prlimit64
name_to_handle_at open_by_handle_at clock_adjtime syncfs sendmmsg setns getcpu process_vm_readv process_vm_writev
kcmp finit_module sched_setattr sched_getattr renameat2 seccomp getrandom memfd_create kexec_file_load bpf execveat
userfaultfd membarrier mlock2 copy_file_range preadv2 pwritev2 pkey_mprotect pkey_alloc pkey_free statx
io_pgetevents rseq
"""
_FROM_424 = """
pidfd_send_signal io_uring_setup io_uring_enter io_uring_register open_tree move_mount fsopen fsconfig fsmount
fspick pidfd_open clone3 close_range openat2 pidfd_getfd faccessat2 process_madvise epoll_pwait2 mount_setattr
quotactl_fd landlock_create_ruleset landlock_add_rule landlock_restrict_self memfd_secret process_mrelease
futex_waitv set_mempolicy_home_node cachestat fchmodat2 map_shadow_stack futex_wake futex_wait futex_requeue
statmount listmount lsm_get_self_attr lsm_set_self_attr lsm_list_modules mseal
"""
NAMES = dict(enumerate(_FROM_0.split())) | dict(enumerate(_FROM_424.split(), 424))
NUMBERS = {name: number for number, name in NAMES.items()}

# Indexes into user_regs_struct.
REGISTER_COUNT = 27
FLOATING_POINT_BYTES = 512
R14 = 1
RBP = 4
RBX = 5
R10 = 7
R9 = 8
R8 = 9
RAX = 10
RCX = 11
RDX = 12
RSI = 13
RDI = 14
ORIG_RAX = 15
RIP = 16
RSP = 19
FS_BASE = 21

ARGUMENTS = (RDI, RSI, RDX, R10, R8, R9)
RESULT = RAX
CALL_NUMBER = ORIG_RAX
INSTRUCTION = RIP
STACK = RSP
FRAME_POINTER = RBP
THREAD_POINTER = FS_BASE


SYSCALL = b"\x0f\x05"
BREAKPOINT = 0xCC  # int3
BREAKPOINT_FUNCTION = b"\xcc\xc3"  # int3; ret
ARCH_SET_CPUID = 0x1012

STAT_SIZE = 144
STAT_TIMES = 72
STAT_HEAD = struct.Struct("QQQI")
"""The first fields of struct stat: device, inode, links and mode."""


def general_registers(registers: Any) -> list[int]:
    return [int(value) for value in (registers[RIP], registers[RSP], *registers[:ORIG_RAX])]


# -- patches

GO_SYSCALL = SYSCALL + b"\x48\x3d\x01\xf0\xff\xff"  # cmp rax, -4095
GO_FUTEX = SYSCALL + b"\x89\x44\x24\x30"  # mov [rsp + 0x30], eax
STUB_BYTES = 15


def jump(address: int) -> bytes:
    return b"\x48\xb8" + struct.pack("Q", address) + b"\xff\xe0"  # mov rax, address; jmp rax


def far_jump(address: int) -> bytes:
    return b"\xff\x25\0\0\0\0" + struct.pack("Q", address)  # jmp [rip]


def near_call(place: int, target: int, size: int) -> bytes:
    """A call at ``place``, padded with nops to ``size`` bytes. Its distance counts from the end of its five bytes."""
    return (b"\xe8" + struct.pack("i", target - place - 5)).ljust(size, b"\x90")


def branch_stub(place: int, above: int, otherwise: int) -> bytes:
    """Called in place of ``jbe otherwise``. If that branch is not taken, it runs the function ``above``."""
    first = struct.pack("i", above - place - 6)
    second = struct.pack("i", otherwise - place - STUB_BYTES)
    return b"\x0f\x87" + first + b"\x48\x83\xc4\x08\xe9" + second  # ja above; add rsp, 8; jmp otherwise


# -- instructions that would leak the state of the host

RDTSC = b"\x0f\x31"
RDTSCP = b"\x0f\x01\xf9"
CPUID = b"\x0f\xa2"

CPUID_FUNCTION = (  # void cpuid(int leaf, int subleaf, uint32_t result[4])
    b"\x53"  # push rbx
    b"\x49\x89\xd0"  # mov r8, rdx
    b"\x89\xf8"  # mov eax, edi
    b"\x89\xf1"  # mov ecx, esi
    b"\x0f\xa2"  # cpuid
    b"\x41\x89\x00"  # mov [r8], eax
    b"\x41\x89\x58\x04"  # mov [r8 + 4], ebx
    b"\x41\x89\x48\x08"  # mov [r8 + 8], ecx
    b"\x41\x89\x50\x0c"  # mov [r8 + 12], edx
    b"\x5b\xc3"  # pop rbx; ret
)
CPUID_RESULTS = (RAX, RBX, RCX, RDX)
CPUID_SUBLEAVES = frozenset(
    {0x4, 0x7, 0xB, 0xD, 0xF, 0x10, 0x12, 0x14, 0x17, 0x18, 0x1D, 0x1F, 0x24, 0x8000001D, 0x80000026}
)
"""Leaves whose answer depends on ecx."""
HIDE_RDRAND_FROM_OPENSSL = {"OPENSSL_ia32cap": "~0x4000000000000000:~0x40000"}
"""An environment that disables rdrand and rdseed, for processors that cannot trap cpuid."""


def censor_cpuid(leaf: int, subleaf: int, result: tuple[int, ...]) -> tuple[int, ...]:
    """Hide hardware random numbers, transactional memory and the identity of the core."""
    eax, ebx, ecx, edx = result
    if leaf == 1:
        ebx &= 0xFFFFFF  # the top byte is the APIC id
        ecx &= ~(1 << 30)  # rdrand
    elif leaf == 7 and subleaf == 0:
        ebx &= ~(1 << 18 | 1 << 11 | 1 << 4)  # rdseed, rtm, hle
        ecx &= ~(1 << 22)  # rdpid
    elif leaf in (0xB, 0x1F, 0x80000026):  # topology
        edx = 0  # x2APIC id
    elif leaf == 0x8000001E:  # AMD's topology
        eax = 0  # APIC id
        ebx &= ~0xFF  # core id
        ecx &= ~0xFF  # node id
    return eax, ebx, ecx, edx

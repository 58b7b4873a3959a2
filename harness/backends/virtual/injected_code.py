"""The machine code that every traced process maps: the clock functions of ``clock.py``, and the stubs of ``shortcuts.py``.

It uses three consecutive pages: the code, data shared with the tracer, and a per-process table of shortcuts (fast paths).
"""

import struct

from harness.backends.virtual.x86_64 import PAGE

CODE = 0x7FFF_F810_0000
"""The address of the first page: between the libraries and the stack, where the sanitizers accept program memory."""
DATA, SHORTCUTS = CODE + PAGE, CODE + 2 * PAGE
NOW, MONOTONIC_OFFSET, WALL_OFFSET, SLICE_END, DEFERRED_BYTES, DEFERRABLE_CALLS = range(6)
"""Indexes of the 64-bit words in the shared page."""
DEFERRED = DATA + 64
"""The rest of the shared page queues calls for the tracer to execute later: each a ``DEFERRED_CALL``, plus a write's data."""
DEFERRED_CALL = struct.Struct("qq")
"""The header of a deferred call: (descriptor, length) for a write, or (address, -1) for a futex wake."""
DIRECT_READ, DEFERRED_WRITE = 1, 2
"""The bits in the table of shortcuts, which has a byte for each of the first ``DESCRIPTORS`` descriptors."""
DESCRIPTORS = 0xFE0
LIBC_FUNCTIONS = ("recv", "send", "poll")
"""The libc functions that have shortcuts. Their original addresses are stored at the end of the table."""
READ_NS = 100
"""The virtual time that one clock read takes. If it were zero, every loop that polls the clock would hang."""

_LISTING = f"""
monotonic:                  # returns the time in rax, and yields if the time slice is over; changes rcx and r11
    48 83 05 >>now {READ_NS:x}       # add qword [now], READ_NS
    48 8b 05 >>now          # mov rax, [now]
    48 3b 05 >>slice_end    # cmp rax, [slice_end]
    7c >in_slice            # jl in_slice
    b8 18 00 00 00 0f 05    # sched_yield()
    48 8b 05 >>now          # mov rax, [now]
in_slice:
    48 03 05 >>monotonic_offset  # add rax, [monotonic_offset]
    c3                      # ret
split:                      # rax, rdx = divmod(rax, ecx)
    31 d2 48 f7 f1 c3       # xor edx, edx; div rcx; ret

# The functions of the vDSO.
clock_gettime:
    83 ff 0b 77 >by_kernel  # cmp edi, 11; ja by_kernel: invalid, or the processor time of another thread
    8d 47 fe 83 f8 01       # lea eax, [rdi - 2]; cmp eax, 1
    77 >by_us               # ja by_us: clocks 2 and 3 are processor time
by_kernel:
    b8 e4 00 00 00 0f 05 c3 # return clock_gettime()
by_us:
    e8 >>monotonic          # call monotonic
    85 ff 74 >wall          # test edi, edi; je wall: CLOCK_REALTIME
    83 ff 05 74 >wall       # cmp edi, 5; je wall: CLOCK_REALTIME_COARSE
    83 ff 0b 75 >to_seconds # cmp edi, 11; jne to_seconds: CLOCK_TAI
wall:
    48 03 05 >>wall_offset  # add rax, [wall_offset]
to_seconds:
    b9 00 ca 9a 3b          # mov ecx, 10**9
    e8 >>split              # call split
store_timespec:
    48 89 06 48 89 56 08    # mov [rsi], rax; mov [rsi + 8], rdx
return_zero:
    31 c0 c3                # xor eax, eax; ret
clock_getres:
    31 c0 ba 01 00 00 00    # xor eax, eax; mov edx, 1
    48 85 f6 75 >store_timespec  # test rsi, rsi; jnz store_timespec
    c3                      # ret
gettimeofday:
    e8 >>monotonic          # call monotonic
    48 03 05 >>wall_offset  # add rax, [wall_offset]
    b9 e8 03 00 00          # mov ecx, 1000
    e8 >>split              # call split
    b9 40 42 0f 00          # mov ecx, 10**6
    e8 >>split              # call split
    48 85 ff 74 >return_zero  # test rdi, rdi; jz return_zero
    48 89 07 48 89 57 08    # mov [rdi], rax; mov [rdi + 8], rdx
    31 c0 c3                # xor eax, eax; ret
time:
    e8 >>monotonic          # call monotonic
    48 03 05 >>wall_offset  # add rax, [wall_offset]
    b9 00 ca 9a 3b          # mov ecx, 10**9
    e8 >>split              # call split
    48 85 ff 74 03 48 89 07 # if rdi: mov [rdi], rax
    c3                      # ret
getcpu:
    31 c0                   # xor eax, eax
    48 85 ff 74 02 89 07    # if rdi: mov [rdi], eax
    48 85 f6 74 02 89 06    # if rsi: mov [rsi], eax
    c3                      # ret
not_implemented:
    48 c7 c0 da ff ff ff c3 # return -ENOSYS

# The shortcuts change only rax, rcx and r11, as a system call does. They set the carry flag if the tracer is needed.
tick:                       # lets time pass, so that a busy loop yields; keeps all registers
    50 51 41 53             # push rax; push rcx; push r11
    e8 >>monotonic          # call monotonic
    41 5b 59 58 c3          # pop r11; pop rcx; pop rax; ret
try_read:
    e8 >>tick               # call tick
    48 81 ff e0 0f 00 00    # cmp rdi, DESCRIPTORS
    73 >needs_tracer        # jae needs_tracer
    48 8d 0d >>shortcuts    # lea rcx, [shortcuts]
    f6 04 39 01             # test byte [rcx + rdi], DIRECT_READ
    74 >needs_tracer        # jz needs_tracer
    31 c0 0f 05             # read(), which the filter passes at this address
after_direct_read:
    85 c0 79 >answered      # test eax, eax; jns answered
    83 f8 f5 74 >answered   # cmp eax, -EAGAIN; je answered
    31 c0                   # xor eax, eax: only the tracer knows the real error
needs_tracer:
    f9 c3                   # stc; ret
answered:
    f8 c3                   # clc; ret
try_write:
    48 81 ff e0 0f 00 00    # cmp rdi, DESCRIPTORS
    73 >needs_tracer        # jae needs_tracer
    48 8d 0d >>shortcuts    # lea rcx, [shortcuts]
    f6 04 39 02             # test byte [rcx + rdi], DEFERRED_WRITE
    74 >needs_tracer        # jz needs_tracer
    48 8d 4a ff             # lea rcx, [rdx - 1]
    48 81 f9 00 10 00 00    # cmp rcx, PAGE
    73 >needs_tracer        # jae needs_tracer: it is empty or long
    48 89 d1                # mov rcx, rdx
    e8 >>defer              # call defer
    72 >needs_tracer        # jc needs_tracer
    49 89 53 08 57 56       # mov [r11 + 8], rdx; push rdi; push rsi
    49 8d 7b 10 48 89 d1    # lea rdi, [r11 + 16]; mov rcx, rdx
    f3 a4 5e 5f             # rep movsb; pop rsi; pop rdi
    48 89 d0 f8 c3          # mov rax, rdx; clc; ret
defer:                      # starts a DEFERRED_CALL for rdi, with rcx further bytes, and returns its address in r11
    4c 8b 1d >>deferred_bytes  # mov r11, [deferred_bytes]
    49 8d 4c 0b 10          # lea rcx, [r11 + rcx + 16]
    48 81 f9 c0 0f 00 00    # cmp rcx, SHORTCUTS - DEFERRED
    77 >cannot_defer        # ja cannot_defer
    48 ff 0d >>deferrable_calls  # dec qword [deferrable_calls]
    78 >cannot_defer        # js cannot_defer
    48 89 0d >>deferred_bytes  # mov [deferred_bytes], rcx
    48 8d 0d >>deferred     # lea rcx, [deferred]
    49 01 cb 49 89 3b f8 c3 # add r11, rcx; mov [r11], rdi; clc; ret
cannot_defer:
    f9 c3                   # stc; ret

go_syscall:                 # replaces GO_SYSCALL
    48 83 f8 01 77 >traced  # cmp rax, 1; ja traced
    74 >go_write            # je go_write
    e8 >>try_read           # call try_read
    eb >go_tried            # jmp go_tried
go_write:
    e8 >>try_write          # call try_write
go_tried:
    73 >go_done             # jnc go_done
traced:
    0f 05                   # syscall
go_done:
    48 3d 01 f0 ff ff c3    # cmp rax, -4095; ret
go_futex:                   # replaces GO_FUTEX
    81 fe 81 00 00 00       # cmp esi, FUTEX_WAKE_PRIVATE
    75 >futex_traced        # jne futex_traced
    83 fa 01 75 >futex_traced  # cmp edx, 1; jne futex_traced
    31 c9 e8 >>defer        # xor ecx, ecx; call defer
    72 >futex_traced        # jc futex_traced
    49 c7 43 08 ff ff ff ff # mov qword [r11 + 8], -1
    31 c0 eb >futex_done    # xor eax, eax; jmp futex_done: the runtime only checks for an error
futex_traced:
    0f 05                   # syscall
futex_done:
    89 44 24 38 c3          # mov [rsp + 0x38], eax; ret

# Functions of the C library. If the tracer is needed, they jump to the original.
recv:
    85 c9 75 >slow_recv     # test ecx, ecx; jnz slow_recv: it has flags
    48 85 d2 74 >slow_recv  # test rdx, rdx; jz slow_recv
    89 ff e8 >>try_read     # mov edi, edi; call try_read
    b9 00 00 00 00          # mov ecx, 0
    72 >slow_recv           # jc slow_recv
    85 c0 78 >slow_recv     # test eax, eax; js slow_recv: the original sets errno
    c3                      # ret
slow_recv:
    ff 25 >>libc_recv       # jmp [libc_recv]
send:
    85 c9 75 >slow_send     # test ecx, ecx; jnz slow_send
    89 ff e8 >>try_write    # mov edi, edi; call try_write
    b9 00 00 00 00          # mov ecx, 0
    72 >slow_send c3        # jc slow_send; ret
slow_send:
    ff 25 >>libc_send       # jmp [libc_send]
poll:                       # answers whether one socket is writable
    48 83 fe 01 75 >slow_poll  # cmp rsi, 1; jne slow_poll
    66 83 7f 04 04          # cmp word [rdi + 4], POLLOUT
    75 >slow_poll           # jne slow_poll
    8b 07 3d e0 0f 00 00    # mov eax, [rdi]; cmp eax, DESCRIPTORS
    73 >slow_poll           # jae slow_poll
    48 8d 0d >>shortcuts    # lea rcx, [shortcuts]
    f6 04 01 02             # test byte [rcx + rax], DEFERRED_WRITE
    74 >slow_poll           # jz slow_poll
    66 c7 47 06 04 00       # mov word [rdi + 6], POLLOUT
    b8 01 00 00 00          # mov eax, 1
    e9 >>tick               # jmp tick
slow_poll:
    ff 25 >>libc_poll       # jmp [libc_poll]
"""


def _link(listing: str, addresses: dict[str, int]) -> bytes:
    """Assemble the listing, and add its labels to ``addresses``. ``>label`` and ``>>label`` become relative offsets of one and
    four bytes. A short offset must end its instruction, and an instruction with a long offset must end its line."""
    code, references = bytearray(), []
    for line in listing.splitlines():
        long_one = None
        for word in line.partition("#")[0].split():
            if word.endswith(":"):
                addresses[word[:-1]] = CODE + len(code)
            elif word.startswith(">>"):
                long_one = (word[2:], "i", len(code))
                code += bytes(4)
            elif word.startswith(">"):
                references.append((word[1:], "b", len(code), len(code) + 1))
                code.append(0)
            else:
                code.append(int(word, 16))
        if long_one:
            references.append((*long_one, len(code)))
    for label, form, place, end in references:
        struct.pack_into(form, code, place, addresses[label] - CODE - end)
    return bytes(code)


_WORDS = ("now", "monotonic_offset", "wall_offset", "slice_end", "deferred_bytes", "deferrable_calls")
ADDRESSES = {name: DATA + 8 * index for index, name in enumerate(_WORDS)} | {
    "deferred": DEFERRED,
    "shortcuts": SHORTCUTS,
}
ADDRESSES |= {f"libc_{name}": SHORTCUTS + DESCRIPTORS + 8 * index for index, name in enumerate(LIBC_FUNCTIONS)}
MACHINE_CODE = _link(_LISTING, ADDRESSES)
VDSO_FUNCTIONS = ("clock_gettime", "clock_getres", "gettimeofday", "time", "getcpu")

# The code that every traced process maps. ../injected_code.py defines the constants and the addresses of the data.
# After a change, run `python -m tools.assemble`.

    .intel_syntax noprefix

    .set SYS_sched_yield, 24
    .set SYS_clock_gettime, 228
    .set EAGAIN, 11
    .set ENOSYS, 38
    .set POLLOUT, 4
    .set FUTEX_WAKE_PRIVATE, 129

    .text
monotonic:                              # rax = the time; yields if the time slice is over; changes rcx and r11
    add qword ptr [rip + now], READ_NS
    mov rax, [rip + now]
    cmp rax, [rip + slice_end]
    jl in_slice
    mov eax, SYS_sched_yield
    syscall
    mov rax, [rip + now]
in_slice:
    add rax, [rip + monotonic_offset]
    ret
split:                                  # rax, rdx = divmod(rax, ecx)
    xor edx, edx
    div rcx
    ret

# The functions of the vDSO.
clock_gettime:
    cmp edi, 11
    ja by_kernel                        # invalid, or the processor time of another thread
    lea eax, [rdi - 2]
    cmp eax, 1
    ja by_us                            # clocks 2 and 3 are processor time
by_kernel:
    mov eax, SYS_clock_gettime
    syscall
    ret
by_us:
    call monotonic
    test edi, edi
    je wall                             # CLOCK_REALTIME
    cmp edi, 5
    je wall                             # CLOCK_REALTIME_COARSE
    cmp edi, 11
    jne to_seconds                      # CLOCK_TAI
wall:
    add rax, [rip + wall_offset]
to_seconds:
    mov ecx, 1000000000
    call split
store_timespec:
    mov [rsi], rax
    mov [rsi + 8], rdx
return_zero:
    xor eax, eax
    ret
clock_getres:
    xor eax, eax
    mov edx, 1
    test rsi, rsi
    jnz store_timespec
    ret
gettimeofday:
    call monotonic
    add rax, [rip + wall_offset]
    mov ecx, 1000
    call split
    mov ecx, 1000000
    call split
    test rdi, rdi
    jz return_zero
    mov [rdi], rax
    mov [rdi + 8], rdx
    xor eax, eax
    ret
time:
    call monotonic
    add rax, [rip + wall_offset]
    mov ecx, 1000000000
    call split
    test rdi, rdi
    jz 1f
    mov [rdi], rax
1:
    ret
getcpu:
    xor eax, eax
    test rdi, rdi
    jz 1f
    mov [rdi], eax
1:
    test rsi, rsi
    jz 1f
    mov [rsi], eax
1:
    ret
not_implemented:
    mov rax, -ENOSYS
    ret

# The shortcuts change only rax, rcx and r11, as a system call does. They set the carry flag if the tracer is needed.
tick:                                   # lets time pass, so that a busy loop yields; keeps all registers
    push rax
    push rcx
    push r11
    call monotonic
    pop r11
    pop rcx
    pop rax
    ret
try_read:
    call tick
    cmp rdi, DESCRIPTORS
    jae needs_tracer
    lea rcx, [rip + shortcuts]
    test byte ptr [rcx + rdi], DIRECT_READ
    jz needs_tracer
    xor eax, eax
    syscall                             # read, which the filter passes at this address
after_direct_read:
    test eax, eax
    jns answered
    cmp eax, -EAGAIN
    je answered
    xor eax, eax                        # only the tracer knows the real error
needs_tracer:
    stc
    ret
answered:
    clc
    ret
try_write:
    cmp rdi, DESCRIPTORS
    jae needs_tracer
    lea rcx, [rip + shortcuts]
    test byte ptr [rcx + rdi], DEFERRED_WRITE
    jz needs_tracer
    lea rcx, [rdx - 1]
    cmp rcx, PAGE
    jae needs_tracer                    # it is empty or long
    mov rcx, rdx
    call defer
    jc needs_tracer
    mov [r11 + 8], rdx
    push rdi
    push rsi
    lea rdi, [r11 + 16]
    mov rcx, rdx
    rep movsb
    pop rsi
    pop rdi
    mov rax, rdx
    clc
    ret
defer:                                  # r11 = a new DEFERRED_CALL for rdi, with rcx further bytes
    mov r11, [rip + deferred_bytes]
    lea rcx, [r11 + rcx + 16]
    cmp rcx, DEFERRED_BYTES_MAX
    ja cannot_defer
    dec qword ptr [rip + deferrable_calls]
    js cannot_defer
    mov [rip + deferred_bytes], rcx
    lea rcx, [rip + deferred]
    add r11, rcx
    mov [r11], rdi
    clc
    ret
cannot_defer:
    stc
    ret

go_syscall:                             # replaces GO_SYSCALL
    cmp rax, 1
    ja traced
    je go_write
    call try_read
    jmp go_tried
go_write:
    call try_write
go_tried:
    jnc go_done
traced:
    syscall
go_done:
    cmp rax, -4095
    ret
go_futex:                               # replaces GO_FUTEX
    cmp esi, FUTEX_WAKE_PRIVATE
    jne futex_traced
    cmp edx, 1
    jne futex_traced
    xor ecx, ecx
    call defer
    jc futex_traced
    mov qword ptr [r11 + 8], -1
    xor eax, eax
    jmp futex_done                      # the runtime only checks for an error
futex_traced:
    syscall
futex_done:
    mov [rsp + 0x38], eax
    ret

# Functions of the C library. If the tracer is needed, they jump to the original.
recv:
    test ecx, ecx
    jnz slow_recv                       # it has flags
    test rdx, rdx
    jz slow_recv
    mov edi, edi
    call try_read
    mov ecx, 0
    jc slow_recv
    test eax, eax
    js slow_recv                        # the original sets errno
    ret
slow_recv:
    jmp [rip + libc_recv]
send:
    test ecx, ecx
    jnz slow_send
    mov edi, edi
    call try_write
    mov ecx, 0
    jc slow_send
    ret
slow_send:
    jmp [rip + libc_send]
poll:                                   # answers whether one socket is writable
    cmp rsi, 1
    jne slow_poll
    cmp word ptr [rdi + 4], POLLOUT
    jne slow_poll
    mov eax, [rdi]
    cmp eax, DESCRIPTORS
    jae slow_poll
    lea rcx, [rip + shortcuts]
    test byte ptr [rcx + rax], DEFERRED_WRITE
    jz slow_poll
    mov word ptr [rdi + 6], POLLOUT
    mov eax, 1
    jmp tick
slow_poll:
    jmp [rip + libc_poll]

# A JVMTI agent that lets the tracer replace classes as they load, and stop a thread at a probe. See ../java_agent.py.
# It uses no C library, so it loads in any image. After a change, run `python -m tools.assemble`.
#
# It calls the tracer with int3, and names the request in eax: CLASS_LOADS, COPY_CLASS or PROBE_HIT.

    .intel_syntax noprefix

# Offsets in the function tables, and constants, of jni.h and jvmti.h.
    .set GetEnv, 6 * 8
    .set DefineClass, 5 * 8
    .set ExceptionClear, 17 * 8
    .set SetEventNotificationMode, 1 * 8
    .set Allocate, 45 * 8
    .set SetEventCallbacks, 121 * 8
    .set JVMTI_VERSION_1_0, 0x30010000
    .set JVMTI_ENABLE, 1
    .set EVENT_VM_INIT, 50
    .set EVENT_CLASS_FILE_LOAD_HOOK, 54
    .set CALLBACKS_BYTES, 5 * 8         # one pointer for each event from 50 to 54

    .macro invoke function              # (*rdi)->function(rdi, ...)
    mov r11, [rdi]
    xor eax, eax
    call [r11 + \function]
    .endm

    .macro enable event
    mov rdi, [rip + jvmti]
    mov esi, JVMTI_ENABLE
    mov edx, \event
    xor ecx, ecx                        # in all threads
    invoke SetEventNotificationMode
    .endm

    .bss
jvmti:      .skip 8
callbacks:  .skip CALLBACKS_BYTES
flags:      .skip PROBES_MAX            # one byte for each probe, which only the tracer writes

    .text

# jint Agent_OnLoad(JavaVM *vm, ...). A JVM without JVMTI runs without lines.
    .globl Agent_OnLoad
    .type Agent_OnLoad, @function
Agent_OnLoad:
    push rbp
    lea rsi, [rip + jvmti]
    mov edx, JVMTI_VERSION_1_0
    invoke GetEnv
    test eax, eax
    jnz 1f
    lea rsi, [rip + callbacks]
    lea rax, [rip + on_vm_init]
    mov [rsi], rax
    lea rax, [rip + on_class_load]
    mov [rsi + 8 * (EVENT_CLASS_FILE_LOAD_HOOK - EVENT_VM_INIT)], rax
    mov rdi, [rip + jvmti]
    mov edx, CALLBACKS_BYTES
    invoke SetEventCallbacks
    enable EVENT_VM_INIT
1:  xor eax, eax
    pop rbp
    ret

# void on_vm_init(jvmtiEnv *, JNIEnv *jni, jthread)
on_vm_init:
    push rbx
    mov rbx, rsi
    mov rdi, rbx
    lea rsi, [rip + probe_class_name]
    xor edx, edx                        # the boot loader
    lea rcx, [rip + probe_class]
    mov r8d, OFFSET probe_class_bytes
    invoke DefineClass
    test rax, rax
    jz 1f
    enable EVENT_CLASS_FILE_LOAD_HOOK
1:  mov rdi, rbx
    invoke ExceptionClear
    pop rbx
    ret

# void on_class_load(jvmtiEnv *, JNIEnv *, jclass, jobject loader, char *name, jobject, and these on the stack:
    .set old_length, 16
    .set old_data, 24
    .set new_length_pointer, 32
    .set new_data_pointer, 40
on_class_load:
    push rbp
    mov rbp, rsp
    test rcx, rcx
    jz 1f                               # the boot loader's classes belong to the runtime
    mov rdi, [rbp + old_data]
    mov esi, [rbp + old_length]
    mov rdx, r8
    lea r10, [rip + flags]
    mov eax, CLASS_LOADS                # (data, length, name, flags) -> the new length, or 0 to keep the class
    int3
    test eax, eax
    jz 1f
    mov rcx, [rbp + new_length_pointer]
    mov [rcx], eax
    mov rdi, [rip + jvmti]
    mov esi, eax
    mov rdx, [rbp + new_data_pointer]
    invoke Allocate
    test eax, eax
    jnz 1f
    mov rdi, [rbp + new_data_pointer]
    mov rdi, [rdi]
    mov eax, COPY_CLASS                 # (buffer)
    int3
1:  pop rbp
    ret

# void hit(JNIEnv *, jclass, jint probe). Both paths leave the same registers.
    .globl Java_java_lang_TortureProbe_hit
    .type Java_java_lang_TortureProbe_hit, @function
Java_java_lang_TortureProbe_hit:
    lea rdi, [rip + flags]
    and edx, PROBES_MAX - 1
    add rdi, rdx
    mov eax, PROBE_HIT                  # (the address of the flag)
    cmp byte ptr [rdi], 0
    je 1f
    int3
1:  xor eax, eax
    ret

# The class file of `public class TortureProbe { public static native void hit(int probe); }`.
# It is in java.lang, because every class loader and every module can see that package.
    .macro u2 values:vararg
    .irp value, \values
    .byte \value >> 8, \value & 0xff
    .endr
    .endm

    .macro utf8_constant text
    .byte 1, 0, 2f - 1f
1:  .ascii "\text"
2:
    .endm

    .macro class_constant name_index
    .byte 7
    u2 \name_index
    .endm

probe_class_name:
    .asciz "java/lang/TortureProbe"
probe_class:
    u2 0xcafe, 0xbabe, 0, 52            # Java 8
    u2 7                                # the constants 1 to 6 follow
    utf8_constant "java/lang/TortureProbe"
    class_constant 1
    utf8_constant "java/lang/Object"
    class_constant 3
    utf8_constant "hit"
    utf8_constant "(I)V"
    u2 0x21, 2, 4                       # public; this class; its superclass
    u2 0, 0, 1                          # no interfaces; no fields; one method
    u2 0x109, 5, 6, 0                   # public static native; its name; its type; no attributes
    u2 0                                # no attributes of the class
    .set probe_class_bytes, . - probe_class

// Ways to die of a signal, or to survive it and then stop on purpose. The argument chooses one.
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static const char *ending;
static char *page;
static sigjmp_buf before_fault;
static char handler_stack[1 << 16];

static int is(const char *name) { return strcmp(ending, name) == 0; }

static void handle(int number) {
    if (is("handler-aborts")) abort();
    if (is("jumps")) siglongjmp(before_fault, 1);
    if (!is("repairs")) _exit(1);
    mprotect(page, 1, PROT_WRITE);
}

// The unused buffer covers what is left of the signal's frame.
static void stop_on_deep_stack(void) {
    volatile char buffer[1 << 15];
    buffer[0] = 1;
    _exit(buffer[0]);
}

int main(int count, char **arguments) {
    ending = arguments[1];
    struct sigaction action = {.sa_handler = handle};
    if (is("handler-aborts")) action.sa_flags = SA_NODEFER;
    if (is("own-stack")) action.sa_flags = SA_ONSTACK;
    sigaltstack(&(stack_t){.ss_sp = handler_stack, .ss_size = sizeof handler_stack}, NULL);
    if (!is("unhandled")) sigaction(SIGSEGV, &action, NULL);
    if (is("aborts")) abort();
    if (is("divides")) return 7 / (count - 2);
    page = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (!sigsetjmp(before_fault, 1)) *page = 1;
    stop_on_deep_stack();
}

/* flawed_worker serve | flawed_worker ADDRESS ENDING WHEN: an echo server, and a worker that ends once.
   WHEN is the number of a job, or 0 for the first job that fails. */
#include <arpa/inet.h>
#include <assert.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void serve(void) {
    struct sockaddr_in address = {AF_INET, htons(7000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bind(listener, (struct sockaddr *)&address, sizeof address);
    listen(listener, 99);
    for (;;) {
        char byte;
        int connection = accept(listener, NULL, NULL);
        while (read(connection, &byte, 1) == 1) write(connection, &byte, 1);
        close(connection);
    }
}

static int do_job(const char *server) {
    static int connection = -1;
    char byte = 'j';
    if (connection < 0) {
        struct sockaddr_in address = {AF_INET, htons(7000), {inet_addr(server)}};
        struct timeval timeout = {0, 400000};
        connection = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        connect(connection, (struct sockaddr *)&address, sizeof address);
    }
    if (write(connection, &byte, 1) == 1 && read(connection, &byte, 1) == 1) return 1;
    close(connection);
    connection = -1;
    return 0;
}

static void end_once(const char *ending) {
    if (open("has-ended", O_CREAT | O_EXCL, 0600) < 0) return;
    char *volatile block = malloc(32);
    free(block);
    if (strcmp(ending, "double-free") == 0) free(block);
    if (strcmp(ending, "abort") == 0) abort();
    if (strcmp(ending, "trap") == 0) __builtin_trap();
    assert(strcmp(ending, "assertion") != 0);
    exit(strcmp(ending, "exit-0") != 0);
}

int main(int count, char **arguments) {
    signal(SIGPIPE, SIG_IGN);
    if (count == 2) serve();
    for (int jobs = 0, last = atoi(arguments[3]);;) {
        usleep(200000);
        int is_done = do_job(arguments[1]);
        jobs += is_done;
        if (last ? jobs == last : jobs && !is_done) end_once(arguments[2]);
    }
}

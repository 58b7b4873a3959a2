/* A counter with a thread for each connection, and no lock: a thread that is held in increment() loses updates. */
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static long counter;

long increment(void) {
    long seen = counter;
    counter = seen + 1; /* STALE */
    return seen + 1;
}

void recover(void) {
    puts("recovering"); /* RECOVER */
}

void never_called(void) {
    puts("never"); /* NEVER */
}

void *serve(void *argument) {
    FILE *connection = fdopen((long)argument, "r");
    char line[99];
    while (fgets(line, sizeof line, connection)) {
        struct timespec now;
        for (int round = 0; round < 700; round++) clock_gettime(CLOCK_MONOTONIC, &now);
        long value = increment(); /* BETWEEN_READINGS */
        for (int round = 0; round < 700; round++) clock_gettime(CLOCK_MONOTONIC, &now);
        printf("value %ld by %ld at %ld\n", value, (long)argument, now.tv_nsec);
        fflush(stdout);
        dprintf(fileno(connection), "ok\n");
    }
    return NULL;
}

int main(void) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    if (access("started", F_OK) == 0) recover();
    fclose(fopen("started", "w"));
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    struct sockaddr_in address = {AF_INET, htons(7000)};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 1;
    for (;;) {
        pthread_t thread;
        pthread_create(&thread, NULL, serve, (void *)(long)accept(listener, NULL, NULL));
    }
}

/* careless [MISTAKE]: registers in a log of fixed records, which the request "c" rewrites. Each mistake needs a crash. */
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { MOST_KEYS = 20000, MOST_CLIENTS = 500, STAGES = 6 };
struct record { char key[16], value[16]; };

static struct record records[MOST_KEYS];
static int keys, log_file, folder;
static const char *mistake = "";
static const char *LOCK = "/tmp/careless.lock";

static int makes(const char *name) { return strcmp(mistake, name) == 0; }

static long must(long result) {
    if (result < 0) {
        perror("disk");
        exit(1);
    }
    return result;
}

static struct record *record_of(const char *key) {
    for (int index = 0; index < keys; index++)
        if (strcmp(records[index].key, key) == 0) return &records[index];
    strcpy(records[keys].key, key);
    return &records[keys++];
}

static void check_format(void) {
    char mark;
    int is_new = access("format", F_OK) != 0;
    int file = must(open("format", O_RDWR | O_CREAT, 0600));
    if (is_new || !makes("first-start")) must(write(file, "1", 1));
    must(fsync(file));
    if (must(pread(file, &mark, 1, 0)) != 1) {
        puts("error: unknown format");
        exit(1);
    }
}

/* Like a server that makes request ids of a random number, it needs a new one at each start. */
static void check_session(void) {
    long session, earlier = 0;
    int file = must(open("format", O_RDWR));
    getentropy(&session, sizeof session);
    must(pread(file, &earlier, sizeof earlier, 1));
    if (session == earlier) abort();
    if (!earlier) must(pwrite(file, &session, sizeof session, 1));
    must(fsync(file));
}

/* A compaction notes its stages. The mistake needs the last note, and the rename still undone. */
static void note_stages(void) {
    int file = must(open("stages", O_WRONLY | O_CREAT | O_TRUNC, 0600));
    for (int stage = 0; stage < STAGES; stage++) {
        must(write(file, "+", 1));
        must(fsync(file));
    }
    close(file);
}

static void check_stages(void) {
    int file = open("stages", O_RDONLY);
    if (lseek(file, 0, SEEK_END) == STAGES && access("next", F_OK) == 0) abort();
}

static void maybe_take_unfinished_log(void) {
    unsigned char coin;
    getentropy(&coin, 1);
    if (coin < 100) rename("next", "log");
    unlink("next");
}

static void recover(void) {
    struct record record;
    long length;
    log_file = must(open("log", O_RDWR | O_CREAT | O_APPEND, 0600));
    posix_fadvise(log_file, 0, 0, POSIX_FADV_DONTNEED); /* the data of a failed sync */
    while ((length = must(read(log_file, &record, sizeof record))) == sizeof record) *record_of(record.key) = record;
    if (length) must(ftruncate(log_file, lseek(log_file, 0, SEEK_END) - length));
    if (!makes("unsynced-recovery")) must(fsync(log_file));
    must(fsync(folder));
}

static void compact(void) {
    int flags = O_RDWR | O_CREAT | O_APPEND | (makes("leftover") ? O_EXCL : O_TRUNC);
    if (makes("outside-lock")) must(creat(LOCK, 0600));
    int file = must(open("next", flags, 0600));
    must(write(file, records, keys * sizeof *records));
    must(fsync(file));
    if (makes("last-stage")) note_stages();
    if (makes("remove-first")) must(unlink("log"));
    must(rename("next", "log"));
    must(fsync(folder));
    close(log_file);
    log_file = file;
    if (makes("outside-lock")) unlink(LOCK);
}

static void sync_log(const struct record *last) {
    if (fsync(log_file) == 0) return;
    must(write(creat("sync-failed", 0600), last, sizeof *last));
    must(-1);
}

static void check_failed_record_is_gone(void) {
    struct record failed;
    if (read(open("sync-failed", O_RDONLY), &failed, sizeof failed) != sizeof failed) return;
    if (strcmp(record_of(failed.key)->value, failed.value) == 0) abort();
}

static void answer(int client, const char *request) {
    struct record given = {0};
    sscanf(request + 1, "%15s %15s", given.key, given.value);
    if (*request == 'c') compact();
    if (*request == 'w') {
        must(write(log_file, &given, sizeof given));
        if (!makes("early-reply")) sync_log(&given);
        *record_of(given.key) = given;
    }
    dprintf(client, "%s\n", record_of(given.key)->value);
    if (makes("early-reply")) must(fsync(log_file));
}

int main(int count, char **arguments) {
    if (count > 1) mistake = arguments[1];
    signal(SIGPIPE, SIG_IGN);
    folder = must(open(".", O_RDONLY));
    check_format();
    check_session();
    if (makes("last-stage")) check_stages();
    if (makes("outside-lock") && access(LOCK, F_OK) == 0) abort();
    if (makes("by-chance")) maybe_take_unfinished_log();
    recover();
    check_failed_record_is_gone();

    static struct pollfd sockets[MOST_CLIENTS];
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), open_sockets = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &open_sockets, sizeof open_sockets);
    must(bind(listener, (struct sockaddr *)&address, sizeof address));
    listen(listener, MOST_CLIENTS);
    sockets[0] = (struct pollfd){listener, POLLIN};
    while (poll(sockets, open_sockets, -1) >= 0) {
        for (int index = open_sockets - 1; index > 0; index--) {
            char request[41] = {0};
            if (!sockets[index].revents) continue;
            if (recv(sockets[index].fd, request, 40, MSG_WAITALL) == 40) {
                answer(sockets[index].fd, request);
            } else {
                close(sockets[index].fd);
                sockets[index] = sockets[--open_sockets];
            }
        }
        if (sockets[0].revents) sockets[open_sockets++] = (struct pollfd){accept(listener, NULL, NULL), POLLIN};
    }
}

/* A store on one node, whose runs are cheap. Requests are lines: "R key" and "W key value". */
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RELEASE 0
#define MAX_KEYS 4096
#define MAX_CLIENTS 256

static char keys[MAX_KEYS][64], values[MAX_KEYS][64];
static int key_count, log_file, requests;

static char *value_of(const char *key) {
    for (int i = 0; i < key_count; i++)
        if (!strcmp(keys[i], key)) return values[i];
    strcpy(keys[key_count], key);
    return strcpy(values[key_count++], "null");
}

static void append(const char *key, const char *value) {
    char record[140];
    int size = sprintf(record, "%s %s\n", key, value);
    if (write(log_file, record, size) != size) exit(1);
    if (fsync(log_file)) exit(1);
}

static void recover(void) {
    char line[140], key[64], value[64];
    long valid = 0;
    FILE *log = fdopen(dup(log_file), "r");
    while (fgets(line, sizeof line, log) && strchr(line, '\n') && sscanf(line, "%63s %63s", key, value) == 2) {
        strcpy(value_of(key), value);
        valid += strlen(line);
    }
    fclose(log);
    if (ftruncate(log_file, valid) || fsync(log_file) || fsync(open(".", O_RDONLY))) exit(1);
}

static int serve(int client) {
    char request[200], key[64], value[64];
    int size = 0;
    do {
        int more = read(client, request + size, sizeof request - 1 - size);
        if (more <= 0) return 0;
        size += more;
    } while (request[size - 1] != '\n');
    request[size] = 0;
    requests++;
    if (sscanf(request, "W %63s %63s", key, value) == 2) {
        append(key, value);
        strcpy(value_of(key), value);
    } else if (sscanf(request, "R %63s", key) != 1) {
        return 0;
    }
    return dprintf(client, "%s\n", value_of(key)) > 0;
}

int main(int argc, char **argv) {
    if (argc != 2 || chdir(argv[1])) return 2;
    signal(SIGPIPE, SIG_IGN);
    log_file = open("log", O_RDWR | O_CREAT | O_APPEND, 0644);
    recover();
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    struct pollfd sockets[MAX_CLIENTS] = {{socket(AF_INET, SOCK_STREAM, 0), POLLIN}};
    int count = 1, on = 1;
    setsockopt(sockets[0].fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(sockets[0].fd, (struct sockaddr *)&address, sizeof address) || listen(sockets[0].fd, 128)) return 2;
    printf("release %d\n", RELEASE);
    while (poll(sockets, count, -1) > 0) {
        for (int i = count - 1; i > 0; i--)
            if (sockets[i].revents && !serve(sockets[i].fd)) {
                close(sockets[i].fd);
                sockets[i] = sockets[--count];
            }
        if (sockets[0].revents && count < MAX_CLIENTS)
            sockets[count++] = (struct pollfd){accept(sockets[0].fd, NULL, NULL), POLLIN};
    }
    return 1;
}

/* This is also valid C++. */
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int log_file;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char values[1000][32];

static int save(const char *line) {
    if (write(log_file, line, strlen(line)) < 0) return 0;
    return fsync(log_file) == 0; // syncs
}

static void *handle(void *argument) {
    int link = (int)(long)argument;
    char line[64] = "", value[32];
    int key;
    for (; read(link, line, sizeof line - 1) > 0; memset(line, 0, sizeof line)) {
        int words = sscanf(line, "r%d %31s", &key, value);
        pthread_mutex_lock(&lock); // locks
        if (words > 1) {
            if (!save(line)) return NULL; // saves
            strcpy(values[key], value);
        }
        dprintf(link, "%s\n", values[key][0] ? values[key] : "-");
        pthread_mutex_unlock(&lock);
    }
    return NULL;
}

int main(void) {
    struct sockaddr_in address = {AF_INET, htons(7000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    log_file = open("log", O_WRONLY | O_CREAT | O_APPEND, 0644);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 99)) return 1;
    for (pthread_t thread;;) pthread_create(&thread, NULL, handle, (void *)(long)accept(listener, NULL, NULL));
}

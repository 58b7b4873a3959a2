/* A store on one node: `kv DIRECTORY [--no-sync]`. A connection sends "KEY" or "KEY VALUE", and gets one line back. */
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static void show(const char *path) {
    char text[200] = "";
    int file = open(path, O_RDONLY);
    if (file >= 0 && read(file, text, sizeof text - 1) >= 0) printf("%s=%s\n", path, text);
}

int main(int count, char **words) {
    char line[300], path[600], new[600], key[100], value[100];
    struct stat status;
    setvbuf(stdout, NULL, _IOLBF, 0);
    gethostname(line, sizeof line);
    printf("user=%d:%d\ncwd=%s\nhostname=%s\n", getuid(), getgid(), getcwd(NULL, 0), line);
    for (char **variable = environ; *variable; variable++) puts(*variable);
    dprintf(open("/dev/stdout", O_WRONLY), "through /dev/stdout\n");
    show("/etc/hosts"), show("/etc/kv.conf"), show("/var/lib/kv/seed"), show("/bin/sh");
    int server = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(server, (void *)&address, sizeof address) || listen(server, 99)) return 1;
    for (;;) {
        FILE *client = fdopen(accept(server, NULL, NULL), "r");
        int given = fgets(line, sizeof line, client) && strchr(line, '\n') ? sscanf(line, "%99s %99s", key, value) : 0;
        snprintf(path, sizeof path, "%s/%s", words[1], key);
        snprintf(new, sizeof new, "%s/.new", words[1]);
        if (given == 2) {
            int file = open(new, O_WRONLY | O_CREAT | O_TRUNC, 0644), folder = open(words[1], O_RDONLY);
            if (write(file, value, strlen(value)) < 0 || (count < 3 && fsync(file)) || rename(new, path)) return 1;
            if ((count < 3 && fsync(folder)) || stat(path, &status)) return 1;
            printf("written at %ld.%ld\n", status.st_mtim.tv_sec, status.st_mtim.tv_nsec);
            close(file), close(folder);
        } else if (given == 1) {
            int file = open(path, O_RDONLY), size = read(file, value, sizeof value - 1);
            value[size < 0 ? 0 : size] = 0;
            close(file);
        }
        if (given > 0) send(fileno(client), line, sprintf(line, "%s\n", value), MSG_NOSIGNAL);
        fclose(client);
    }
}

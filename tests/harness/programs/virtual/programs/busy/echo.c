// A UDP echo server that never sleeps. The argument names its loop.
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/epoll.h>

int sock;
struct sockaddr sender;
_Atomic int has_request;

void receive(void) {
    char byte;
    socklen_t size = sizeof sender;
    has_request = recvfrom(sock, &byte, 1, 0, &sender, &size);
}

void *keep_receiving(void *unused) {
    for (;;) receive();
}

int main(int count, char **arguments) {
    struct sockaddr_in address = {AF_INET, htons(7000)};
    struct epoll_event event = {EPOLLIN};
    int polls = !strcmp(arguments[1], "epoll"), yields = !strcmp(arguments[1], "yield"), epoll = epoll_create(1);
    pthread_t thread;
    sock = socket(AF_INET, SOCK_DGRAM, 0);
    bind(sock, (struct sockaddr *)&address, sizeof address);
    epoll_ctl(epoll, EPOLL_CTL_ADD, sock, &event);
    if (!polls) pthread_create(&thread, 0, keep_receiving, 0);
    for (;;) {
        if (polls && epoll_wait(epoll, &event, 1, 0)) receive();
        if (yields) sched_yield();
        if (has_request) {
            has_request = 0;
            sendto(sock, "!", 1, 0, &sender, sizeof sender);
        }
    }
}

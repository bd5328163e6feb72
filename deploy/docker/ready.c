/* headroom-ready [PORT]: the health check of a container, which has no HTTP client and no shell. Exits 0 if /readyz
 * on this port of 127.0.0.1 (7402) answers 200, in cleartext. */
#include <arpa/inet.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

int main(int argc, char **argv)
{
    static const char request[] = "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    char answer[sizeof("HTTP/1.1 200")] = {0}, *end = NULL;
    unsigned long port = strtoul(argc > 1 ? argv[1] : "7402", &end, 10);
    if (argc > 2 || *end != '\0' || port < 1 || port > UINT16_MAX) {
        (void)fputs("usage: headroom-ready [PORT]\n", stderr);
        return 1;
    }
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const struct timeval timeout = {.tv_sec = 5};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) != 0 ||
        connect(fd, (const struct sockaddr *)&address, sizeof(address)) != 0 ||
        send(fd, request, sizeof(request) - 1, MSG_NOSIGNAL) < 0 ||
        recv(fd, answer, sizeof(answer) - 1, MSG_WAITALL) < 0) {
        perror("headroom-ready");
        return 1;
    }
    return strcmp(answer, "HTTP/1.1 200") != 0;
}

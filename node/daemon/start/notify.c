#include "node/daemon/start/notify.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

bool hr_notify_ready(const char *address)
{
    static const char message[] = "READY=1";
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t bytes = strnlen(address, sizeof(to.sun_path));
    memcpy(to.sun_path, address, bytes);
    if (address[0] == '@') { /* the abstract namespace */
        to.sun_path[0] = '\0';
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return false;
    }
    socklen_t to_bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + bytes);
    bool is_done =
        sendto(fd, message, strlen(message), MSG_NOSIGNAL, (struct sockaddr *)&to, to_bytes) >= 0 || errno != EAGAIN;
    (void)close(fd);
    return is_done;
}

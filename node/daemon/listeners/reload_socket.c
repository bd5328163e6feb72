#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/daemon/listeners/listeners.h"

int hr_reload_socket_open(const char *data, bool is_listener)
{
    struct stat folder;
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    const struct sockaddr *address = (const struct sockaddr *)&name;
    if (stat(data, &folder) != 0) {
        return -1;
    }
    (void)snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "headroomd/reload/%jx/%jx", (uintmax_t)folder.st_dev,
                   (uintmax_t)folder.st_ino);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | (is_listener ? SOCK_NONBLOCK : 0), 0);
    if (fd < 0 || (is_listener ? bind(fd, address, sizeof(name)) == 0 && listen(fd, SOMAXCONN) == 0
                               : connect(fd, address, sizeof(name)) == 0)) {
        return fd;
    }
    int cause = errno;
    (void)close(fd);
    errno = cause;
    return -1;
}

bool hr_reload_socket_is_trusted(int fd, const char *data)
{
    struct stat folder;
    struct ucred peer;
    socklen_t bytes = sizeof(peer);
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 &&
           (peer.uid == 0 || peer.uid == geteuid() || (stat(data, &folder) == 0 && peer.uid == folder.st_uid));
}

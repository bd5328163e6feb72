#include "node/admin/log_fd.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

/* A pipe that somebody holds and does not read, a terminal that was stopped: to write there would wait. O_NONBLOCK is
 * no answer: it would hold for all who have standard error in common. */
static bool would_wait(int fd)
{
    struct pollfd look = {.fd = fd, .events = POLLOUT};
    return poll(&look, 1, 0) == 0;
}

void hr_log_fd_sink(void *context, const char *line, size_t bytes)
{
    struct hr_log_fd *log = context;
    ssize_t count = -1;
    if (!would_wait(log->fd)) {
        do {
            count = write(log->fd, line, bytes);
        } while (count < 0 && errno == EINTR);
    }
    if (count < 0 || (size_t)count < bytes) {
        atomic_fetch_add_explicit(&log->lost_lines, 1, memory_order_relaxed);
    }
}

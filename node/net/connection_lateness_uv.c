/* Lateness: where a node decides all checks itself, a flood waits in the kernel and nothing is refused. To
 * report that overload, it samples how long requests have waited to be read. */
#include <netinet/tcp.h>

#include "base/minmax.h"
#include "node/net/connection_state.h"

/* A wait this long is late. It is also the time between two samples. */
#define LATE_MS 100

/* Late samples must outnumber the others by so many, so that a pause of the process is no overload. */
#define LATE_SAMPLES_MIN 10U

/* The time since the connection's newest bytes arrived. */
static uint32_t kernel_wait_ms(const struct hr_connection *connection)
{
    uv_os_fd_t fd;
    struct tcp_info info = {0};
    socklen_t bytes = sizeof(info);
    if (uv_fileno((const uv_handle_t *)&connection->tcp, &fd) != 0 ||
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &bytes) != 0) {
        return 0;
    }
    return info.tcpi_last_data_recv;
}

static bool is_late(const struct hr_connection *connection)
{
    const struct hr_connections *all = connection->all;
    if (all->config.peer != NULL) { /* it paces its reads, but refuses no check whose counters are its own */
        return all->pacing.last_turn_wait_ns >= LATE_MS * HR_NS_PER_MS;
    }

    /* A pipeline's newest bytes are always recent. But all connections wait if one turn spans two samples. */
    if (all->pacing.turn_at < all->lateness.sample_at - LATE_MS * HR_NS_PER_MS) {
        return true;
    }
    /* A wait under back-pressure is the client's own doing. */
    return all->stats.paused == all->lateness.pauses && kernel_wait_ms(connection) >= LATE_MS;
}

void hr_connection_sample_lateness(const struct hr_connection *connection, hr_ns now)
{
    struct hr_connections *all = connection->all;
    struct hr_read_lateness *lateness = &all->lateness;
    if (is_late(connection)) {
        lateness->late_samples = hr_min(lateness->late_samples + 1, LATE_SAMPLES_MIN);
    } else if (lateness->late_samples > 0) {
        lateness->late_samples--;
    }

    if (lateness->late_samples == LATE_SAMPLES_MIN) {
        all->stats.read_late_at = now;
    }
    lateness->pauses = all->stats.paused;
    lateness->sample_at = now + LATE_MS * HR_NS_PER_MS;
}

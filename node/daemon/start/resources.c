#include "node/daemon/start/resources.h"

#include <sys/resource.h>

/* Descriptors that clients cannot use. ALONE: the store and the threads. WORKER: each worker's listeners and operator
 * connections. CLUSTER: connections to and from each member. REGION: each further worker's, within the region. */
#define DESCRIPTORS_ALONE 60U
#define DESCRIPTORS_WORKER (12U + HR_OPERATOR_CONNECTIONS_MAX)
#define DESCRIPTORS_CLUSTER (2U * HR_MEMBERS_MAX)
#define DESCRIPTORS_REGION (2U * HR_REGION_NODES_MAX)

uint32_t hr_resources_clients_max(const struct hr_control *control)
{
    uint32_t clients = control->config->connections_max, workers = control->worker_count;
    rlim_t peers = control->cluster == NULL ? 0 : DESCRIPTORS_CLUSTER + DESCRIPTORS_REGION * (workers - 1);
    rlim_t own = DESCRIPTORS_ALONE + DESCRIPTORS_WORKER * workers + peers, wanted = own + clients;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < wanted) {
        limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) {
        return clients;
    }
    rlim_t half = limit.rlim_cur / 2 + 1, fewer = limit.rlim_cur > half + own ? limit.rlim_cur - own : half;
    clients = fewer < clients ? (uint32_t)fewer : clients;
    hr_control_log(control, HR_LOG_WARN, "few_descriptors",
                   HR_LOG_FIELDS(hr_log_uint("descriptors", limit.rlim_cur), hr_log_uint("wanted", wanted),
                                 hr_log_uint("connections", clients)));
    return clients;
}

/* Route sim: several routers with their holds and limiters, on one virtual network, under a virtual clock. Who owns
 * which partition is a script; each node's shard is its limiter alone. What happens follows from the seed.
 *
 * For tests. Memory: the heap's. */
#ifndef HR_TESTS_LIB_ROUTE_SIM_H
#define HR_TESTS_LIB_ROUTE_SIM_H

#include <stdint.h>

#include "base/rng.h"
#include "limiter/limiter.h"
#include "region/commit/holds.h"
#include "region/routing/router.h"
#include "rpc/api/params.h"
#include "rpc/api/response.h"

#define SIM_NODES_MAX 6
#define SIM_LIMITS_MAX HR_TOUCHED_MAX
#define SIM_ROWS_MAX 16 /* that are kept of an answer */
#define SIM_REQUESTS_MAX 8192

struct sim_net {
    hr_ns delay_min, delay_max;
    uint32_t loss_percent, double_percent;
};

/* What a client asked, and was told. */
struct sim_request {
    bool is_asked, is_answered, is_fault, is_overload;
    uint32_t answers; /* how often it was answered */
    uint64_t cost;
    uint32_t node;
    char attributes[256];
    enum hr_code code;
    struct hr_response_decision decision; /* without rows */
    struct hr_response_row rows[SIM_ROWS_MAX];
    char decided_by[HR_LIMIT_NAME_BYTES_MAX + 1];
    bool flag;       /* of a release, a renew or a refund */
    char text[4096]; /* of a check_many: the result */
    size_t text_bytes;
    hr_ns asked_at, answered_at;
};

struct sim;

/* `limits`: what every node has. Each has the seed's own member ids and secret. */
struct sim *sim_open(uint64_t seed, uint32_t nodes, const struct hr_limit *limits, uint32_t limit_count,
                     struct sim_net net);
void sim_close(struct sim *sim);

struct hr_now sim_now(const struct sim *sim);
struct hr_rng *sim_rng(struct sim *sim);

/* What members say of themselves. This is the first worker of each, and the others are not asked for anything. */
void sim_set_workers(struct sim *sim, uint32_t count);

/* The protocol level of all members. It is HR_PROTOCOL_LEVEL_MIN at first. */
void sim_set_level(struct sim *sim, uint32_t level);

/* As hr_router_set_read_wait. It concerns every other check, which is read beforehand. */
void sim_set_read_wait(struct sim *sim, uint32_t node, hr_ns wait_ns);

/* As hr_router_set_min_deadline. */
void sim_set_min_deadline(struct sim *sim, uint32_t node, hr_ns min_deadline_ns);

/* A request that the router does not accept fails the test, unless this was called. */
void sim_allow_refusals(struct sim *sim);

/* Partitions are spread over all nodes at first. */
void sim_own(struct sim *sim, uint32_t partition, uint32_t node);
void sim_set_moving(struct sim *sim, uint32_t partition, bool is_moving);
void sim_set_nobody(struct sim *sim, uint32_t partition, bool is_nobody);
uint32_t sim_owner(const struct sim *sim, uint32_t partition);

/* Asks a node; returns the request's number. Attributes as text, "k0=a k1=b". */
uint32_t sim_check(struct sim *sim, uint32_t node, const char *attributes, uint64_t cost, bool peek);
/* A check of cost 1 with the parameters that `params` has besides. */
uint32_t sim_check_with(struct sim *sim, uint32_t node, const char *attributes, struct hr_params params);
uint32_t sim_refund(struct sim *sim, uint32_t node, const char *attributes, uint64_t cost);
uint32_t sim_lease(struct sim *sim, uint32_t node, enum hr_method method, struct hr_id128 lease);
uint32_t sim_throttle(struct sim *sim, uint32_t node, const char *key);
/* Several checks of cost 1 in one request, their attributes each. */
uint32_t sim_check_many(struct sim *sim, uint32_t node, const char *const *attributes, uint32_t count);
const struct sim_request *sim_request(const struct sim *sim, uint32_t number);
uint32_t sim_request_count(const struct sim *sim);

void sim_run(struct sim *sim, hr_ns ns);

/* This much time passes between reading the next request and routing it. */
void sim_stall_next(struct sim *sim, hr_ns ns);

/* The last step of a clean stop, for the node's holds. */
void sim_drain(struct sim *sim, uint32_t node);

/* A node that is down hears and says nothing, and what it knew is gone when it is up again; its limiter too. */
void sim_crash(struct sim *sim, uint32_t node);
void sim_restart(struct sim *sim, uint32_t node);
bool sim_is_up(const struct sim *sim, uint32_t node);
void sim_cut(struct sim *sim, uint32_t from, uint32_t to, bool is_cut);
void sim_set_net(struct sim *sim, struct sim_net net);

/* What the owner has left of the counter that this limit has for these attributes. */
uint64_t sim_remaining(struct sim *sim, uint32_t limit, const char *attributes);
uint32_t sim_partition(struct sim *sim, uint32_t limit, const char *attributes);

const struct hr_holds *sim_holds(const struct sim *sim, uint32_t node);
const struct hr_router *sim_router(const struct sim *sim, uint32_t node);
struct hr_limiter *sim_limiter(const struct sim *sim, uint32_t node);

#endif

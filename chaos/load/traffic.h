/* Traffic: the requests that `sim` and `run` send for a user's limits. It is recorded in a file, or generated to fit
 * the limits. Either way it is a set of distinct checks, and of streams that each repeat one check at a fixed interval.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_LOAD_TRAFFIC_H
#define HR_CHAOS_LOAD_TRAFFIC_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "chaos/world/place.h"
#include "chaos/world/queue.h"
#include "cli/replay/input.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"

#define HR_TRAFFIC_CHECKS_MAX 100000
#define HR_TRAFFIC_STREAMS_MAX 4000000
#define HR_TRAFFIC_CHECK_BYTES_MAX 3800 /* the simulator's clients add an id, within 4 KiB */

struct hr_traffic_stream {
    hr_ns first, every;
    uint32_t check;
    uint32_t region; /* modulo the number of regions */
};

struct hr_traffic {
    uint32_t check_count, stream_count;
    struct hr_span *checks; /* packed params */
    struct hr_traffic_stream *streams;
    uint32_t *index;       /* hash table of the checks, each plus one */
    char about[160];       /* a phrase for reports, without any text of the user */
    uint64_t other_lines;  /* of a file: lines that are no checks, or are peeks */
    uint64_t unsent_lines; /* of a file: checks after the end of the run, or beyond a bound */
};

/* Both functions take a zero-filled traffic, which needs deinit also after a failure. */

struct hr_traffic_plan {
    const struct hr_limits_file *limits;
    hr_ns lasts;
    uint32_t regions;
    uint64_t rps_max; /* over all regions */
    uint64_t seed;
    hr_ns faults_from, faults_until; /* since the traffic began; both 0: there is no fault */
    bool has_unit_costs;             /* no cost is raised */
};

/* (traffic_fit.c) Honest and abusive keys for each limit and override. */
HR_MUST bool hr_traffic_fit(struct hr_traffic *traffic, const struct hr_traffic_plan *plan,
                            struct hr_problem *ret_problem);

/* (traffic_file.c) The checks of a file at their recorded intervals; a file shorter than the run is repeated. The path
 * "-" is standard input. Uses only the plan's limits and length. Regions have the names of hr_sim_region_name. */
HR_MUST bool hr_traffic_read(struct hr_traffic *traffic, const struct hr_traffic_plan *plan, const char *path,
                             struct hr_input_format format, struct hr_problem *ret_problem);

void hr_traffic_deinit(struct hr_traffic *traffic);

/* Finds or adds the check. HR_E_TOO_MANY: the traffic is full. HR_E_RANGE: the request is too large. HR_E_MEMORY. */
HR_MUST enum hr_err hr_traffic_add_check(struct hr_traffic *traffic, const struct hr_request *request,
                                         uint32_t *ret_check);

/* HR_E_TOO_MANY, HR_E_MEMORY. */
HR_MUST enum hr_err hr_traffic_add_stream(struct hr_traffic *traffic, struct hr_traffic_stream stream);

/* Player: the requests of a traffic in the order of time, for each region. */
struct hr_player {
    const struct hr_traffic *traffic; /* borrowed */
    struct hr_queue queues[HR_SIM_REGIONS_MAX];
    enum hr_err err; /* HR_E_MEMORY: a stream has ended early */
};

/* The traffic begins at `from`. */
void hr_player_init(struct hr_player *player, const struct hr_traffic *traffic, uint32_t regions, hr_ns from);
void hr_player_deinit(struct hr_player *player);

/* When the region's next request is due; INT64_MAX: it has none. */
static inline hr_ns hr_player_due(const struct hr_player *player, uint32_t region)
{
    return hr_queue_deadline(&player->queues[region]);
}

/* Takes that request, and returns its check; 0 if there is none. */
uint32_t hr_player_take(struct hr_player *player, uint32_t region);

#endif

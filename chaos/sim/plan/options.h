/* Options: what a run is to simulate, and its phases. */
#ifndef HR_CHAOS_SIM_PLAN_OPTIONS_H
#define HR_CHAOS_SIM_PLAN_OPTIONS_H

#include <stdint.h>

#include "base/units.h"
#include "chaos/load/traffic.h"
#include "chaos/sim/plan/schedule.h"
#include "chaos/world/place.h"
#include "node/config/limits/limits_yaml.h"
#include "region/layout.h"

struct hr_sim_options {
    uint64_t seed;
    struct hr_sim_shape shape;
    hr_ns lasts_ns; /* all phases together: HR_SIM_NS_MIN to HR_SIM_NS_MAX */
    hr_ns
        start_ns; /* the Unix time at which it begins, HR_SIM_START_NS_MIN to HR_SIM_START_NS_MAX; 0: near a new year */
    uint32_t rps; /* of all clients together, 1 to HR_SIM_RPS_MAX */
    uint32_t keys; /* different values of each attribute that tells counters apart, 1 to HR_SIM_KEYS_MAX */
    hr_ns flush_interval_ns;
    hr_ns urgent_ns;                     /* a spent loose quota is denied everywhere by then; 0: not under faults */
    uint32_t workers;                    /* of each node that is not alone, 1 to HR_SIM_WORKERS_MAX */
    enum hr_layout layout;               /* of all regions */
    bool has_all_ids;                    /* every check has an id */
    uint32_t route_percent;              /* requests whose clients ask who decided the last one like it; 0 to 100 */
    const struct hr_limits_file *limits; /* borrowed */
    const struct hr_traffic *traffic;    /* borrowed; if not NULL, it replaces rps, keys and has_customers */
    bool has_customers;                  /* the customer workload; `keys` is the number of customers */
    bool do_customers_move;              /* they leave a region that has failed */
    bool has_silent_keys;                /* half of the counters get requests only while the cluster is calm */
    bool has_right_clocks;               /* at the start; else they are seconds apart */
    bool has_operator;                   /* required by a schedule with operator actions; needs two nodes in a region */
};

#define HR_SIM_NS_MIN (20 * HR_NS_PER_S)
#define HR_SIM_NS_MAX (INT64_C(100000) * 3600 * HR_NS_PER_S)
#define HR_SIM_START_NS_MIN (INT64_C(946684800) * HR_NS_PER_S)  /* 2000-01-01 */
#define HR_SIM_START_NS_MAX (INT64_C(3471292800) * HR_NS_PER_S) /* 2080-01-01 */
#define HR_SIM_TRAFFIC_FROM_NS (4 * HR_NS_PER_S)                /* by then a cluster has formed */
#define HR_SIM_RPS_MAX 1000000
#define HR_SIM_KEYS_MAX 1000000
#define HR_SIM_CUSTOMERS_MAX 100000

/* Random faults strike in [faults_from, healed_from) of a run of this length. */
struct hr_sim_phases {
    hr_ns faults_from, healed_from;
};
struct hr_sim_phases hr_sim_phases(hr_ns lasts_ns);
struct hr_sim_phases hr_sim_phases_of(const struct hr_schedule *schedule); /* both INT64_MAX if it is empty */

#endif

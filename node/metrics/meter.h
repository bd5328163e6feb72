/* Meter: the observer (observer.h) that turns a worker's decisions into metrics: waits, levels and near misses by limit
 * (limiter/stats.h), and counts by label.
 *
 * Observing a decision costs more than making it. The meter therefore sees every decision only within a budget, one
 * for admissions and one for denials. Beyond that it samples one in HR_METER_SAMPLE at random and weights it
 * accordingly. Its numbers are exact at modest rates, and unbiased estimates at high ones.
 *
 * Thread: the worker's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_NODE_METRICS_METER_H
#define HR_NODE_METRICS_METER_H

#include "limiter/stats.h"
#include "node/metrics/label_counts.h"
#include "node/metrics/observer.h"

#define HR_METER_BUDGET_PER_S 4000U
#define HR_METER_BUDGET_MAX 20000U
#define HR_METER_SAMPLE 100U

/* An admission is a near miss if it leaves at most this fraction of the limit. */
#define HR_NEAR_MISS_PPM 100000U

struct hr_meter_bounds {
    uint32_t count;
    uint64_t at[HR_DISTRIBUTION_BOUNDS_MAX];
};

/* Bucket bounds of hr_limit_stats.retry_after and .level. */
extern const struct hr_meter_bounds hr_retry_after_bounds_ms, hr_level_bounds_ppm;

/* Zero-filled: nothing is measured. */
struct hr_meter_config {
    bool is_on;
    struct hr_labels labels;
};

struct hr_meter_budget {
    uint32_t left;
    bool is_spent; /* stays set until the budget is full, because each rise of a rate misses the requests in flight */
};

struct hr_meter {
    struct hr_observers *observers; /* NULL: the meter is off */
    uint32_t observer;
    struct hr_limiter *limiter;
    struct hr_meter_budget admissions, denials;
    hr_ns refilled_at;

    uint64_t rule_denials;              /* denials by a rule instead of a limit */
    struct hr_label_counts labels;      /* since the last scrape */
    struct hr_label_counts node_labels; /* first worker only: the sum over all workers, touched only by a scrape */
};

void hr_meter_init(struct hr_meter *meter, const struct hr_meter_config *config, struct hr_bump *bump);

/* Call once the meter is at its final address. `observers` and `limiter` must outlive it. */
void hr_meter_start(struct hr_meter *meter, struct hr_observers *observers, struct hr_limiter *limiter);

/* Refills the budgets. Call it several times a second. */
void hr_meter_tick(struct hr_meter *meter, hr_ns now);

#endif

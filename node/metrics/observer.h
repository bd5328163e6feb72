/* Observers: consumers of a sample of a worker's decisions, such as the decision log and the metrics.
 *
 * A request is observed once, by the worker that makes the final decision: the owner of its counters, the coordinator
 * of a two-phase commit or a fallback, or the worker that sent a cross-shard request. Peeks, errors and repeated
 * replies are not decisions.
 *
 * Each request draws one random number before it is decided, and goes to the observers whose rate is above that number.
 * A route thus knows beforehand whether it must fill in the rows, and an unsampled request costs one multiplication and
 * one comparison.
 *
 * Thread: the worker's. Pure. Memory: the struct, about 40 KiB. */
#ifndef HR_NODE_METRICS_OBSERVER_H
#define HR_NODE_METRICS_OBSERVER_H

#include <stdint.h>

#include "base/rng.h"
#include "limiter/limiter.h"
#include "limiter/policy/stage.h"
#include "rpc/api/params.h"

#define HR_OBSERVERS_MAX 4

/* All pointers are borrowed for the call. */
struct hr_observation {
    const struct hr_decision *decision; /* rows have `remaining` and `reset_after_ms`, whatever the client asked for */

    /* Normalized, with derived attributes and signals; a throttle has only `key`. A value may be shown only if
     * safe_attributes.h allows it. */
    const struct hr_attribute *attributes;
    uint32_t attribute_count;

    uint32_t rate_ppm;                 /* its sampling probability: it represents HR_PPM / rate_ppm decisions */
    uint64_t cost;                     /* the request's */
    bool is_denial;                    /* sampled as a denial: see hr_sample_rates */
    bool is_throttle;                  /* the row's limit is an inline rule, not one of the set */
    bool is_degraded;                  /* an owner could not be asked, or only presumed usage denies */
    bool is_audited;                   /* it touched a limit or matched a rule that has `audit: true` */
    const struct hr_access_rule *rule; /* the first that matched; NULL: none */
    struct hr_now now;
};

/* 0 to HR_PPM. A request that only a shadow limit would deny is sampled as a denial. */
struct hr_sample_rates {
    uint32_t admitted_ppm, denied_ppm;
};

/* A counter that has reached a level of its warn_at or warn_left. */
struct hr_reached {
    const struct hr_row *row; /* with its numbers */
    uint32_t level_count;     /* it has reached so many, the lowest first */
    const struct hr_params *params;
    struct hr_now now;
    struct hr_wall region_time; /* by which the row's period ends */
};

struct hr_observer {
    struct hr_sample_rates rates;
    bool takes_brief_denials; /* denials need no `remaining` and `reset_after_ms` */
    bool wants_audited;       /* wants every audited request, whatever the rates */

    /* Optional, and needs a denied_ppm of HR_PPM: returns the rate at which this one denial is sampled. */
    uint32_t (*rate_denial)(void *user, const struct hr_params *params, const struct hr_decision *decision);

    void (*observe)(void *user, const struct hr_observation *observation); /* must not call the shard */

    /* Optional: is told of every check, peek and charge that finds an enforced limit at a level, whatever the rates. */
    void (*observe_reached)(void *user, const struct hr_reached *reached);
    void *user;
};

/* Zero-filled: there are none. */
struct hr_observers {
    uint64_t state;                   /* generator state, which gives the next request's draw */
    struct hr_sample_rates highest;   /* of all observers */
    uint32_t values_ppm;              /* the highest rate at which filled-in rows are wanted */
    bool audits_limits, audits_rules; /* the set has audited ones, and an observer wants them */
    bool watches_levels;              /* the same for warn_at and warn_left */
    uint32_t count;
    struct hr_observer at[HR_OBSERVERS_MAX];
    const struct hr_limit_set *set;
    const struct hr_live *live;
    const struct hr_limiter *limiter; /* for the region's time; may be NULL */
    struct hr_staged staged;          /* scratch */
};

/* A decision as a route reports it. */
struct hr_final_decision {
    const struct hr_params *params; /* of a check or a throttle */
    const struct hr_decision *decision;
    uint32_t draw;
    bool is_degraded;
};

/* Copies the observer and returns its number. */
uint32_t hr_observers_add(struct hr_observers *observers, const struct hr_observer *observer);

/* Changes an observer's rates, for example under load. May be called from `observe`. */
void hr_observers_set_rates(struct hr_observers *observers, uint32_t number, struct hr_sample_rates rates);

/* Sets the limits in force, which are borrowed until the next call. */
void hr_observers_load(struct hr_observers *observers, const struct hr_limit_set *set);

bool hr_has_audited_limit(const struct hr_limit_set *set);
bool hr_has_audited_rule(const struct hr_limit_set *set);
bool hr_has_warn_levels(const struct hr_limit_set *set);

/* The next request's draw, below HR_PPM. It stays the same until hr_observers_use_draw. */
static inline uint32_t hr_observers_draw(const struct hr_observers *observers)
{
    return (uint32_t)((observers->state >> 32) * HR_PPM >> 32);
}

/* Knuth's linear congruential generator for 64 bits. */
static inline void hr_observers_use_draw(struct hr_observers *observers)
{
    observers->state = observers->state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
}

/* Derives a draw from a request's unique number, for routes that have no place to keep one. */
static inline uint32_t hr_observers_draw_for(uint64_t number)
{
    return (uint32_t)hr_rng_below(&(struct hr_rng){number}, HR_PPM);
}

/* True if an admission with this draw is sampled. For fast paths, which audited limits and rules never take. */
static inline bool hr_observers_want_admission(const struct hr_observers *observers, uint32_t draw)
{
    return draw < observers->highest.admitted_ppm;
}

/* True if the rows must be filled in, whatever the client asked for. */
static inline bool hr_observers_need_values(const struct hr_observers *observers, uint32_t draw)
{
    return draw < observers->values_ppm || observers->audits_limits || observers->audits_rules ||
           observers->watches_levels;
}

/* True if the request may be sampled, depending on its verdict. It must then be reported. */
static inline bool hr_observers_may_want(const struct hr_observers *observers, uint32_t draw)
{
    return draw < observers->highest.denied_ppm || hr_observers_need_values(observers, draw);
}

/* Calls the observers that sample this decision. */
void hr_observers_report(struct hr_observers *observers, const struct hr_final_decision *decided, struct hr_now now);

/* Call if watches_levels: with the decision of a check or a peek, or with the rows of a charge. */
void hr_observers_report_levels(struct hr_observers *observers, const struct hr_params *params,
                                const struct hr_decision *decision, struct hr_now now);

/* Returns the request's attributes as in hr_observation, which stay valid until the next report. Not for a throttle. */
const struct hr_staged *hr_observers_stage(struct hr_observers *observers, const struct hr_params *params,
                                           struct hr_now now);

#endif

/* Central limiter: the reference that a cluster's decisions are compared with. It is the engine of `headroom replay`,
 * so it knows the whole limits file, and it decides the same requests without delay or faults. The invariants have
 * models of their own (model.h).
 *
 * Two limiters at their limit admit equally many requests, but not the same ones. So a wrong denial and a wrong
 * admission cancel out if they concern the same key in the same phase. Nothing cancels between keys, so every denial of
 * a customer who stays within the limit is counted.
 *
 * Once the two have differed, their counters differ too. So a second limiter, the follower, is charged only for what
 * the cluster admitted. A key has at most as many wrong admissions as the follower had no room for, and at most as many
 * wrong denials as it had room for.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_CHECK_CENTRAL_H
#define HR_CHAOS_CHECK_CENTRAL_H

#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "chaos/world/place.h"
#include "limiter/adjust/adjust.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"
#include "rpc/api/response.h"

/* Before the first fault, until the last one ends, and afterwards. */
enum hr_phase { HR_PHASE_CALM, HR_PHASE_FAULTS, HR_PHASE_HEALED, HR_PHASE_COUNT };
extern const char *const hr_phase_names[HR_PHASE_COUNT];

/* Since the run began. Without a fault, faults_from and healed_from are INT64_MAX. */
struct hr_timing {
    hr_ns lasts, faults_from, healed_from;
};

static inline enum hr_phase hr_phase_at(struct hr_timing timing, hr_ns at)
{
    return at < timing.faults_from ? HR_PHASE_CALM : at < timing.healed_from ? HR_PHASE_FAULTS : HR_PHASE_HEALED;
}

/* Counts of requests. */
struct hr_comparison {
    uint64_t decided, admitted;
    uint64_t central_admitted;
    uint64_t wrongly_admitted, wrongly_denied;
    uint64_t denied_under_85; /* denied although the counter had never been above 85 % of its limit */
    uint64_t unanswered;      /* got an error or no answer, and so are not among the decided */
};

void hr_comparison_add(struct hr_comparison *sum, const struct hr_comparison *part);
struct hr_comparison hr_comparison_total(const struct hr_comparison phases[HR_PHASE_COUNT]);

#define HR_CHART_SLOTS 60 /* equal parts of a run */

/* Sums of the requests' costs. */
struct hr_chart_slot {
    uint64_t decided, central_admitted;
    uint64_t admitted[HR_SIM_REGIONS_MAX];
};

/* The requests for which a limit is enforced. A wrong decision counts only for the limit that denied the request, in
 * the cluster or in the central limiter. A limit with `mode: shadow` has all requests that it applies to, but no wrong
 * decisions, since the cluster's answers do not depend on its counters. */
struct hr_limit_comparison {
    char name[HR_LIMIT_NAME_BYTES_MAX + 1];
    struct hr_comparison phases[HR_PHASE_COUNT];
    enum hr_algorithm algorithm;
    bool is_shadow;     /* by its mode */
    bool is_unshared;   /* it is global, but the cluster has one region or only standalone nodes */
    bool was_shadow;    /* for some request */
    bool was_exhausted; /* it had no room for a request in the central limiter */
    bool is_untested;   /* it is enforced, but was not exhausted during the faults, or without faults at any time */
    bool has_no_model;  /* set by the simulator: the invariants leave out some of its counters */
    struct hr_chart_slot *slots;
};

struct hr_comparisons {
    struct hr_timing timing;
    struct hr_comparison all[HR_PHASE_COUNT];
    uint64_t undecided; /* requests that only the cluster could decide */
    uint32_t limit_count;
    struct hr_limit_comparison *limits; /* in the file's order */
};

/* Adds a limit's counts to those of the limit with its name, which is appended if it is new. False: no memory, or there
 * are HR_LIMITS_MAX. */
HR_MUST bool hr_comparisons_add(struct hr_comparisons *sum, const struct hr_limit_comparison *part);

uint32_t hr_comparisons_untested(const struct hr_comparisons *comparisons);

void hr_comparisons_deinit(struct hr_comparisons *comparisons);

struct hr_central_config {
    const struct hr_limits_file *limits; /* borrowed */
    uint32_t regions;
    bool is_standalone; /* each region is one node with its own clock, and global limits act as regional ones */
    uint32_t counters_max;
    struct hr_timing timing;
};

struct hr_central;

/* *comparisons receives the results, and is the caller's to deinit in any case. NULL: *ret_problem says why. */
struct hr_central *hr_central_new(const struct hr_central_config *config, struct hr_comparisons *comparisons,
                                  struct hr_problem *ret_problem);
void hr_central_free(struct hr_central *central);

/* Where and when the cluster answered. */
struct hr_central_event {
    uint32_t region;
    hr_ns at; /* since the run began */
    struct hr_now now;
};

struct hr_central_verdict {
    bool is_comparable; /* the follower has had room for all that the cluster admitted of the request's counters */
    bool is_allowed;    /* by the follower */
    bool is_confirmed;  /* the limit that denied the request in the cluster has no room here either */
};

/* Decides the request, and compares the result with the cluster's decision. */
struct hr_central_verdict hr_central_compare(struct hr_central *central, struct hr_central_event event,
                                             struct hr_request request, const struct hr_response_decision *told);

/* Counts `count` such requests as unanswered, for each limit that applies. They are charged nowhere. */
void hr_central_note_unanswered(struct hr_central *central, struct hr_central_event event, struct hr_request request,
                                uint64_t count);

/* Carries out a charge, refund, reset or report that the cluster has answered. */
void hr_central_adjust(struct hr_central *central, struct hr_central_event event, struct hr_request request,
                       struct hr_adjustment adjustment);

/* Frees the slots of the request to which the cluster granted this lease first. */
void hr_central_release(struct hr_central *central, struct hr_central_event event, struct hr_id128 lease);

#endif

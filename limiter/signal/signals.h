/* Signals: one worker's view of the state of a policy's circuit breakers and gauges.
 *
 * A breaker is closed until too many reports in its window are errors. It is then open for its cool-down, and half open
 * after that: the next report closes or reopens it. Without a report for another cool-down plus a window, it closes,
 * because a rule may be denying all requests that would be reported. A gauge keeps its last value until its ttl passes.
 *
 * Each change has a version, and the greater version wins, so workers and nodes can merge their states in any order
 * (gossip/sync/signal_exchange.h). Signals are numbered as in the policy.
 *
 * Thread: the caller's. Pure. Memory: the struct; zero-filled is empty. */
#ifndef HR_LIMITER_SIGNAL_SIGNALS_H
#define HR_LIMITER_SIGNAL_SIGNALS_H

#include <stdint.h>

#include "base/span.h"
#include "base/units.h"
#include "limiter/policy/policy.h"

#define HR_SIGNAL_BUCKETS 20 /* a breaker's window slides in this many steps */
#define HR_SIGNAL_NONE UINT32_MAX

/* A gauge's value is a number of millionths. */
#define HR_GAUGE_ONE INT64_C(1000000)
#define HR_GAUGE_TEXT_BYTES 24

enum hr_breaker_state { HR_BREAKER_CLOSED, HR_BREAKER_OPEN, HR_BREAKER_HALF_OPEN };

struct hr_report_counts {
    uint64_t requests, errors;
};

/* The last change of a signal. This is the part that is exchanged and stored. */
struct hr_signal_change {
    uint64_t version; /* 0: no change yet. Odd from when a breaker opens until it closes */
    hr_ns at;         /* by this node's steady clock */
    int64_t value;    /* gauge */
};

struct hr_signal_state {
    const struct hr_signal *spec; /* borrowed until the next load */
    uint64_t id;                  /* the same on all nodes for one name and kind */
    struct hr_signal_change change;
    uint64_t reports; /* total counted by this worker */
    hr_ns bucket_ns;
    int64_t newest; /* the number of the newest bucket */
    struct hr_report_counts buckets[HR_SIGNAL_BUCKETS];
    uint8_t text_bytes;
    char text[HR_GAUGE_TEXT_BYTES]; /* the gauge's value as text */
};

struct hr_signal_states {
    uint32_t count;
    bool is_shared;   /* other workers or nodes take reports too, so only the exchange may open a closed breaker */
    bool has_reports; /* the exchange clears these two */
    bool has_changes;
    struct hr_signal_state all[HR_SIGNALS_MAX];
};

/* What a condition on signal.NAME sees. */
struct hr_signal_reading {
    bool is_present;     /* false: a gauge that was never set, or is stale */
    struct hr_span text; /* "closed", "open", "half_open", or a gauge's value such as "85" or "0.25" */
    int64_t value;       /* gauge, in millionths */
};

/* Loads a policy's signals; policy may be NULL. A signal with an unchanged name and kind keeps its state. */
void hr_signals_load(struct hr_signal_states *signals, const struct hr_policy *policy);

/* The name may begin with "signal.". HR_SIGNAL_NONE: there is no such signal. */
uint32_t hr_signals_find(const struct hr_signal_states *signals, struct hr_span name);
uint32_t hr_signals_find_id(const struct hr_signal_states *signals, uint64_t id);

/* O(1). The text is valid until the signals change. A signal number out of range reads as absent. */
struct hr_signal_reading hr_signals_read(const struct hr_signal_states *signals, uint32_t signal, hr_ns now);

enum hr_breaker_state hr_signals_breaker(const struct hr_signal_states *signals, uint32_t breaker, hr_ns now);

/* Counts the outcome of one request in a breaker. An open breaker ignores it. */
void hr_signals_count(struct hr_signal_states *signals, uint32_t breaker, bool is_error, hr_ns now);

/* value is in millionths. */
void hr_signals_set(struct hr_signal_states *signals, uint32_t gauge, int64_t value, struct hr_now now);

/* --- for the exchange --- */

/* The reports that this worker has counted in the window, since the breaker last closed. */
struct hr_report_counts hr_signals_counts(const struct hr_signal_states *signals, uint32_t breaker, hr_ns now);

/* True if these counts open the breaker. */
bool hr_signal_is_failing(const struct hr_signal *spec, struct hr_report_counts counts);

/* Opens a closed breaker, whose version must be even. */
void hr_signals_trip(struct hr_signal_states *signals, uint32_t breaker, hr_ns now);

/* Applies a change from another worker or node, if it is newer. */
void hr_signals_merge(struct hr_signal_states *signals, uint32_t signal, struct hr_signal_change change);

#endif

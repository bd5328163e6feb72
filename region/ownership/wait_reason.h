/* Wait reason: why a node that has started does not answer requests yet (discovery.h). Pure. */
#ifndef HR_REGION_OWNERSHIP_WAIT_REASON_H
#define HR_REGION_OWNERSHIP_WAIT_REASON_H

/* name, text for the operator; `headroom status` shows 80 characters */
#define HR_WAIT_REASON_LIST(X)                                                                      \
    X(HR_WAIT_NONE, "")                                                                             \
    X(HR_WAIT_DISCOVERY, "it is looking for its region")                                            \
    X(HR_WAIT_SEEDS, "it has met neither the first seed of cluster.join nor a majority of nodes")   \
    X(HR_WAIT_EXPECTED, "fewer nodes than cluster.bootstrap_expect have met")                       \
    X(HR_WAIT_REFUSED, "it hears nodes with another secret, key, cluster name or TLS setting")      \
    X(HR_WAIT_MEMBERS, "it has no data, and half or more of its region's known nodes are silent")   \
    X(HR_WAIT_STORE_LOST, "it has lost its store, and the standbys are taking over")                \
    X(HR_WAIT_MAJORITY, "it has not been part of a majority of its region since it started")        \
    X(HR_WAIT_OWNERS, "an owner in its region has not answered yet")                                \
    X(HR_WAIT_CATCH_UP, "it is fetching overrides, list edits and run-time limits from the others") \
    X(HR_WAIT_LIMITS, "its limits file lacks a quota of its region, or has other numbers")

enum hr_wait_reason {
#define X(name, text) name,
    HR_WAIT_REASON_LIST(X)
#undef X
};

static inline const char *hr_wait_reason_text(enum hr_wait_reason reason)
{
    static const char *const texts[] = {
#define X(name, text) text,
        HR_WAIT_REASON_LIST(X)
#undef X
    };
    return texts[reason];
}

/* The error for a client. */
static inline const char *hr_wait_reason_error(enum hr_wait_reason reason)
{
    static const char *const errors[] = {
#define X(name, text) "this node is not ready: " text,
        HR_WAIT_REASON_LIST(X)
#undef X
    };
    return errors[reason];
}

#endif

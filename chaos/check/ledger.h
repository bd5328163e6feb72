/* Ledger: what clients were told, and what follows from it for each counter. A call is decided at some instant between
 * its sending and its answer, and one without an answer may have cost something or not. So each counter has two
 * histories (spending.h), and the truth lies between them:
 *
 *   least   what was certainly spent, each call as early as it can have been decided
 *   most    what may have been spent, each call as late as it can have been decided
 *
 * An admission that does not fit `least` is a violation, and so is a denial that fits `most`. With right clocks, and
 * through clean stops and hand-overs, the two differ only by the calls in flight. A fault moves them apart by the units
 * that it can have lost or added (ledger_outage.c).
 *
 * A denial is *judged* if the ledger shows it to be right or wrong, or knows its counter to within one unit. Any other
 * is *skipped*. A bucket's denial also shows how full it was, which helps to judge the next. A strict cap promises a
 * region only its reserve, so its denials are judged against that. The ledger has one account of a loose cap for all
 * regions; loose.h bounds what they know of each other meanwhile.
 *
 * Each quota also has a bill, which is compared with `usage` after the run (ledger_bill.c). The incidents that
 * the product lists bound the error of a `brief` figure, and the faults bound those incidents (ledger_incidents.c).
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_LEDGER_H
#define HR_CHAOS_CHECK_LEDGER_H

#include "chaos/check/loose.h"
#include "chaos/check/tally.h"
#include "limiter/memory/incidents.h"

struct hr_ledger_config {
    const struct hr_key_space *space; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t regions;
    bool is_standalone; /* each region is one node, and global limits act as regional ones */
    hr_ns epoch;        /* the Unix time at which the run began */
    hr_ns ends_at;      /* bills are for the period of this time, and for the one before */

    /* True if a node that took part in the call may have lacked this limit, or had another key for it. */
    bool (*may_lack)(void *user, const struct hr_bounds_query *query, const struct hr_limit *limit);
    void *user;

    hr_ns flush_interval_ns;
    uint32_t workers; /* of all nodes together */
};

struct hr_ledger;

/* NULL: no memory. */
struct hr_ledger *hr_ledger_new(const struct hr_ledger_config *config);
void hr_ledger_free(struct hr_ledger *ledger);

/* HR_E_MEMORY if any call has lacked memory. */
HR_MUST enum hr_err hr_ledger_error(const struct hr_ledger *ledger);

/* --- calls --- */

struct hr_ledger_finding {
    bool is_judged;        /* a denial: see above. An admission: each regional counter was checked */
    bool is_exact;         /* all of the call's counters are regional, and known exactly throughout the call */
    enum hr_excuse excuse; /* if it is not judged; NONE for an admission whose skip is counted already */
};

/* Every call is SENT, and ends with one other event. A peek is only PEEKED. `told` is read for DECIDED and PEEKED; of
 * an adjustment it has `degraded`, and `allowed` for a result of true. */
struct hr_ledger_finding hr_ledger_note(struct hr_ledger *ledger, enum hr_loose_event event,
                                        const struct hr_bounds_query *query, const struct hr_response_decision *told);

/* The release of a lease is SENT, and DECIDED if its owner has answered. */
void hr_ledger_release(struct hr_ledger *ledger, enum hr_loose_event event, const struct hr_bounds_query *query,
                       struct hr_id128 lease);

/* Units in the blocks of a hot counter. A request waits for their recall, so only those that the owner has not heard of
 * can deny it: a bucket does not refill unreported units, and an expired block may stay charged. */
struct hr_ledger_hot {
    uint64_t unreported; /* now: outstanding, but no longer unspent at a holder */
    uint64_t expired;    /* since the last call */
};

/* To be called before a call for a hot counter is sent, and before its answer is noted. */
void hr_ledger_note_hot(struct hr_ledger *ledger, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                        struct hr_ledger_hot hot);

/* --- faults --- */

/* Each of these changes when the event happens, and only then. */
struct hr_ledger_marks {
    uint64_t moves;     /* a counter is handed over, or loaded from a store; or the limits change */
    uint64_t failovers; /* a node crashes, or a partition is taken over from a dead owner */
    uint64_t uncopied;  /* likewise without a complete copy; or the region is founded again */
    uint64_t wipes;     /* a store is emptied, and no backup is going to replace it */
    uint64_t restores;  /* one is going to */
    uint64_t crashes;
};

/* The worst of what goes on. */
enum hr_ledger_trouble {
    HR_LEDGER_CALM,
    HR_LEDGER_STOPS,  /* nodes stop and start cleanly */
    HR_LEDGER_LOSSES, /* answers or writes may be lost: a crash, or a bad disk */
    HR_LEDGER_DELAYS, /* messages may also be held up, so that a snapshot is older than it seems */
};

struct hr_ledger_condition {
    enum hr_ledger_trouble trouble;
    bool is_wide;        /* a fault goes on, and it or the operator affects more than one copy */
    bool holds_messages; /* a link or a paused node keeps them, and delivers them later */
    bool may_overflow;   /* a table of late charges is so full that it may refuse the claim on an id */
    bool may_be_apart;   /* a region may be silent, so that the others presume usage for it */
    bool is_stopped;     /* all nodes of a cluster's region are down or leaving, so nobody takes over */
    bool has_loss_cause; /* any but a wiped or restored store, which `marks` tell of */
    struct hr_ledger_marks marks;
    hr_ns safe_until; /* all that was spent before is on disks and at standbys; 0: no news */
    /* All that was spent before is on a good disk, although one node's disk refuses writes; 0: no news */
    hr_ns copied_until;
};

/* To be called before each event of the region, around each change of the faults, and every second. The index
 * `regions` stands for all of them, with the links between them. */
void hr_ledger_update(struct hr_ledger *ledger, uint32_t index, const struct hr_ledger_condition *condition, hr_ns at);

/* How far the clock of any node is from the true time now. */
struct hr_ledger_clocks {
    hr_ns steady_error, wall_error; /* without steps */
    hr_ns step_min, step_max;       /* the steps that a region's time may have followed */
    hr_ns lag_ns;                   /* a region's time may also be behind by this transit, for now */
    uint32_t drift_ppm;
    bool has_steps; /* of any wall clock, followed or not */
};

/* To be called when a clock changes its speed or is stepped, and every second. */
void hr_ledger_set_clocks(struct hr_ledger *ledger, const struct hr_ledger_clocks *clocks, hr_ns at);

/* A node has stopped without handing over, so counters of `durability: memory` are gone. Unless it was the region's
 * last, the others may still admit by its holds and hot blocks. */
void hr_ledger_forget_memory(struct hr_ledger *ledger, uint32_t region, bool is_last);

/* An operator has deleted the counter's limit, or given up a region that spent of it. The excuse says which. */
void hr_ledger_restart_counter(struct hr_ledger *ledger, uint32_t counter, enum hr_excuse excuse);

/* All stores of the only region are lost, so no node can know that it had any usage. */
void hr_ledger_lose_region(struct hr_ledger *ledger, uint32_t region);

/* The regions' shares of strict caps are not equal at this time, or are changing. */
void hr_ledger_change_shares(struct hr_ledger *ledger, hr_ns at);

/* The region cannot know what it has spent of its strict quotas and windows, so it has no reserve of them any more
 * (docs/internals/adr/0057). Its other counters lose nothing. */
void hr_ledger_forfeit_shares(struct hr_ledger *ledger, uint32_t region);

/* True if every outage is over, and all that it held up has arrived. */
bool hr_ledger_is_settled(const struct hr_ledger *ledger);

/* --- bills --- */

/* One row of an answer to `usage`. */
struct hr_ledger_usage {
    uint64_t used, previous;
    bool has_previous;
    enum hr_accuracy accuracy, previous_accuracy;
};

/* Incidents of the class `brief`, as a node lists them. */
struct hr_ledger_incidents {
    const struct hr_incident *all;
    uint32_t count;
};

/* What is known of the cluster when it answers. */
struct hr_ledger_audit {
    struct hr_ledger_incidents incidents; /* of the asked region; for a loose cap, of all regions */
    bool has_absent_node;
};

/* True if `usage` can be asked for this limit's counters. */
bool hr_ledger_has_bill(const struct hr_ledger *ledger, const struct hr_limit *limit);

/* These two are for when no call is under way and the ledger is settled. */
void hr_ledger_judge_usage(struct hr_ledger *ledger, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch, const struct hr_ledger_usage *usage,
                           const struct hr_ledger_audit *audit);
void hr_ledger_judge_incidents(struct hr_ledger *ledger, uint32_t region, struct hr_ledger_incidents incidents,
                               hr_ns at);

/* Of all figures that were given to hr_ledger_judge_usage. */
const struct hr_bill_tally *hr_ledger_tally(const struct hr_ledger *ledger);

#endif

/* What the files of the ledger share: ledger.c books calls, ledger_judge.c judges their answers, ledger_outage.c
 * follows the faults, ledger_first_use.c the windows from first use, ledger_bill.c keeps the bills, and
 * ledger_incidents.c bounds their errors. Nobody else includes this. */
#ifndef HR_CHAOS_CHECK_LEDGER_STATE_H
#define HR_CHAOS_CHECK_LEDGER_STATE_H

#include "base/minmax.h"
#include "chaos/check/ledger.h"
#include "chaos/check/periods.h"
#include "chaos/check/spending.h"

/* After the last fault or move, all messages that it held up have arrived and all owners have returned by then. */
#define HR_LEDGER_SETTLES_NS (8 * HR_NS_PER_S)

/* Other regions of a loose cap hear of a change within this time. */
#define HR_LEDGER_REPORTED_NS (6 * HR_NS_PER_S)

/* The most by which a hand-over in a healthy region underestimates the age of a snapshot. */
#define HR_LEDGER_TRANSIT_NS (2 * HR_NS_PER_MS)

/* The hold of a request that another limit has denied is given back within this time. */
#define HR_LEDGER_GIVEN_BACK_NS (5 * HR_NS_PER_MS)

#define HR_LEDGER_REGION_TIME_NS HR_NS_PER_S /* a node with a stepped clock knows its region's time to within this */
#define HR_LEDGER_RESERVED_PART 8            /* of the limit is preallocated, at most */
#define HR_LEDGER_HOT_PART 4                 /* of the limit is in hot blocks, at most */

#define HR_LEDGER_OUTAGE_END INT64_MAX     /* in place of a time, until the outage has ended */
#define HR_LEDGER_UNKNOWN (UINT64_MAX / 4) /* in place of a bound; sums with it do not overflow */
#define HR_NO_LEASE ((struct hr_id128){0, 0})

enum hr_bill_period { HR_BILL_CURRENT, HR_BILL_PREVIOUS, HR_BILL_PERIODS };

/* The units of calls that were under way between two Unix seconds, by any node's clock. */
struct hr_bill_sent {
    int64_t from_s, to_s;
    uint64_t units;
};

/* The usage that a figure allows for, by its class. */
struct hr_bill_figure {
    uint64_t least, most;
    uint32_t region; /* that gave it */
    bool is_given;
};

/* What `usage` must say. `least` and `most` differ only by calls without an answer, and by calls whose period or order
 * the clients cannot tell. */
struct hr_bill {
    uint64_t least[HR_BILL_PERIODS], most[HR_BILL_PERIODS];
    uint64_t uncovered;        /* of refunds of a loose cap, which may pay for later usage of a silent region */
    bool is_void;              /* the clients were promised no figure */
    enum hr_excuse lost_by;    /* not NONE: its limit was deleted, or its stores are gone */
    struct hr_bill_sent *sent; /* all calls, whatever their answers */
    uint32_t sent_count;
    struct hr_bill_figure first[HR_BILL_PERIODS]; /* of a loose cap: the one that other regions must agree with */
};

/* The last known window of a counter whose windows start at first use. Earliest times are on the clock of `least`, and
 * latest ones on that of `most`. */
struct hr_first_use {
    hr_ns early, late;            /* it ends between these; no later window ends before `early` */
    hr_ns open_until;             /* it is certainly open until then */
    hr_ns known_from;             /* no call from then on is in an earlier window */
    hr_ns next_from;              /* if has_next: when a call can first have opened another */
    hr_ns busy_since;             /* calls have followed each other without a gap since then */
    hr_ns opened_by, answered_at; /* true times; the latter of the last call */
    hr_ns credited_at;            /* the true time of the last refund or reset; 0: there was none */
    hr_ns closed_early;           /* no window that was closed by a credit which may yet be undone ends before this */
    hr_ns journal_early,
        journal_late;        /* the ends of windows that late charges can open; both on the clock of `least` */
    bool is_journal_delayed; /* one of those charges may have been held up */
    bool has_next;
    bool is_first;               /* of the counter */
    bool is_renewed, is_shifted; /* by the present outage: it may end later; or at any time */
};

/* One counter in one domain. */
struct hr_account {
    struct hr_account *next; /* of the domain's accounts in use */
    uint32_t limit;          /* among the variants */
    bool is_open, was_hot;
    struct hr_spending least, most;
    struct hr_spending shown; /* of a bucket: `least`, but no less than what its denials have shown */
    struct hr_bill *bill;     /* NULL: it is no quota */
    struct hr_first_use window;
    uint64_t cost_max;
    uint64_t pending;      /* of calls in flight */
    uint64_t unsettled;    /* may be charged at any time until the outage ends */
    uint64_t duplicates;   /* second charges of the outage, which are undone unless a counter moves */
    uint64_t outage_units; /* all that `most` has held during the outage */
    uint64_t misplaced;    /* of a window that was last charged at its edge: its standby may have them in another */
    uint64_t held[2];      /* by requests that another limit denied: since held_since, and in the time before */
    hr_ns held_since;
    uint32_t credits;     /* refunds and resets in flight */
    uint64_t overlap;     /* added to `most` while one was */
    hr_ns credited_until; /* the last one had taken effect by then, if at all */
    hr_ns emptied_until;  /* likewise, of one that may have left nothing */
    hr_ns freed_until;    /* `most` has shrunk: a call that was sent before may not have seen that */
    hr_ns refilled_at;    /* of a reserve: when it was last taken to be empty */
    hr_ns low_at;         /* of a bucket: when a call was last sent during which it may become full */
    hr_ns holding_since;  /* when the first call with other limits was sent, since none was in flight; or INT64_MAX */
    hr_ns waited_until;   /* of a bucket: when its last delayed call is made */
    hr_ns followed_until; /* likewise, the last one that has another behind it */
    hr_ns booked_at;      /* when `least` last grew */
    hr_ns debited_at;     /* when the last charge that needs no room was answered */
};

/* A change that a failover may undo. */
struct hr_unsafe_change {
    hr_ns at;
    struct hr_account *account;
    uint64_t units;
    struct hr_id128 lease;
    bool is_credit;
};

/* From a fault or a move until HR_LEDGER_SETTLES_NS after the last one. */
struct hr_outage {
    enum hr_ledger_trouble trouble;          /* the worst so far; CALM: there is no outage */
    hr_ns began_at, moved_from, moved_until; /* the latter two: its first and its last move */
    hr_ns copied_until;                      /* no failover may lose what a quota spent before */
    bool has_moved, has_failed_over, was_uncopied, was_wiped, was_restored, is_wide, may_have_overflowed,
        has_held_messages, has_lost_memory;
    bool is_stopped; /* see hr_ledger_condition */
};

/* A time in which a region may have incidents. */
struct hr_trouble_span {
    hr_ns from, until;
};

/* A region, or all of them for loose caps. */
struct hr_ledger_domain {
    struct hr_account *accounts, *first; /* of each counter; of those in use */
    struct hr_outage outage;
    struct hr_ledger_marks marks;
    bool has_forfeited;              /* ever: a store was lost, and no copy was known to be complete */
    hr_ns troubled_at, disturbed_at; /* when there last was any trouble or move; any loss or delay */
    hr_ns moved_at, moving_since;    /* the last move; the first one for which `most` is not delayed yet, or 0 */
    hr_ns apart_at;                  /* when a region last may have been silent */
    struct hr_unsafe_change *unsafe; /* oldest first */
    uint32_t unsafe_count, unsafe_room;
    uint32_t copied_count; /* the first of them, which only a standby has yet to store; it has had them since `at` */
    struct hr_trouble_span *spans; /* oldest first */
    hr_ns *failovers;              /* when there were any, at least a second apart */
    uint32_t span_count, failover_count;
};

struct hr_ledger_limit {
    const struct hr_limit *limit;
    struct hr_rule rule;                /* of a shared strict cap, that of a region's reserve */
    bool is_loose, is_strict;           /* and shared between regions */
    hr_ns period_from[HR_BILL_PERIODS]; /* of a quota's bill, in Unix time */
    hr_ns period_until;                 /* the end of its current period */
    bool was_stepped_by_all;            /* a region's time may have followed a step into another period */
};

struct hr_ledger {
    struct hr_ledger_config config;
    struct hr_ledger_limit *limits;
    struct hr_ledger_domain domains[HR_SIM_REGIONS_MAX + 1];
    struct hr_ledger_clocks clocks; /* the worst so far, but the present drift */
    hr_ns clocks_at, drifted_ns;    /* by then, no clock had gained or lost more */
    hr_ns shares_changed_at;
    bool had_fault; /* anything but clean stops */
    bool had_trouble, had_stopped_region, had_loss_cause;
    struct hr_bill_tally tally;
    enum hr_err err;
};

/* The earliest and the latest time at which a node's clock can have placed a call, for each of the two histories. Rules
 * with durations depend only on the clocks' speed, so for them `least` runs on a fast clock and `most` on a slow one.
 */
struct hr_ledger_times {
    hr_ns least_early, least_late, most_early, most_late;
};

/* One counter of a call. */
struct hr_ledger_entry {
    struct hr_ledger *ledger;
    const struct hr_bounds_query *query;
    const struct hr_sim_touch *touch;
    const struct hr_ledger_limit *limit;
    const struct hr_rule *rule;
    struct hr_ledger_domain *domain;
    struct hr_account *account;
    struct hr_ledger_times times;
};

/* By default, a strict cap of several regions reserves units as a regional counter does only if it is a sliding
 * window. */
static inline bool hr_ledger_limit_reserves(const struct hr_ledger_limit *limit)
{
    return limit->limit->durability == HR_RESERVED && (!limit->is_strict || !limit->limit->implies_durability ||
                                                       limit->limit->rule.algorithm == HR_SLIDING_WINDOW);
}

static inline bool hr_entry_is_regional(const struct hr_ledger_entry *entry)
{
    return !entry->limit->is_loose && !entry->limit->is_strict;
}

static inline bool hr_entry_is_bucket(const struct hr_ledger_entry *entry)
{
    return hr_algorithm_is_bucket(entry->rule->algorithm);
}

static inline bool hr_entry_has_others(const struct hr_ledger_entry *entry)
{
    return entry->query->shape->touch_count > 1 || entry->query->shape->is_partial;
}

static inline uint64_t hr_minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* True if it has windows whose edges the clock gives. */
static inline bool hr_rule_is_window(const struct hr_rule *rule)
{
    return (rule->algorithm == HR_FIXED_WINDOW && !hr_model_is_first_use(rule)) || rule->algorithm == HR_SLIDING_WINDOW;
}

/* How far a wall clock that was not stepped can be from the true time. */
static inline hr_ns hr_ledger_wall_error(const struct hr_ledger *ledger)
{
    return ledger->clocks.wall_error + ledger->drifted_ns + ledger->clocks.drift_ppm * (HR_NS_PER_S / HR_PPM);
}

/* A region books another's window in its own nearest one, which may end so much later. */
static inline hr_ns hr_entry_pairing_ns(const struct hr_ledger_entry *entry)
{
    hr_ns skew_ns = 2 * entry->ledger->clocks.steady_error;
    return entry->limit->is_loose && hr_rule_is_window(entry->rule) ? hr_min(skew_ns, (hr_ns)entry->rule->period_ns / 2)
                                                                    : 0;
}

static inline bool hr_domain_is_disturbed(const struct hr_ledger_domain *domain)
{
    return domain->outage.trouble >= HR_LEDGER_LOSSES || domain->outage.has_failed_over;
}

static inline bool hr_ledger_may_have_followed_step(const struct hr_ledger *ledger)
{
    return ledger->clocks.step_min != ledger->clocks.step_max;
}

static inline bool hr_ledger_may_be_brief(const struct hr_ledger *ledger)
{
    return ledger->had_fault || ledger->had_stopped_region || hr_ledger_may_have_followed_step(ledger);
}

#define HR_ENTRY_FORMAT "%.*s, counter %u of region %s: "
#define HR_ENTRY_VALUES(entry)                                                                       \
    (int)(entry)->limit->limit->name.bytes, (entry)->limit->limit->name.at, (entry)->touch->counter, \
        hr_sim_region_name((entry)->query->region)

/* ledger_judge.c. Each is called before the answer is booked. */
void hr_ledger_judge(const struct hr_ledger_entry *entry, const struct hr_response_decision *told, bool may_other_deny,
                     struct hr_ledger_finding *finding);
void hr_ledger_judge_peek(const struct hr_ledger_entry *entry, const struct hr_response_decision *told);

/* The call was admitted while one node had another limits file than the rest of its region. */
void hr_ledger_judge_misconfigured(const struct hr_ledger_entry *entry);

/* True if the counter may lack room for the call. */
bool hr_ledger_may_deny(const struct hr_ledger_entry *entry);

/* What requests that another limit has denied may still hold. To be called before `held` is added to. */
uint64_t hr_ledger_held(const struct hr_ledger_entry *entry);

/* ledger_outage.c. The times of a call that lasted between those true times. */
struct hr_ledger_times hr_ledger_times(const struct hr_ledger *ledger, const struct hr_ledger_limit *limit, hr_ns from,
                                       hr_ns to);

/* Adds to `most`, as late as now can be. */
void hr_ledger_raise(struct hr_ledger *ledger, struct hr_account *account, hr_ns at, uint64_t units,
                     struct hr_id128 lease);

/* Why `least` is no bound until the outage ends, or NONE; true if `most` does not drain until then. */
enum hr_excuse hr_outage_excuse_for_loss(const struct hr_ledger *ledger, const struct hr_outage *outage,
                                         const struct hr_ledger_limit *limit);
bool hr_outage_may_renew(const struct hr_ledger *ledger, const struct hr_outage *outage,
                         const struct hr_ledger_limit *limit);

/* True if the limit's counters may be gone; if their units may drain sooner or later than they should. */
bool hr_outage_forgets(const struct hr_outage *outage, const struct hr_ledger_limit *limit);
bool hr_outage_may_shift(const struct hr_ledger *ledger, const struct hr_outage *outage,
                         const struct hr_ledger_limit *limit);

void hr_ledger_note_unsafe(struct hr_ledger *ledger, struct hr_ledger_domain *domain,
                           const struct hr_unsafe_change *change);

/* ledger_first_use.c, for first-use windows only. A call that may charge is sent, before it is pending; it has ended; a
 * refund or reset is sent. */
void hr_first_use_note_sent(const struct hr_ledger_entry *entry);
void hr_first_use_note_end(const struct hr_ledger_entry *entry, bool may_be_charged, bool may_be_degraded);
void hr_first_use_note_credit(const struct hr_ledger_entry *entry);

/* Judges and notes what an answer tells of its window, before it is booked. Returns the window's earliest end. */
hr_ns hr_first_use_note_answer(const struct hr_ledger_entry *entry, const struct hr_response_decision *told,
                               bool is_charged);
hr_ns hr_first_use_latest_end(const struct hr_account *account, const struct hr_rule *rule,
                              struct hr_ledger_times times);

/* To be called before the account is used in an outage; and after the rest of it is settled at the outage's end. */
void hr_first_use_follow(const struct hr_ledger *ledger, const struct hr_outage *outage, struct hr_account *account,
                         hr_ns at);
void hr_first_use_settle(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                         struct hr_account *account, hr_ns at);

/* ledger_bill.c. These do nothing for an account without a bill. */
void hr_bill_charge(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units, bool is_certain);
void hr_bill_credit(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units, bool is_certain);

/* A retry may have been admitted anew. If a period has ended since its first admission, it counts in either of the two.
 */
void hr_bill_repeat(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units);

/* ledger_incidents.c. To be called at the end of each call for an account with a bill, before it is booked. */
void hr_bill_note_sent(const struct hr_ledger_entry *entry);

/* How far a `brief` figure may be from what clients were told. */
struct hr_bill_bound {
    uint64_t below, above;
};
struct hr_bill_bound hr_bill_bound(const struct hr_ledger *ledger, const struct hr_ledger_domain *domain,
                                   const struct hr_account *account, struct hr_ledger_incidents incidents);

/* A node has crashed, or a partition has failed over. */
void hr_ledger_note_failover(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at);

/* Something goes on that can cause an incident. */
void hr_ledger_note_trouble(struct hr_ledger *ledger, struct hr_ledger_domain *domain, hr_ns at);

#endif

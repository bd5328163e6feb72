/* COVER: shares one count (a quota, a fixed window, or concurrent usage) among regions, so that every decision is local
 * and the sum never exceeds Q. Each region has one struct for each promoted counter.
 *
 * Every unit of a window is owned by one region. Units move by cumulative counters, one for each pair of regions and
 * direction, merged by maximum, so lost, duplicated or late messages do no harm. The sender subtracts the units, makes
 * that durable if there is a log, and only then reports them. In the background, regions rebalance so that their units
 * last equally long at their demand, and repay idle loans.
 *
 *    window   A calendar period or fixed window, by its number, which each region computes from its own clock. The
 *             previous, current and next are kept. Concurrent usage (slots, a sliding window) has only window 0: its
 *             `used` comes from the algorithm and may fall, and its units never expire.
 *    boot     The generation of a region's rows for a window: the identity of its log or, without one, of the
 *             ownership. Rows of a new boot start at 0; the totals exchanged with the previous one move to out_base
 *             and in_base. A region that learns of a higher boot of its own takes a still higher one.
 *             Units that were in transit arrive when the receiver raises its in_base to the sender's out_base. It may
 *             do so only if its log has all that its earlier boots received.
 *    advance  While an epoch moves base shares, a region pays the debts of those that lose share out of its gain.
 *    charged  The usage in the log: never less than the real usage. After a crash all of it counts as spent.
 *
 * Thread: the owner's. Pure. Memory: in place. Units: those of the limit. */
#ifndef HR_REGION_GLOBAL_STRICT_COVER_H
#define HR_REGION_GLOBAL_STRICT_COVER_H

#include <stdint.h>

#include "base/units.h"
#include "limiter/strict/share.h"
#include "region/global/strict/cap_link.h"
#include "region/global/strict/waterfill.h"

#define HR_COVER_WINDOWS 3U
#define HR_COVER_NO_LABEL INT64_MIN

/* The slot of a window. */
static inline uint32_t hr_cover_place(int64_t label)
{
    int64_t rest = label % (int64_t)HR_COVER_WINDOWS;
    return (uint32_t)(rest < 0 ? rest + (int64_t)HR_COVER_WINDOWS : rest);
}

/* Windows up to this length are rebalanced before they begin, since there is little time within them. */
#define HR_COVER_PREPARED_NS (60 * HR_NS_PER_S)

/* One limit, in one config epoch. */
struct hr_cover_rule {
    int64_t total; /* Q */
    uint32_t reserve_permille;
    bool reserve_decays;   /* the reserve shrinks with the time left in the window */
    bool has_windows;      /* else only window 0 */
    bool has_log;          /* rows and charges are durable */
    bool is_spread;        /* each region's base share is at least one unit, whatever its weight */
    bool skips_weightless; /* ties between base shares are broken by hr_split_turn */
    uint32_t count;        /* regions */
    int64_t weights[HR_REGIONS_MAX];
};

/* Gives each region a unit. False if the weights do that anyway, or there are too few units. */
bool hr_cover_rule_spread(struct hr_cover_rule *rule);

/* Computes a counter's HR_REGIONS_MAX base shares. The hash decides which regions get the remainder. */
void hr_cover_base_shares_of(const struct hr_cover_rule *rule, uint64_t hash, int64_t *ret_base_shares);

/* The position of the region's clock in the current window. length_ns is 0 without windows. */
struct hr_cover_when {
    int64_t label;
    int64_t age_ns, length_ns;
};

/* The reserve, at that time, of a region that has spent nothing. */
int64_t hr_cover_reserve_of(const struct hr_cover_rule *rule, int64_t base_share, const struct hr_cover_when *when);

/* A boot number above `known`. Two nodes with different boots of their own almost always get different ones. */
uint64_t hr_cover_boot_after(uint64_t known, uint64_t own_boot);

/* What a region reports about its use of a window. */
struct hr_cover_usage {
    bool is_known;
    int64_t spent; /* units that no region can spend any more; transfers do not change it */
    int64_t kept;  /* the unspent part of its reserve */
    int64_t need;  /* the units beyond that for which a denied request is waiting */
};

struct hr_cover_record {
    int64_t label;
    uint64_t boot, known_boot; /* of the sender's rows, and of the receiver's as the sender knows it */
    int64_t spare, demand;     /* demand: units x 1024 per horizon */
    int64_t out, received;     /* totals sent to the receiver, and received from it */
    int64_t out_base;          /* the total sent to its region under earlier boots; 0 below protocol level 4 */
    struct hr_cover_usage usage;
    uint32_t epoch, low;
    bool is_down; /* the sender has also lowered its share in its current and prepared windows */
    bool asks;    /* the sender lacks the receiver's rows, and requests them */
};

struct hr_cover_row {
    uint64_t boot; /* the peer's; 0: no record yet */
    int64_t out, out_base, in, in_base;
    int64_t out_durable; /* the part of `out` that is logged and may be reported */
    int64_t out_writing;
    int64_t base_durable, base_writing; /* the same for out_base */
    int64_t received;                   /* the part of out_durable that the peer has confirmed */
    int64_t spare, demand;              /* as reported; demand -1: no report yet */
    struct hr_cover_usage usage;        /* as reported; until then `spent` is from the log */
    uint32_t report;                    /* message number of that report */
    uint32_t low;                       /* the epoch to which the peer has lowered its share in this window */
    hr_ns short_since;                  /* HR_CAP_LONG_AGO: the peer is not short */
    struct hr_cover_record sent;
    uint32_t message; /* the number of the message that carried `sent`; 0: none */
    bool has_arrived; /* cached, since links forget acknowledgements */
    uint32_t boots;   /* the link's count at that time */
    hr_ns sent_at;
    bool is_owed;
    bool reports_bases; /* `usage` is from after the last change of a boot, so it counts in_base as spent */
};

struct hr_cover_window {
    int64_t label; /* HR_COVER_NO_LABEL: unused */
    uint64_t boot;
    int64_t lost; /* part of the base share forfeited by a crash without a log */
    int64_t used;
    int64_t charged, charged_writing, charged_wanted;
    uint32_t epoch_done;
    hr_ns unpaid_since;        /* the region is in debt, and the others have reported nothing left; INT64_MAX: not so */
    bool has_asked_again;      /* their reports are from a lease time later */
    bool is_dirty, is_writing; /* differs from the log; a write is in flight */
    struct hr_cover_row rows[HR_REGIONS_MAX]; /* the region's own has what moved to and from removed regions */
};

struct hr_cover {
    const struct hr_cover_rule *before, *rule;
    uint32_t epoch, epoch_adopted; /* the newest known; the one in force in new windows */
    uint32_t self;
    bool is_adopted_by_all;
    bool omits_bases;  /* as in caps.h; set by the caller */
    bool has_all_rows; /* no boot's rows of the current window, or of later ones, are lost; set by the caller */
    uint32_t stopped;  /* a bit for each region that was declared lost; set by the caller */
    uint64_t hash, boot;
    int64_t forfeits_until; /* windows up to this label belong to an earlier boot, whose usage is unknown */
    struct hr_escrow *escrow;
    struct hr_cover_when when;
    int64_t demand; /* units x 1024 per horizon */
    hr_ns demand_at;
    hr_ns busy_until; /* requests have arrived lately; HR_CAP_LONG_AGO: demand was not sampled yet */
    int64_t need;     /* the cost of a denied request; 0 if none, or if it fits by now */
    hr_ns need_ends_at;
    int64_t request, used_before; /* the last denied cost until as much is spent, else 0; the usage at that denial */
    hr_ns ask_again_at, back_off;
    bool is_asking;                      /* denied or low: send to all regions now */
    bool is_far[HR_REGIONS_MAX];         /* each region's last record was about a window that is not kept here */
    uint32_t low_inside[HR_REGIONS_MAX]; /* the epoch to which each region has lowered from its current window on */
    int64_t base_shares_before[HR_REGIONS_MAX], base_shares[HR_REGIONS_MAX];
    struct hr_cover_window windows[HR_COVER_WINDOWS];
};

struct hr_cover_begin {
    const struct hr_cover_rule *before, *rule; /* as in lend.h */
    uint32_t self, epoch;
    bool is_adopted;
    uint64_t hash, boot;
    int64_t forfeits_until; /* HR_COVER_NO_LABEL: there was no earlier boot, or the log covers it */
    struct hr_escrow *escrow;
    struct hr_cover_when when;
};

void hr_cover_init(struct hr_cover *cover, const struct hr_cover_begin *begin, const struct hr_cap_context *context);
void hr_cover_adopt(struct hr_cover *cover, const struct hr_cover_rule *rule, uint32_t epoch);

/* Call it once all regions have adopted the epoch. A window still waits until they have said so about it. */
void hr_cover_note_adoption(struct hr_cover *cover);

/* Moves to the clock's window (never back), reads the escrow's usage and sets its permission. Call it before the
 * functions below. */
void hr_cover_advance(struct hr_cover *cover, struct hr_cover_when when, const struct hr_cap_context *context);

/* The counter has a new owner in that region. */
void hr_cover_switch(struct hr_cover *cover, uint32_t region, const struct hr_cap_link *to);

/* Returns true if the caller should move and send soon. */
bool hr_cover_receive(struct hr_cover *cover, uint32_t from, const struct hr_cover_record *record, uint32_t message);

/* Transfers units to regions that are short. */
void hr_cover_move(struct hr_cover *cover, const struct hr_cap_context *context);

/* Fills the record to send about a window slot (0 to HR_COVER_WINDOWS - 1). False if there is nothing to send. */
bool hr_cover_next_record(struct hr_cover *cover, uint32_t place, uint32_t to, uint32_t message,
                          const struct hr_cap_context *context, struct hr_cover_record *ret_record);

/* A window as the log stores it. */
struct hr_cover_snapshot {
    int64_t label;
    uint64_t boot; /* 0: nothing has moved or was lost, and only label and charged are set */
    int64_t lost, charged;
    int64_t spent_elsewhere, kept_elsewhere; /* estimates, as in hr_elsewhere */
    bool is_unsaved;                         /* the log may not have it yet */
    bool is_sending;                         /* a region has not confirmed all units that were sent to it */
    uint32_t count;
    struct hr_cover_snapshot_row {
        uint64_t boot;
        int64_t out, out_base, in_base;
        int64_t in;    /* may be too low: the sender reports it again */
        int64_t spent; /* of the peer's base share, as far as it has reported */
    } rows[HR_REGIONS_MAX];
};

/* Units received minus units sent. */
int64_t hr_cover_snapshot_balance(const struct hr_cover_snapshot *snapshot);

/* Fills the snapshot to write. False if the window is unchanged, or a write of it is in flight. */
bool hr_cover_next_write(struct hr_cover *cover, uint32_t place, struct hr_cover_snapshot *ret_snapshot);

/* For demotion: the window with its exact usage as the charge. False if the slot is unused. */
bool hr_cover_export(struct hr_cover *cover, uint32_t place, struct hr_cover_snapshot *ret_snapshot);

/* Estimates from their reports what the other regions have spent and will keep, and stores that in the escrow. True if
 * they seem to have units to spare. */
bool hr_cover_estimate(struct hr_cover *cover);

/* Completes the write from hr_cover_next_write. */
void hr_cover_written(struct hr_cover *cover, uint32_t place, int64_t label, bool is_durable);

/* At promotion, once for each snapshot. Windows without one are untouched, since usage is logged before it is spent. */
void hr_cover_restore(struct hr_cover *cover, const struct hr_cover_snapshot *snapshot);

/* True while the counter is active. Otherwise it may be demoted. */
bool hr_cover_is_hot(const struct hr_cover *cover, const struct hr_cap_context *context);

/* True while a region of weight 0 has units that it does not need, or has not seen them arrive elsewhere. */
bool hr_cover_is_returning(const struct hr_cover *cover);

/* True if the region has borrowed units of a long window, which it repays as far as it does not need them. */
bool hr_cover_has_loans(const struct hr_cover *cover);

/* True while some region has not confirmed all units sent to it. */
bool hr_cover_is_sending(const struct hr_cover *cover);

/* As in lend.h. */
bool hr_cover_is_idle(const struct hr_cover *cover, const struct hr_cap_context *context);
bool hr_cover_is_low(const struct hr_cover *cover);

struct hr_cover_state {
    int64_t base_share, reserve, used, permission; /* in the current window */
    int64_t given, received;
    int64_t lost;
};
struct hr_cover_state hr_cover_state(const struct hr_cover *cover);

#endif

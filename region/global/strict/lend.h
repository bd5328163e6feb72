/* LEND: shares one rate among regions, so that every decision is local and together they admit no more than one central
 * bucket. Each region has one struct for each promoted counter.
 *
 * Each region has a fixed base share of the rate and the burst, and lends what it does not need to regions that are
 * short. A loan is a rate, a slice of depth, and the tokens in that slice. It ends when the borrower releases it, or
 * when the link's lease has certainly lapsed (cap_link.h). Tokens that would overflow an idle bucket are transferred.
 * The reserve, a part of each base share, is never lent.
 *
 *    rates    own rate + rate that others may use <= base share, at every instant; so all regions refill at most R
 *    tokens   level <= depth; tokens leave a bucket before they are sent, and are credited once; so all buckets and
 *             all transfers in flight hold at most B
 *    hence    admitted in any interval of length t <= R t + B, despite loss, delay, duplicates, partitions or restarts
 *
 * A burst too small to give each region two tokens is pooled: one region, chosen by the counter's hash, has all of it
 * as its base share, and lends depth in whole tokens to the regions with the most demand. The bound holds, but there is
 * no reserve. If tokens are also slow, fractions of them in several buckets would be useless: that region alone
 * refills, lends whole tokens in turn, and gets each slot back when its token is spent. A pooled burst with a token for
 * each region can be spread: each region's base share is then some whole tokens.
 *
 * Thread: the owner's. Pure. Memory: in place. Units: limiter/strict/share.h. */
#ifndef HR_REGION_GLOBAL_STRICT_LEND_H
#define HR_REGION_GLOBAL_STRICT_LEND_H

#include <stdint.h>

#include "base/units.h"
#include "limiter/strict/share.h"
#include "region/global/strict/cap_link.h"
#include "region/global/strict/waterfill.h"

#define HR_LEND_SLOW_NS (5 * HR_NS_PER_S)

/* One limit, in one config epoch. */
struct hr_lend_rule {
    struct hr_share_scale scale;
    int64_t rate, depth; /* R and B */
    int64_t token;       /* units in one token */
    uint32_t reserve_permille;
    uint32_t count;                  /* regions */
    int64_t weights[HR_REGIONS_MAX]; /* 0: not a member in this epoch */
    bool skips_weightless;           /* ties between base shares are broken by hr_split_turn */
    bool is_pooled;
    bool lends_single_tokens; /* pooled and slow: no rate is lent, only whole tokens */
    bool is_spread;           /* pooled, and each region's base share is at least one token */
    bool is_slow;             /* an empty bucket takes longer than HR_LEND_SLOW_NS to fill */
};

/* The base shares of one counter. */
struct hr_lend_base_shares {
    int64_t rate[HR_REGIONS_MAX], depth[HR_REGIONS_MAX];
};

/* The parts of a counter's record, in one direction of a link. */
struct hr_lend_grant { /* from the lender */
    uint32_t number;   /* of the grant; 0: none yet */
    int64_t rate, depth;
    int64_t tokens;           /* that were in the slice; credited once for each number */
    uint64_t transfers;       /* total tokens transferred in this session, modulo 2^64 */
    uint64_t transfers_known; /* the part that the borrower has confirmed */
    bool wants_answer;        /* more may be in use than is granted; a raise needs only the link's ack */
};
struct hr_lend_answer {       /* from the borrower */
    uint32_t session, number; /* the grant that it answers */
    int64_t rate, depth;      /* in use: at most what was granted */
    int64_t tokens;           /* returned with depth, in total under this number */
    uint64_t transfers;       /* credited so far */
};
struct hr_lend_record {
    int64_t demand;
    bool asks;    /* the sender is in quarantine and needs an answer, even without a loan */
    bool is_full; /* the sender's bucket is full, so more rate would be wasted */
    bool has_grant, has_answer;
    struct hr_lend_grant grant;
    struct hr_lend_answer answer;
};

/* The loan to one region. */
struct hr_lend_loan {
    uint32_t boots, session;
    struct hr_lend_grant grant;      /* the latest */
    int64_t rate_top, depth_top;     /* the most that the borrower may be using */
    int64_t returned;                /* tokens returned under the grant's number */
    int64_t stale_rate, stale_depth; /* what its earlier boots may be using */
    hr_ns stale_until;
    hr_ns large_since, recalled_at, changed_at; /* HR_CAP_LONG_AGO: not set */
};

/* The loan from one region, and its last report. */
struct hr_lend_debt {
    uint32_t session, number;
    int64_t rate, depth;
    int64_t returned;
    uint64_t transfers;
    bool has_transfers; /* `transfers` is initialized */
    int64_t demand;
    bool is_full;
    uint32_t report; /* message number of that report */
};

/* The last record sent to a region. */
struct hr_lend_sent {
    struct hr_lend_record record;
    uint32_t message; /* its number; 0: nothing was sent to this boot of the peer */
    bool has_arrived; /* cached, since links forget acknowledgements */
    bool is_repeated;
    bool owes_grant, owes_answer; /* it carried them; later records do too until one is acknowledged */
    uint32_t session;             /* of the grant */
    hr_ns at;
    bool is_owed; /* the peer asked for an answer */
};

struct hr_lend {
    const struct hr_lend_rule *before, *rule; /* of the previous epoch and this one; the same once it is adopted */
    uint32_t epoch, epoch_done;
    uint32_t self;
    struct hr_share *share;
    struct hr_lend_base_shares base_shares_before, base_shares;
    int64_t demand;
    hr_ns demand_at;
    hr_ns needs_depth_until;  /* a request cost more than the bucket's depth */
    hr_ns quarantine_until;   /* loans of earlier boots may be in force until then; LONG_AGO: none */
    int64_t quarantine_depth; /* depth that is known not to be part of those loans */
    uint32_t grants_before;   /* new grants are numbered above this */
    uint32_t cleared;         /* a bit for each region that is known to hold none of those loans */
    struct hr_lend_loan loans[HR_REGIONS_MAX];
    struct hr_lend_debt debts[HR_REGIONS_MAX];
    struct hr_lend_sent sent[HR_REGIONS_MAX];
    int64_t turns[HR_REGIONS_MAX]; /* lends_single_tokens: each region's round-robin credit */
    int64_t own_tokens;            /* lends_single_tokens: tokens here that are assigned to this region */
};

/* `rate` per period and `burst` are as in limiter/policy/limit.h. `slack_permille` is how much all buckets may hold
 * above the burst. Weights are at most 2^31. */
struct hr_lend_numbers {
    uint64_t rate, period_ns, burst;
    uint32_t reserve_permille, slack_permille;
};
void hr_lend_rule_init(struct hr_lend_rule *rule, const struct hr_lend_numbers *numbers, uint32_t count,
                       const uint32_t *weights);

/* Spreads a pooled burst over all regions. This wastes some rate under full load, whenever a bucket is full. False if
 * it is not pooled, or has fewer tokens than regions. */
bool hr_lend_rule_spread(struct hr_lend_rule *rule);

/* How long an empty bucket takes to fill. */
hr_ns hr_lend_fill_ns(const struct hr_lend_rule *rule);

/* The depth that a region with this base share never lends. */
int64_t hr_lend_kept_of(const struct hr_lend_rule *rule, int64_t base_share);

/* Computes a counter's base shares. The hash decides which regions get the remainder. */
void hr_lend_base_shares_of(const struct hr_lend_rule *rule, uint64_t hash,
                            struct hr_lend_base_shares *ret_base_shares);

struct hr_lend_begin {
    const struct hr_lend_rule *before, *rule; /* of the previous epoch, and of this one */
    uint32_t self, epoch;
    bool is_adopted; /* all regions have adopted this epoch */
    uint64_t hash;
    struct hr_share *share; /* borrowed until demotion; its level is kept as far as it fits */
    hr_ns quarantine_until; /* HR_CAP_LONG_AGO: none */
    int64_t quarantine_depth;
    uint32_t grants_before; /* the highest grant number that a peer may remember of this counter */
};
void hr_lend_init(struct hr_lend *lend, const struct hr_lend_begin *begin, const struct hr_cap_context *context);

/* Starts a new epoch. The smaller of both base shares applies until all regions have lowered theirs. */
void hr_lend_adopt(struct hr_lend *lend, const struct hr_lend_rule *rule, uint32_t epoch, uint64_t hash,
                   const struct hr_cap_context *context);

/* Advances the bucket, loans and quarantine to now. Call it after advancing the links, and before the functions
 * below. */
void hr_lend_advance(struct hr_lend *lend, const struct hr_cap_context *context);

/* The counter has a new owner in region k, reached by `to`. Cut the old link and call hr_lend_advance first. */
void hr_lend_switch(struct hr_lend *lend, uint32_t k, const struct hr_cap_link *to, hr_ns now);

/* Processes a record, given the number and lending session of its message. A record out of this counter's range is
 * ignored. Returns true if the caller should move and send soon. */
bool hr_lend_receive(struct hr_lend *lend, uint32_t from, const struct hr_lend_record *record, uint32_t message,
                     uint32_t session, const struct hr_cap_context *context);

/* Makes the grants, recalls, returns and transfers that the current demands call for. */
void hr_lend_move(struct hr_lend *lend, const struct hr_cap_context *context);

/* Has the full state sent to the region again. */
void hr_lend_resend(struct hr_lend *lend, uint32_t to);

/* Fills the record to send in the message of that number. False if there is nothing to send. */
bool hr_lend_next_record(struct hr_lend *lend, uint32_t to, uint32_t message, const struct hr_cap_context *context,
                         struct hr_lend_record *ret_record);

/* True while the counter is active between regions. Otherwise its share is enough, and it may be demoted. */
bool hr_lend_is_hot(const struct hr_lend *lend, const struct hr_cap_context *context);

/* For an inactive counter: true if there is nothing to send and all that was sent is acknowledged. */
bool hr_lend_is_idle(const struct hr_lend *lend, const struct hr_cap_context *context);

/* Estimates from their reports what the other regions have spent and will keep, and stores that in the share. */
void hr_lend_estimate(const struct hr_lend *lend);

/* True if its loans leave the reserve intact under the epoch's smaller base share. */
bool hr_lend_is_low(const struct hr_lend *lend);

/* For the link's flags: true if the region has a loan, and if a recall of it is overdue. */
bool hr_lend_has_loan(const struct hr_lend *lend, uint32_t to);
bool hr_lend_is_stuck(const struct hr_lend *lend, uint32_t to, const struct hr_cap_context *context);

/* For status and the simulator. */
struct hr_lend_state {
    int64_t base_rate, reserve_rate, reserve_depth;
    int64_t lent_rate, lent_depth; /* that may be in use elsewhere; depth includes transfers in flight */
    int64_t borrowed_rate;
    bool is_quarantined;
};
struct hr_lend_state hr_lend_state(const struct hr_lend *lend);

#endif

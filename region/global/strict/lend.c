#include "region/global/strict/lend.h"

#include <stddef.h>

#include "base/assert.h"
#include "base/defect.h"
#include "region/global/strict/lend_state.h"

/* A pooled burst that takes SLOW_NS to fill and has at least SLOW_TOKENS is lent token by token. A slot is away until
 * its token is spent plus a round trip, which would tie up too much of a smaller or faster burst. */
#define SLOW_NS HR_NS_PER_S
#define SLOW_TOKENS 4

void hr_lend_rule_init(struct hr_lend_rule *rule, const struct hr_lend_numbers *numbers, uint32_t count,
                       const uint32_t *weights)
{
    hr_assert(count <= HR_REGIONS_MAX);
    hr_assert(numbers->reserve_permille <= 1000);
    uint32_t shift = hr_share_shift(numbers->rate, numbers->burst);
    *rule = (struct hr_lend_rule){
        .scale = {.period_ns = numbers->period_ns, .shift = shift},
        .rate = (int64_t)(numbers->rate << shift),
        .depth = (int64_t)(numbers->burst << shift),
        .token = INT64_C(1) << shift,
        .reserve_permille = numbers->reserve_permille,
        .count = count,
    };
    rule->depth += hr_mul_div(rule->depth, numbers->slack_permille, 1000);
    int64_t sum = 0;
    for (uint32_t k = 0; k < count; k++) {
        rule->weights[k] = weights[k];
        sum += weights[k];
    }
    hr_assert(sum > 0);
    for (uint32_t k = 0; k < count; k++) {
        rule->is_pooled |= weights[k] > 0 && hr_mul_div(rule->depth, weights[k], sum) < 2 * rule->token;
    }
    rule->is_slow = hr_lend_fill_ns(rule) > HR_LEND_SLOW_NS;
    if (rule->is_pooled) {
        rule->reserve_permille = 0;
        rule->lends_single_tokens = rule->depth >= SLOW_TOKENS * rule->token && hr_lend_fill_ns(rule) >= SLOW_NS;
    }
}

hr_ns hr_lend_fill_ns(const struct hr_lend_rule *rule)
{
    return hr_mul_div(rule->depth, (int64_t)rule->scale.period_ns, hr_max(1, rule->rate));
}

bool hr_lend_rule_spread(struct hr_lend_rule *rule)
{
    int64_t members = hr_count_members(rule->count, rule->weights);
    rule->is_spread = rule->is_pooled && members > 1 && rule->depth / rule->token >= members;
    rule->lends_single_tokens &= !rule->is_spread;
    return rule->is_spread;
}

/* The region that holds a pooled burst: chosen by the hash, in proportion to the weights. */
static uint32_t pool_region(const struct hr_lend_rule *rule, uint64_t hash)
{
    uint64_t sum = 0;
    for (uint32_t k = 0; k < rule->count; k++) {
        sum += (uint64_t)rule->weights[k];
    }
    uint64_t at = sum == 0 ? 0 : hash % sum;
    uint32_t k = 0;
    while (k + 1 < rule->count && at >= (uint64_t)rule->weights[k]) {
        at -= (uint64_t)rule->weights[k++];
    }
    return k;
}

void hr_lend_base_shares_of(const struct hr_lend_rule *rule, uint64_t hash, struct hr_lend_base_shares *ret_base_shares)
{
    uint64_t turn = rule->skips_weightless ? hr_split_turn(rule->count, rule->weights, hash) : hash;
    *ret_base_shares = (struct hr_lend_base_shares){{0}, {0}};
    if (rule->is_spread) { /* the rate follows the tokens, so that all buckets fill in the same time */
        hr_split_one_each(rule->count, rule->weights, rule->depth / rule->token, turn, ret_base_shares->depth);
        hr_split(rule->count, ret_base_shares->depth, rule->rate, turn, ret_base_shares->rate);
        for (uint32_t k = 0; k < rule->count; k++) {
            ret_base_shares->depth[k] *= rule->token;
        }
        return;
    }
    if (rule->is_pooled) {
        uint32_t region = pool_region(rule, hash);
        ret_base_shares->rate[region] = rule->rate;
        ret_base_shares->depth[region] = rule->depth;
        return;
    }
    hr_split(rule->count, rule->weights, rule->rate, turn, ret_base_shares->rate);
    hr_split(rule->count, rule->weights, rule->depth, turn, ret_base_shares->depth);
}

int64_t hr_lend_base_rate(const struct hr_lend *lend, uint32_t region)
{
    int64_t now = lend->base_shares.rate[region];
    bool is_done = lend->epoch_done == lend->epoch || hr_defect(EPOCH_EARLY);
    return is_done ? now : hr_min(now, lend->base_shares_before.rate[region]);
}

int64_t hr_lend_base_depth(const struct hr_lend *lend)
{
    int64_t now = lend->base_shares.depth[lend->self];
    bool is_done = lend->epoch_done == lend->epoch || hr_defect(EPOCH_EARLY);
    return is_done ? now : hr_min(now, lend->base_shares_before.depth[lend->self]);
}

int64_t hr_lend_reserve(const struct hr_lend *lend)
{
    return hr_mul_div(hr_lend_base_rate(lend, lend->self), lend->rule->reserve_permille, 1000);
}

/* The depth, with its tokens, that is never lent: at least one token. */
int64_t hr_lend_kept_of(const struct hr_lend_rule *rule, int64_t base_share)
{
    if (rule->is_pooled) {
        return 0;
    }
    int64_t kept = hr_max(hr_mul_div(base_share, rule->reserve_permille, 1000), rule->token);
    return hr_min(base_share, hr_max(kept, hr_min(base_share / 2, 8 * rule->token)));
}

int64_t hr_lend_kept(const struct hr_lend *lend)
{
    return hr_lend_kept_of(lend->rule, hr_lend_base_depth(lend));
}

/* Depth that is kept out of loans to back transfers in flight: about one second of overflow. */
int64_t hr_lend_room(const struct hr_lend *lend, const struct hr_cap_times *times)
{
    if (lend->rule->is_pooled) {
        return 0;
    }
    int64_t base_share = hr_lend_base_rate(lend, lend->self);
    int64_t flow = hr_max(hr_lend_reserve(lend), base_share / 5);
    int64_t while_ns = hr_max(2 * times->tick, HR_NS_PER_S);
    int64_t surplus = hr_mul_div(flow, while_ns, (int64_t)lend->rule->scale.period_ns) + lend->rule->token;
    return hr_max(0, hr_min(surplus, (hr_lend_base_depth(lend) - hr_lend_kept(lend)) / 2));
}

bool hr_lend_is_full(const struct hr_lend *lend)
{
    const struct hr_share *share = lend->share;
    int64_t slack = lend->rule->is_pooled ? 0 : share->size.depth / 8; /* with few tokens the last one counts */
    return share->size.depth >= lend->rule->token && share->level >= share->size.depth - slack;
}

int64_t hr_lend_in_flight(const struct hr_lend_loan *loan)
{
    return (int64_t)(loan->grant.transfers - loan->grant.transfers_known);
}

struct hr_bucket_size hr_lend_lent(const struct hr_lend *lend)
{
    struct hr_bucket_size lent = {0, 0};
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        const struct hr_lend_loan *loan = &lend->loans[k];
        hr_assert(loan->grant.rate <= loan->rate_top);
        hr_assert(loan->grant.depth <= loan->depth_top);
        hr_assert(hr_lend_in_flight(loan) >= 0);
        lent.refill += loan->rate_top + loan->stale_rate;
        lent.depth += loan->depth_top + loan->stale_depth;
        lent.depth += hr_defect(TRANSFER_UNBACKED) ? 0 : hr_lend_in_flight(loan);
    }
    return lent;
}

/* The part of the base share that no other region may be using. */
static struct hr_bucket_size own_size(const struct hr_lend *lend)
{
    struct hr_bucket_size lent = hr_lend_lent(lend);
    int64_t rate = hr_lend_base_rate(lend, lend->self) - lent.refill;
    int64_t depth = hr_lend_base_depth(lend) - lent.depth;
    if (lend->quarantine_until != HR_CAP_LONG_AGO) {
        rate = hr_min(rate, hr_lend_reserve(lend));
        depth = hr_min(depth, hr_max(hr_lend_kept(lend), lend->quarantine_depth));
    }
    return (struct hr_bucket_size){hr_max(0, rate), hr_max(0, depth)};
}

/* Sizes the bucket from the loans in force. When the first lease ends, the bucket falls back to its own part until the
 * next call, which errs on the low side. */
void hr_lend_resize(struct hr_lend *lend, const struct hr_cap_context *context)
{
    hr_assert(lend->share->level >= 0);
    struct hr_bucket_size own = own_size(lend), size = own;
    hr_ns lapse_at = INT64_MAX;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        const struct hr_lend_debt *debt = &lend->debts[k];
        if (debt->rate > 0 || debt->depth > 0) {
            size.refill += debt->rate;
            size.depth += debt->depth;
            lapse_at = hr_min(lapse_at, context->links[k]->lease_until);
        }
    }
    hr_share_resize(lend->share, size, own, lapse_at);
    lend->share->low = size.depth / 2;
}

void hr_lend_init(struct hr_lend *lend, const struct hr_lend_begin *begin, const struct hr_cap_context *context)
{
    *lend = (struct hr_lend){
        .before = begin->before,
        .rule = begin->rule,
        .epoch = begin->epoch,
        .epoch_done = begin->is_adopted ? begin->epoch : begin->epoch - 1,
        .self = begin->self,
        .share = begin->share,
        .demand_at = context->now,
        .quarantine_until = hr_defect(NO_QUARANTINE) ? HR_CAP_LONG_AGO : begin->quarantine_until,
        .quarantine_depth = begin->quarantine_depth,
        .grants_before = begin->grants_before,
    };
    hr_lend_base_shares_of(begin->rule, begin->hash, &lend->base_shares);
    hr_lend_base_shares_of(begin->before, begin->hash, &lend->base_shares_before);
    for (uint32_t k = 0; k < begin->rule->count; k++) {
        struct hr_lend_loan *loan = &lend->loans[k];
        loan->stale_until = loan->large_since = loan->recalled_at = loan->changed_at = HR_CAP_LONG_AGO;
        lend->sent[k].at = HR_CAP_LONG_AGO;
        if (context->links[k] != NULL) {
            loan->boots = context->links[k]->boots;
            loan->session = context->links[k]->session;
        }
    }
    hr_lend_resize(lend, context);
}

void hr_lend_adopt(struct hr_lend *lend, const struct hr_lend_rule *rule, uint32_t epoch, uint64_t hash,
                   const struct hr_cap_context *context)
{
    hr_assert(epoch > lend->epoch);
    hr_assert(lend->epoch_done == lend->epoch);
    hr_assert(rule->scale.period_ns == lend->rule->scale.period_ns);
    hr_assert(rule->scale.shift == lend->rule->scale.shift);
    lend->before = lend->rule;
    lend->base_shares_before = lend->base_shares;
    lend->rule = rule;
    lend->epoch = epoch;
    hr_lend_base_shares_of(rule, hash, &lend->base_shares);
    hr_lend_advance(lend, context);
    hr_lend_resize(lend, context);
}

/* Ends the session's loan. What the borrower may still be using stays charged until it has certainly lapsed. */
static void end_loan(struct hr_lend_loan *loan, const struct hr_cap_link *link, hr_ns now)
{
    if (link->stale_until >= now && !hr_defect(STALE_DROPPED)) {
        loan->stale_rate += loan->rate_top;
        loan->stale_depth += loan->depth_top + hr_lend_in_flight(loan);
        loan->stale_until = hr_max(loan->stale_until, link->stale_until);
    }
    loan->session = link->session;
    loan->grant = (struct hr_lend_grant){0};
    loan->rate_top = loan->depth_top = loan->returned = 0;
    loan->large_since = loan->recalled_at = HR_CAP_LONG_AGO;
}

/* A new boot of the peer holds no loans and knows no earlier records. */
static void reset_for_new_boot(struct hr_lend *lend, uint32_t k, const struct hr_cap_link *link)
{
    lend->loans[k].boots = link->boots;
    lend->debts[k] = (struct hr_lend_debt){0};
    lend->sent[k] = (struct hr_lend_sent){.at = HR_CAP_LONG_AGO};
}

void hr_lend_switch(struct hr_lend *lend, uint32_t k, const struct hr_cap_link *to, hr_ns now)
{
    end_loan(&lend->loans[k], to, now);
    reset_for_new_boot(lend, k, to);
}

/* Applies changes of the link's session, boot and lease. */
static void follow(struct hr_lend *lend, uint32_t k, const struct hr_cap_link *link, hr_ns now)
{
    struct hr_lend_loan *loan = &lend->loans[k];
    struct hr_lend_debt *debt = &lend->debts[k];
    if (link->session != loan->session) {
        end_loan(loan, link, now);
    }
    if (link->boots != loan->boots) {
        reset_for_new_boot(lend, k, link);
    }
    if (loan->stale_until != HR_CAP_LONG_AGO && now > loan->stale_until) {
        loan->stale_rate = loan->stale_depth = 0;
        loan->stale_until = HR_CAP_LONG_AGO;
    }
    if (debt->session != link->peer_session) {
        *debt = (struct hr_lend_debt){
            .session = link->peer_session, .demand = debt->demand, .is_full = debt->is_full, .report = debt->report};
    }
    if (!hr_cap_link_may_use(link, now)) {
        debt->rate = debt->depth = debt->returned = 0;
        if (hr_defect(LEASE_REVIVES)) {
            debt->number = 0;
        }
    }
}

void hr_lend_advance(struct hr_lend *lend, const struct hr_cap_context *context)
{
    hr_share_advance(lend->share, &lend->rule->scale, context->now);
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        if (context->links[k] != NULL) {
            follow(lend, k, context->links[k], context->now);
        }
    }
    if (lend->quarantine_until != HR_CAP_LONG_AGO && context->now >= lend->quarantine_until) {
        lend->quarantine_until = HR_CAP_LONG_AGO;
    }
    hr_lend_resize(lend, context);
}

static bool is_in_range(const struct hr_lend *lend, const struct hr_lend_record *record)
{
    int64_t rate = hr_max(lend->rule->rate, lend->before->rate), depth = hr_max(lend->rule->depth, lend->before->depth);
    const struct hr_lend_grant *grant = &record->grant;
    const struct hr_lend_answer *answer = &record->answer;
    return record->demand <= rate && grant->rate <= rate && grant->depth <= depth && grant->tokens <= depth &&
           answer->rate <= rate && answer->depth <= depth && answer->tokens <= depth;
}

/* A grant that wants no answer is accepted in full, which the lender learns from the link's acknowledgement. Records
 * that implicit answer as sent, so that only later changes cause a record. */
static void accept_silently(const struct hr_lend_debt *debt, const struct hr_lend_grant *grant,
                            struct hr_lend_answer *known)
{
    if (grant->wants_answer) {
        return;
    }
    *known = (struct hr_lend_answer){
        .session = debt->session,
        .number = debt->number,
        .rate = debt->rate,
        .depth = debt->depth,
        .transfers = known->session == debt->session ? known->transfers : debt->transfers,
    };
}

/* The borrower's side. */
static void accept_grant(struct hr_lend *lend, uint32_t from, const struct hr_lend_grant *grant,
                         const struct hr_cap_context *context)
{
    hr_assert(hr_cap_link_may_use(context->links[from], context->now));
    struct hr_lend_debt *debt = &lend->debts[from];
    int64_t deeper = grant->depth - debt->depth; /* NOLINT(clang-analyzer-deadcode.DeadStores): for a defect */
    bool is_newer = grant->number > debt->number;
    if (is_newer || (hr_defect(GRANT_OLDER) && grant->number != 0)) {
        if (is_newer) {
            debt->number = grant->number;
        }
        debt->rate = grant->rate;
        debt->depth = grant->depth;
        debt->returned = 0;
        hr_lend_resize(lend, context);
        hr_share_add(lend->share, is_newer ? grant->tokens : 0);
        hr_share_add(lend->share, hr_defect(DEPTH_FULL) && deeper > 0 ? deeper : 0);
    }
    /* If one side has lost the counter's earlier state, count transfers from what the lender has confirmed. */
    if (!debt->has_transfers || (is_newer && (int64_t)(grant->transfers - debt->transfers) < 0)) {
        debt->has_transfers = true;
        debt->transfers = grant->transfers_known;
    }
    if (is_newer) {
        accept_silently(debt, grant, &lend->sent[from].record.answer);
    }
    int64_t transfer = (int64_t)(grant->transfers - debt->transfers);
    if (transfer > 0) {
        hr_share_add(lend->share, transfer);
        debt->transfers = grant->transfers;
    } else if (hr_defect(TRANSFER_TWICE)) {
        hr_share_add(lend->share, (int64_t)(grant->transfers / 10));
    }
}

/* The lender's side: the answer says what the borrower may still use. */
static void accept_answer(struct hr_lend *lend, struct hr_lend_loan *loan, const struct hr_lend_answer *answer,
                          const struct hr_cap_context *context)
{
    struct hr_lend_grant *grant = &loan->grant;
    int64_t credited = (int64_t)(answer->transfers - grant->transfers_known);
    if (credited > 0 && credited <= hr_lend_in_flight(loan)) {
        grant->transfers_known = answer->transfers;
    }
    if (answer->number == grant->number && grant->number != 0) {
        loan->rate_top = hr_min(loan->rate_top, answer->rate);
        loan->depth_top = hr_min(loan->depth_top, answer->depth);
        grant->rate = hr_min(grant->rate, answer->rate);
        grant->depth = hr_min(grant->depth, answer->depth);
        grant->tokens = 0;
    }
    hr_lend_resize(lend, context);
    if (answer->number == grant->number && answer->tokens > loan->returned) {
        hr_share_add(lend->share, answer->tokens - loan->returned);
        loan->returned = answer->tokens;
    }
}

/* A peer that answers this boot holds no loan of the previous one. If it is established, no earlier boot of the peer
 * holds one either. */
static void end_quarantine(struct hr_lend *lend, uint32_t from, const struct hr_cap_context *context)
{
    if (lend->quarantine_until == HR_CAP_LONG_AGO) {
        return;
    }
    if (context->links[from]->peer_is_established || hr_defect(QUARANTINE_SHORT)) {
        lend->cleared |= 1U << from;
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        if (k != lend->self && (lend->cleared >> k & 1) == 0) { /* regions of weight 0 too: they may have borrowed */
            return;
        }
    }
    lend->quarantine_until = HR_CAP_LONG_AGO;
    hr_lend_resize(lend, context);
}

bool hr_lend_receive(struct hr_lend *lend, uint32_t from, const struct hr_lend_record *record, uint32_t message,
                     uint32_t session, const struct hr_cap_context *context)
{
    hr_assert(from != lend->self);
    struct hr_lend_debt *debt = &lend->debts[from];
    struct hr_lend_loan *loan = &lend->loans[from];
    const struct hr_cap_link *link = context->links[from];
    if (!is_in_range(lend, record)) {
        return false;
    }
    bool is_news = message > debt->report;
    if (is_news) {
        debt->report = message;
        debt->demand = record->demand;
        debt->is_full = record->is_full;
    }
    if (record->has_grant && session == debt->session && hr_cap_link_may_use(link, context->now)) {
        accept_grant(lend, from, &record->grant, context);
    }
    if (record->has_answer && record->answer.session == loan->session) {
        accept_answer(lend, loan, &record->answer, context);
    }
    lend->sent[from].is_owed |= record->asks;
    end_quarantine(lend, from, context);
    return is_news;
}

void hr_lend_resend(struct hr_lend *lend, uint32_t to)
{
    lend->sent[to] = (struct hr_lend_sent){.at = HR_CAP_LONG_AGO, .is_owed = true};
}

/* Estimates a region's level from its demand and is_full, since levels are not reported. */
static int64_t level_at(const struct hr_lend *lend, uint32_t k, int64_t depth, int64_t kept)
{
    const struct hr_lend_debt *debt = &lend->debts[k];
    if (debt->report == 0 || (debt->is_full && debt->transfers == 0)) {
        return depth;
    }
    if (debt->demand >= lend->base_shares.rate[k]) {
        return 0;
    }
    bool has_lent = debt->number != 0 || debt->transfers != 0;
    return has_lent || lend->rule->is_pooled ? hr_min(depth, kept) : depth / 2;
}

void hr_lend_estimate(const struct hr_lend *lend)
{
    struct hr_share *share = lend->share;
    int64_t spent = 0, all_kept = 0;
    bool has_report = false;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        if (k != lend->self) {
            int64_t depth = hr_max(0, lend->base_shares.depth[k] - lend->debts[k].depth + lend->loans[k].depth_top);
            int64_t kept = hr_lend_kept_of(lend->rule, lend->base_shares.depth[k]),
                    level = level_at(lend, k, depth, kept);
            spent += depth - level;
            all_kept += hr_min(level, kept);
            has_report |= lend->debts[k].report != 0;
        }
    }
    if (has_report) {
        share->elsewhere = (struct hr_elsewhere){spent, all_kept, share->at, share->elsewhere.loan_ms};
    }
}

bool hr_lend_is_low(const struct hr_lend *lend)
{
    struct hr_bucket_size lent = hr_lend_lent(lend);
    return lend->quarantine_until == HR_CAP_LONG_AGO &&
           lent.refill <= hr_lend_base_rate(lend, lend->self) - hr_lend_reserve(lend) &&
           lent.depth <= hr_lend_base_depth(lend) - hr_lend_kept(lend);
}

bool hr_lend_has_loan(const struct hr_lend *lend, uint32_t to)
{
    const struct hr_lend_loan *loan = &lend->loans[to];
    return loan->rate_top > 0 || loan->depth_top > 0 || hr_lend_in_flight(loan) > 0;
}

bool hr_lend_is_stuck(const struct hr_lend *lend, uint32_t to, const struct hr_cap_context *context)
{
    const struct hr_lend_loan *loan = &lend->loans[to];
    bool is_recalled = loan->rate_top > loan->grant.rate || loan->depth_top > loan->grant.depth;
    return is_recalled && context->now - loan->recalled_at > context->times->lease / 2;
}

struct hr_lend_state hr_lend_state(const struct hr_lend *lend)
{
    struct hr_bucket_size lent = hr_lend_lent(lend);
    struct hr_lend_state state = {
        .base_rate = hr_lend_base_rate(lend, lend->self),
        .reserve_rate = hr_lend_reserve(lend),
        .reserve_depth = hr_lend_kept(lend),
        .lent_rate = lent.refill,
        .lent_depth = lent.depth,
        .is_quarantined = lend->quarantine_until != HR_CAP_LONG_AGO,
    };
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        state.borrowed_rate += lend->debts[k].rate;
    }
    return state;
}

/* Pooled buckets, which have too few tokens to split: decides which regions hold the tokens. */
#include <string.h>

#include "region/global/strict/lend_state.h"

/* A demand up to this counts as none. */
static int64_t least_claim(const struct hr_lend *lend)
{
    return lend->rule->rate / 16;
}

/* True if several regions can hold tokens. */
static bool is_dealt_out(const struct hr_lend *lend)
{
    return lend->rule->depth >= 2 * lend->rule->token;
}

/* ---- fast buckets: rate follows depth ---- */

/* Assigns depth in whole tokens: one to each region with demand, the largest first, and the rest in proportion. A
 * current holder's claim counts 1.5 times, so that tokens do not oscillate. */
static void deal_depth(const struct hr_lend *lend, const int64_t *fair, int64_t *ret_tokens)
{
    const struct hr_lend_rule *rule = lend->rule;
    int64_t left = hr_lend_base_depth(lend) / rule->token, claims[HR_REGIONS_MAX] = {0}, more[HR_REGIONS_MAX];
    for (uint32_t k = 0; k < rule->count; k++) {
        bool holds = k == lend->self ? lend->share->size.depth >= rule->token : lend->loans[k].depth_top >= rule->token;
        claims[k] = fair[k] <= least_claim(lend) ? 0 : fair[k] + (holds ? fair[k] / 2 : 0);
        ret_tokens[k] = 0;
    }
    for (; left > 0; left--) {
        uint32_t best = 0;
        for (uint32_t k = 1; k < rule->count; k++) {
            if (claims[k] > claims[best]) {
                best = k;
            }
        }
        if (claims[best] <= 0) {
            break;
        }
        ret_tokens[best] = 1;
        claims[best] = 0;
    }
    for (uint32_t k = 0; k < rule->count; k++) {
        more[k] = ret_tokens[k] > 0 ? fair[k] : 0;
    }
    int64_t parts[HR_REGIONS_MAX];
    hr_split(rule->count, more, left, 0, parts);
    for (uint32_t k = 0; k < rule->count; k++) {
        ret_tokens[k] += parts[k];
    }
}

/* Splits the rate among the holders whose buckets are not full. The holder of a single token gets it even when full. */
static void target_rates(const struct hr_lend *lend, const int64_t *fair, const int64_t *tokens,
                         struct hr_lend_target *target)
{
    int64_t holders[HR_REGIONS_MAX];
    bool any = false;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        bool has_room = !(k == lend->self ? hr_lend_is_full(lend) : lend->debts[k].is_full);
        holders[k] = tokens[k] > 0 && has_room ? fair[k] : 0;
        any |= holders[k] > 0;
    }
    for (uint32_t k = 0; k < lend->rule->count && !any && !is_dealt_out(lend); k++) {
        holders[k] = tokens[k] > 0 ? fair[k] : 0;
    }
    hr_split(lend->rule->count, holders, hr_lend_base_rate(lend, lend->self), 0, target->rate);
}

/* ---- slow buckets: one region refills, and lends whole tokens ---- */

/* Weighted round robin over the claims. HR_REGIONS_MAX if there are none. */
static uint32_t next_in_turn(struct hr_lend *lend, const int64_t *claims)
{
    uint32_t best = HR_REGIONS_MAX;
    int64_t all = 0;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        all += claims[k];
        lend->turns[k] += claims[k];
        if (claims[k] > 0 && (best == HR_REGIONS_MAX || lend->turns[k] > lend->turns[best])) {
            best = k;
        }
    }
    if (best != HR_REGIONS_MAX) {
        lend->turns[best] -= all;
    }
    return best;
}

/* Each region's claim on the next token: 0 if it holds its part of the burst already, and at least one token. */
static void claims_of(const struct hr_lend *lend, const int64_t *fair, const int64_t *tokens, int64_t *ret_claims)
{
    int64_t all = 0, depth = hr_lend_base_depth(lend) / lend->rule->token;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        ret_claims[k] = fair[k] <= least_claim(lend) ? 0 : fair[k];
        all += ret_claims[k];
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        bool has_part = tokens[k] > 0 && tokens[k] >= hr_mul_div(depth, ret_claims[k], hr_max(1, all));
        if (has_part) {
            ret_claims[k] = 0;
        }
    }
}

/* Regions keep the tokens that they hold, unless the burst has shrunk. Returns the number of free slots. */
static int64_t keep_held(struct hr_lend *lend, int64_t *ret_tokens)
{
    int64_t token = lend->rule->token, left = hr_lend_base_depth(lend) / token;
    lend->own_tokens = hr_min(lend->own_tokens, lend->share->level / token);
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        int64_t held = k == lend->self ? lend->own_tokens : lend->loans[k].depth_top / token;
        ret_tokens[k] = hr_min(held, left);
        left -= ret_tokens[k];
    }
    return left;
}

static void deal_tokens(struct hr_lend *lend, const int64_t *fair, int64_t *ret_tokens)
{
    int64_t left = keep_held(lend, ret_tokens), claims[HR_REGIONS_MAX] = {0};
    int64_t free = hr_min(left, lend->share->level / lend->rule->token - lend->own_tokens);
    for (; free > 0; free--) {
        claims_of(lend, fair, ret_tokens, claims);
        uint32_t k = next_in_turn(lend, claims);
        if (k == HR_REGIONS_MAX) {
            break;
        }
        ret_tokens[k]++;
    }
    lend->own_tokens = ret_tokens[lend->self];
}

/* ---- spread buckets: every base share has some tokens ---- */

/* A region keeps its base share unless its demand is at most a quarter of it. Then it lends all of it, each token with
 * its rate, to the regions whose demand exceeds theirs. */
static void lend_base_share(const struct hr_lend *lend, const int64_t *fair, int64_t *ret_tokens,
                            struct hr_lend_target *target)
{
    uint32_t count = lend->rule->count;
    int64_t lacks[HR_REGIONS_MAX] = {0}, base_share = hr_lend_base_rate(lend, lend->self);
    for (uint32_t k = 0; k < count && lend->demand <= base_share / 4; k++) {
        bool asks_more = k != lend->self && lend->debts[k].demand > lend->base_shares.rate[k];
        lacks[k] = asks_more ? hr_max(0, fair[k] - lend->base_shares.rate[k]) : 0;
        lacks[k] += lend->loans[k].depth_top > 0 ? lacks[k] / 2 : 0; /* so that tokens do not oscillate */
    }
    hr_split(count, lacks, hr_lend_base_depth(lend) / lend->rule->token, lend->self, ret_tokens);
    hr_split(count, ret_tokens, base_share, 0, target->rate);
}

void hr_lend_target_pooled(struct hr_lend *lend, const int64_t *fair, struct hr_lend_target *target)
{
    int64_t tokens[HR_REGIONS_MAX];
    memset(target->rate, 0, sizeof target->rate);
    if (lend->rule->is_spread) {
        lend_base_share(lend, fair, tokens, target);
    } else if (lend->rule->lends_single_tokens) {
        deal_tokens(lend, fair, tokens);
    } else {
        deal_depth(lend, fair, tokens);
        target_rates(lend, fair, tokens, target);
    }
    target->rate[lend->self] = 0;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        target->depth[k] = k == lend->self ? 0 : tokens[k] * lend->rule->token;
    }
}

struct hr_bucket_size hr_lend_keep_pooled(const struct hr_lend *lend, const struct hr_lend_debt *debt)
{
    int64_t token = lend->rule->token;
    if (lend->demand <= least_claim(lend)) {
        return (struct hr_bucket_size){0, 0};
    }
    if (lend->rule->lends_single_tokens) { /* an empty slot is useful only to the lender */
        return (struct hr_bucket_size){0, hr_min(debt->depth, lend->share->level / token * token)};
    }
    bool others_need_rate = is_dealt_out(lend) && !lend->rule->is_spread;
    return (struct hr_bucket_size){hr_lend_is_full(lend) && others_need_rate ? 0 : debt->rate, debt->depth};
}

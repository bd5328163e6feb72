#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/u128.h"
#include "region/global/strict/lend_plan.h"
#include "region/global/strict/lend_state.h"

/* Demand is averaged over 150 ms, or over the time of four tokens if that is longer. */
#define AVERAGE_NS (150 * HR_NS_PER_MS)

/* The minimum interval between samples of demand. */
#define SAMPLE_NS (10 * HR_NS_PER_MS)

static hr_ns average_ns(const struct hr_lend *lend)
{
    const struct hr_lend_rule *rule = lend->rule;
    return hr_max(AVERAGE_NS, hr_mul_div((int64_t)rule->scale.period_ns, 4 * rule->token, rule->rate));
}

/* The random error of a measured rate. A count of n tokens in twice the averaging time has a standard deviation of
 * sqrt(n). Two deviations, as a rate:
 * 2 sqrt(rate x token x P / (2 x average)) = 2 sqrt(rate) sqrt(token) sqrt(P / (2 x average)). */
static int64_t noise_of(const struct hr_lend *lend, int64_t rate)
{
    int64_t average = 2 * average_ns(lend);
    int64_t ratio_q16 = hr_mul_div((int64_t)lend->rule->scale.period_ns, 1 << 16, average);
    int64_t scale_q8 = (int64_t)(hr_isqrt((uint64_t)ratio_q16) * hr_isqrt((uint64_t)lend->rule->token));
    return hr_mul_div((int64_t)hr_isqrt((uint64_t)rate), 2 * scale_q8, 1 << 8);
}

/* Rounds down by less than 1/2048 of the limit, since round numbers encode in fewer bytes. */
static int64_t round_down(const struct hr_lend *lend, int64_t amount)
{
    int64_t grain = 1, least = hr_min(lend->rule->rate, lend->rule->depth) / 2048;
    while (grain <= least / 16) {
        grain *= 16;
    }
    return amount > 0 ? amount - amount % grain : amount;
}

/* After a request that exceeds a full bucket, more depth is wanted for this long: usually until its retry. */
#define DEPTH_NEEDED_NS (3 * HR_NS_PER_S)

/* demand = (demand x average + units requested in dt) / (average + dt), at most the whole rate. A nearly full bucket
 * shows that its rate suffices, unless a request exceeded its depth, which only comes with rate. */
static void sample_demand(struct hr_lend *lend, hr_ns now)
{
    struct hr_share *share = lend->share;
    hr_ns dt = now - lend->demand_at, average = average_ns(lend);
    if (dt < SAMPLE_NS) {
        return;
    }
    struct hr_u128 sum = hr_u128_mul((uint64_t)lend->demand, (uint64_t)average);
    sum = hr_u128_add(sum, hr_u128_mul((uint64_t)share->asked, lend->rule->scale.period_ns));
    sum = hr_u128_div(sum, (uint64_t)(average + dt));
    lend->demand = (int64_t)hr_u128_saturate(sum, (uint64_t)lend->rule->rate);
    lend->demand_at = now;
    /* The average of a slow bucket takes minutes to rise: one that runs dry asks for all it can get at once. */
    bool is_low = share->asked > 0 && !lend->rule->is_pooled && share->level < share->size.depth / 4;
    if (lend->rule->is_slow && (share->was_denied || is_low)) {
        lend->demand = lend->rule->rate;
    }
    share->asked = 0;
    share->was_denied = false;
    bool is_full = hr_lend_is_full(lend) && !lend->rule->is_pooled;
    if (share->was_exceeded && is_full) {
        lend->needs_depth_until = now + DEPTH_NEEDED_NS;
    }
    share->was_exceeded = false;
    if (now < lend->needs_depth_until) {
        lend->demand = lend->rule->rate;
    } else if (is_full) {
        lend->demand = hr_min(lend->demand, hr_max(share->size.refill, hr_lend_base_rate(lend, lend->self)));
    }
}

static bool is_in_reach(const struct hr_lend *lend, uint32_t k, const struct hr_cap_context *context)
{
    const struct hr_cap_link *link = context->links[k];
    return k != lend->self && link != NULL && hr_cap_link_is_up(link, context->times, context->now);
}

static void view_of(const struct hr_lend *lend, const struct hr_cap_context *context, struct hr_lend_view *ret_view)
{
    *ret_view = (struct hr_lend_view){
        .count = lend->rule->count,
        .self = lend->self,
        .reserve_permille = lend->rule->reserve_permille,
    };
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        ret_view->weights[k] = lend->rule->weights[k];
        if (k == lend->self || is_in_reach(lend, k, context)) {
            ret_view->base_shares[k] = hr_lend_base_rate(lend, k);
            ret_view->demands[k] = k == lend->self ? lend->demand : lend->debts[k].demand;
        }
    }
}

/* Lends the same fraction of the lendable depth as of the lendable rate. */
static void target_depth(const struct hr_lend *lend, const struct hr_cap_times *times, struct hr_lend_target *target)
{
    int64_t rate_max = hr_lend_base_rate(lend, lend->self) - hr_lend_reserve(lend), sum = 0;
    int64_t depth_max = hr_lend_base_depth(lend) - hr_lend_kept(lend) - hr_lend_room(lend, times);
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        sum += target->rate[k];
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        if (sum > rate_max) {
            target->rate[k] = hr_mul_div(target->rate[k], hr_max(0, rate_max), sum);
        }
        target->depth[k] = rate_max > 0 ? hr_mul_div(target->rate[k], hr_max(0, depth_max), rate_max) : 0;
    }
}

void hr_lend_target(struct hr_lend *lend, const struct hr_cap_context *context, struct hr_lend_target *ret_target)
{
    struct hr_lend_view view;
    struct hr_lend_plan plan;
    view_of(lend, context, &view);
    hr_lend_plan(&view, &plan);
    memset(ret_target, 0, sizeof *ret_target);
    memcpy(ret_target->rate, plan.gives, sizeof plan.gives);
    memcpy(ret_target->gets, plan.gets, sizeof plan.gets);
    memcpy(ret_target->shortage, plan.shortage, sizeof plan.shortage);
    if (lend->rule->is_pooled) {
        hr_lend_target_pooled(lend, plan.fair, ret_target);
    } else {
        target_depth(lend, context->times, ret_target);
    }
}

/* True if the loan has not changed lately. Small changes wait for that; large ones are made at once. */
static bool is_stable(const struct hr_lend *lend, const struct hr_lend_loan *loan, hr_ns now)
{
    hr_ns token_ns = hr_mul_div((int64_t)lend->rule->scale.period_ns, 2 * lend->rule->token, lend->rule->rate);
    return now - loan->changed_at > hr_max(HR_NS_PER_S, token_ns);
}

static int64_t large_change(const struct hr_lend *lend)
{
    int64_t base_share = hr_lend_base_rate(lend, lend->self);
    return hr_max(base_share / 16, hr_min(noise_of(lend, lend->demand), base_share / 4));
}

static bool is_too_large(const struct hr_lend *lend, const struct hr_lend_loan *loan, int64_t want, int64_t want_depth,
                         hr_ns now)
{
    int64_t base_share = hr_lend_base_rate(lend, lend->self), rate = loan->grant.rate;
    if (lend->rule->is_pooled) {
        bool is_uneven = is_stable(lend, loan, now) && want + base_share / 16 < rate;
        return want_depth < loan->grant.depth || (want == 0 && rate > 0) || is_uneven;
    }
    int64_t band =
        is_stable(lend, loan, now) ? hr_max(base_share / 50, rate / 32) : hr_max(large_change(lend), rate / 16);
    return want + band < rate || (want == 0 && rate > 0);
}

/* Recalls loans that are too large. Usually the borrower returns them by itself within the grace period. */
static void lower(struct hr_lend *lend, const struct hr_lend_target *target, const struct hr_cap_context *context)
{
    hr_ns now = context->now, grace = lend->rule->is_pooled ? 0 : context->times->grace;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        struct hr_lend_loan *loan = &lend->loans[k];
        if (!is_too_large(lend, loan, target->rate[k], target->depth[k], now)) {
            loan->large_since = HR_CAP_LONG_AGO;
            continue;
        }
        if (loan->large_since == HR_CAP_LONG_AGO) {
            loan->large_since = now;
        }
        if (now - loan->large_since < grace) {
            continue;
        }
        if (loan->rate_top == loan->grant.rate) {
            loan->recalled_at = now;
        }
        loan->large_since = HR_CAP_LONG_AGO;
        loan->grant.rate = hr_min(loan->grant.rate, round_down(lend, target->rate[k]));
        loan->grant.depth = hr_min(loan->grant.depth, round_down(lend, target->depth[k]));
        loan->grant.number++;
        loan->grant.tokens = loan->returned = 0;
        loan->changed_at = now;
        if (hr_defect(RECALL_UNACKED)) {
            loan->rate_top = loan->grant.rate;
            loan->depth_top = loan->grant.depth;
        }
    }
}

/* Scales a raise down if all raises together exceed the room. */
static int64_t part_of(int64_t more, int64_t all_more, int64_t room)
{
    if (more <= 0 || room <= 0) {
        return 0;
    }
    return all_more > room ? hr_mul_div(more, room, all_more) : more;
}

/* The tokens that go with a slice: the same fraction of the level above the reserve as the slice is of the depth. */
static int64_t tokens_in(const struct hr_lend *lend, int64_t slice)
{
    int64_t kept = hr_lend_kept(lend), level = lend->share->level, depth = lend->share->size.depth;
    if (slice <= 0 || level <= kept || depth <= kept) {
        return 0;
    }
    return round_down(lend, hr_min(hr_mul_div(level - kept, slice, depth - kept), hr_min(slice, level - kept)));
}

static void raise_one(struct hr_lend *lend, uint32_t k, int64_t rate_more, int64_t depth_more, hr_ns now)
{
    hr_assert(lend->quarantine_until == HR_CAP_LONG_AGO);
    hr_assert(lend->share->floor_until == INT64_MAX);
    struct hr_lend_loan *loan = &lend->loans[k];
    int64_t rate = rate_more > 0 ? loan->rate_top + rate_more : loan->grant.rate;
    int64_t depth = depth_more > 0 ? loan->depth_top + depth_more : loan->grant.depth;
    int64_t slice = hr_max(0, depth - loan->depth_top);
    int64_t tokens = lend->rule->lends_single_tokens ? hr_min(slice, lend->share->level) : tokens_in(lend, slice);
    lend->share->level -= tokens; /* subtracted before they are sent */
    loan->grant.rate = rate;
    loan->grant.depth = depth;
    loan->rate_top = hr_max(loan->rate_top, rate);
    loan->depth_top = hr_max(loan->depth_top, depth);
    loan->grant.number = (uint32_t)hr_max(loan->grant.number, lend->grants_before) + 1;
    loan->grant.tokens = tokens;
    loan->returned = 0;
    loan->changed_at = now;
    hr_assert(tokens <= slice);
    hr_assert(rate_more == 0 ||
              hr_lend_lent(lend).refill <= hr_lend_base_rate(lend, lend->self) - hr_lend_reserve(lend));
    hr_assert(depth_more == 0 || hr_lend_lent(lend).depth <= hr_lend_base_depth(lend) - hr_lend_kept(lend));
}

/* True if the raise is large enough to be worth a message. */
static bool is_worth_raising(const struct hr_lend *lend, const struct hr_lend_loan *loan, int64_t rate_more,
                             int64_t depth_more, hr_ns now)
{
    int64_t base_share = hr_lend_base_rate(lend, lend->self);
    if (lend->rule->is_pooled) {
        return depth_more >= lend->rule->token || (loan->depth_top > 0 && rate_more > base_share / 16);
    }
    int64_t rate = loan->rate_top + rate_more;
    return rate_more > 0 &&
           rate > loan->grant.rate + (is_stable(lend, loan, now) ? base_share / 100 : large_change(lend));
}

/* Raises loans, using only what no region may be using. */
static void raise(struct hr_lend *lend, const struct hr_lend_target *target, const struct hr_cap_context *context)
{
    struct hr_bucket_size lent = hr_lend_lent(lend);
    int64_t rate_room = hr_lend_base_rate(lend, lend->self) - hr_lend_reserve(lend) - lent.refill;
    int64_t depth_room = hr_lend_base_depth(lend) - hr_lend_kept(lend) - lent.depth;
    int64_t all_rate = 0, all_depth = 0;
    depth_room -= hr_max(0, hr_lend_room(lend, context->times));
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        all_rate += hr_max(0, target->rate[k] - lend->loans[k].rate_top);
        all_depth += hr_max(0, target->depth[k] - lend->loans[k].depth_top);
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        const struct hr_lend_loan *loan = &lend->loans[k];
        if (!is_in_reach(lend, k, context)) {
            continue;
        }
        int64_t rate_more = round_down(lend, part_of(target->rate[k] - loan->rate_top, all_rate, rate_room));
        int64_t depth_more = round_down(lend, part_of(target->depth[k] - loan->depth_top, all_depth, depth_room));
        if (lend->rule->is_pooled) {
            depth_more -= depth_more % lend->rule->token;
        }
        if (is_worth_raising(lend, loan, rate_more, depth_more, context->now)) {
            raise_one(lend, k, rate_more, depth_more, context->now);
            hr_lend_resize(lend, context);
        }
    }
}

/* Tokens above the reserve of a region that is not short would overflow, so they go to regions that are. Their depth
 * stays reserved until the transfer is confirmed. */
static void send_transfers(struct hr_lend *lend, const struct hr_lend_target *target,
                           const struct hr_cap_context *context)
{
    struct hr_share *share = lend->share;
    int64_t kept = hr_lend_kept(lend), room = hr_lend_room(lend, context->times), in_flight = 0, short_of = 0;
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        in_flight += hr_lend_in_flight(&lend->loans[k]);
        short_of += is_in_reach(lend, k, context) ? target->shortage[k] : 0;
    }
    int64_t depth_left = hr_lend_base_depth(lend) - kept - hr_lend_lent(lend).depth;
    int64_t give = hr_min(hr_min(share->level - kept, room - in_flight), depth_left);
    bool is_worth_it = give > 0 && give >= hr_max(room / 3, hr_min(room, lend->rule->token));
    if (short_of <= 0 || lend->demand >= share->size.refill || !is_worth_it) {
        return;
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        if (is_in_reach(lend, k, context)) {
            int64_t transfer = round_down(lend, hr_mul_div(give, target->shortage[k], short_of));
            share->level -= transfer;
            lend->loans[k].grant.transfers += (uint64_t)transfer;
        }
    }
    hr_assert(share->level >= kept);
    hr_assert(hr_lend_lent(lend).depth <= hr_lend_base_depth(lend) - kept);
    hr_lend_resize(lend, context);
}

/* The part of a debt that the region should keep. */
static struct hr_bucket_size keep_part(const struct hr_lend *lend, const struct hr_lend_debt *debt, int64_t target)
{
    int64_t rate = hr_min(debt->rate, round_down(lend, target + target / 16));
    if (rate >= debt->rate - debt->rate / 32) {
        return (struct hr_bucket_size){debt->rate, debt->depth};
    }
    return (struct hr_bucket_size){rate, round_down(lend, hr_mul_div(debt->depth, rate, debt->rate))};
}

/* The tokens to return with a slice. Where only whole tokens are useful, those that no longer fit. */
static int64_t tokens_back(const struct hr_lend *lend, int64_t slice)
{
    if (lend->rule->lends_single_tokens || lend->rule->is_spread) {
        return hr_min(slice, hr_max(0, lend->share->level - (lend->share->size.depth - slice)));
    }
    return tokens_in(lend, slice);
}

/* Returns the borrowed rate, depth and tokens that the region no longer needs. */
static void give_back(struct hr_lend *lend, const struct hr_lend_target *target, const struct hr_cap_context *context)
{
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        struct hr_lend_debt *debt = &lend->debts[k];
        struct hr_bucket_size keep =
            lend->rule->is_pooled ? hr_lend_keep_pooled(lend, debt) : keep_part(lend, debt, target->gets[k]);
        if (keep.refill >= debt->rate - debt->rate / 32 && keep.depth >= debt->depth) {
            continue;
        }
        hr_assert(keep.refill <= debt->rate);
        hr_assert(keep.depth <= debt->depth);
        int64_t tokens = tokens_back(lend, debt->depth - keep.depth);
        lend->share->level -= tokens;
        debt->returned += tokens;
        debt->depth = keep.depth;
        debt->rate = keep.refill;
        hr_lend_resize(lend, context);
    }
}

void hr_lend_move(struct hr_lend *lend, const struct hr_cap_context *context)
{
    struct hr_lend_target target;
    sample_demand(lend, context->now);
    if (lend->share->floor_until != INT64_MAX) {
        return; /* the log does not allow tokens to leave this bucket yet */
    }
    hr_lend_target(lend, context, &target);
    if (lend->quarantine_until == HR_CAP_LONG_AGO) {
        lower(lend, &target, context);
        hr_lend_resize(lend, context);
        raise(lend, &target, context);
        send_transfers(lend, &target, context);
    }
    give_back(lend, &target, context);
}

/* A demand above this is close to the region's base share. */
static int64_t active_threshold(const struct hr_lend *lend, uint32_t k)
{
    int64_t base_share = lend->base_shares.rate[k];
    return base_share - base_share / 10 + lend->rule->rate / 256;
}

/* Active: some region's demand is close to its base share, or there is a loan. */
bool hr_lend_is_hot(const struct hr_lend *lend, const struct hr_cap_context *context)
{
    if (lend->quarantine_until != HR_CAP_LONG_AGO || lend->epoch != lend->epoch_done) {
        return true;
    }
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        int64_t demand = k == lend->self ? lend->demand : lend->debts[k].demand;
        bool is_reported = k == lend->self || is_in_reach(lend, k, context);
        if ((is_reported && demand > active_threshold(lend, k)) || lend->debts[k].rate > 0 ||
            lend->debts[k].depth > 0 || lend->loans[k].stale_rate > 0 || hr_lend_has_loan(lend, k)) {
            return true;
        }
    }
    return false;
}

static void fill(const struct hr_lend *lend, uint32_t to, struct hr_lend_record *record)
{
    const struct hr_lend_loan *loan = &lend->loans[to];
    const struct hr_lend_debt *debt = &lend->debts[to];
    *record = (struct hr_lend_record){
        .demand = round_down(lend, lend->demand),
        .is_full = hr_lend_is_full(lend),
        .asks = lend->quarantine_until != HR_CAP_LONG_AGO && (lend->cleared >> to & 1) == 0,
        .has_grant = loan->grant.number != 0 || loan->grant.transfers != 0,
        .has_answer = debt->number != 0 || debt->transfers != 0,
        .grant = loan->grant,
        .answer = {debt->session, debt->number, debt->rate, debt->depth, debt->returned, debt->transfers},
    };
    record->grant.wants_answer = loan->rate_top > loan->grant.rate || loan->depth_top > loan->grant.depth;
    if (!record->has_grant) {
        record->grant = (struct hr_lend_grant){0};
    }
    if (!record->has_answer) {
        record->answer = (struct hr_lend_answer){0};
    }
}

/* True if the grant differs from the one sent last. */
static bool has_new_grant(const struct hr_lend_sent *sent, const struct hr_lend_record *record, uint32_t session)
{
    const struct hr_lend_grant *grant = &record->grant, *old = &sent->record.grant;
    if (sent->session != session) {
        return record->has_grant;
    }
    return grant->number != old->number || grant->transfers != old->transfers;
}

static bool has_new_answer(const struct hr_lend_sent *sent, const struct hr_lend_record *record)
{
    const struct hr_lend_answer *answer = &record->answer, *old = &sent->record.answer;
    if (answer->session != old->session) {
        return record->has_answer;
    }
    return answer->number != old->number || answer->rate != old->rate || answer->depth != old->depth ||
           answer->transfers != old->transfers;
}

/* Peers treat a counter as active until they get a record that shows its demand has gone. */
bool hr_lend_is_idle(const struct hr_lend *lend, const struct hr_cap_context *context)
{
    for (uint32_t k = 0; k < lend->rule->count; k++) {
        const struct hr_lend_sent *sent = &lend->sent[k];
        struct hr_lend_record record;
        if (k == lend->self || context->links[k] == NULL) {
            continue;
        }
        fill(lend, k, &record);
        if (sent->is_owed || (sent->message != 0 && !sent->has_arrived) ||
            sent->record.demand > active_threshold(lend, lend->self) || has_new_answer(sent, &record) ||
            has_new_grant(sent, &record, context->links[k]->session)) {
            return false;
        }
    }
    return true;
}

/* True if the demand has changed enough to be worth a message. */
static bool has_moved(const struct hr_lend *lend, const struct hr_lend_sent *sent, const struct hr_lend_record *record,
                      const struct hr_cap_context *context)
{
    int64_t before = sent->record.demand, warm = active_threshold(lend, lend->self);
    if (before > warm && record->demand <= warm / 2) {
        return true; /* or peers would treat the counter as active forever */
    }
    if (!hr_lend_is_hot(lend, context)) {
        return false;
    }
    int64_t band = hr_max(hr_max(lend->rule->rate / 64, before / 8), noise_of(lend, before));
    bool has_turned =
        lend->rule->is_pooled && !lend->rule->lends_single_tokens && record->is_full != sent->record.is_full;
    return has_turned || hr_abs(record->demand - before) > band || context->now - sent->at > 10 * HR_NS_PER_S;
}

/* A low rate does not need a message in every tick: two records in the time of one token are enough. */
static bool is_too_soon(const struct hr_lend *lend, hr_ns since, const struct hr_cap_times *times)
{
    hr_ns token_ns = hr_mul_div((int64_t)lend->rule->scale.period_ns, lend->rule->token, lend->rule->rate);
    hr_ns pause = hr_min(token_ns / (lend->rule->is_pooled ? 8 : 2), times->lease / 8);
    return !lend->rule->lends_single_tokens && !lend->rule->is_slow && token_ns > 10 * HR_NS_PER_MS && since < pause;
}

bool hr_lend_next_record(struct hr_lend *lend, uint32_t to, uint32_t message, const struct hr_cap_context *context,
                         struct hr_lend_record *ret_record)
{
    struct hr_lend_sent *sent = &lend->sent[to];
    struct hr_lend_record record;
    const struct hr_cap_link *link = context->links[to];
    hr_ns since = context->now - sent->at;
    bool is_urgent = !sent->is_repeated && hr_cap_link_is_lossy(link);
    hr_ns retry = is_urgent ? context->times->tick : hr_cap_link_retry(link, context->times);
    fill(lend, to, &record);
    sent->has_arrived |= sent->message != 0 && hr_cap_link_has_arrived(link, sent->message);
    bool is_lost = sent->message != 0 && !sent->has_arrived && since > retry;
    bool is_asking = record.asks && since > retry;
    bool says_grant = has_new_grant(sent, &record, link->session) || (sent->owes_grant && !sent->has_arrived);
    bool says_answer = has_new_answer(sent, &record) || (sent->owes_answer && !sent->has_arrived);
    bool is_new = has_new_grant(sent, &record, link->session) || has_new_answer(sent, &record);
    if (!is_new && !is_lost && !is_asking && !sent->is_owed && !has_moved(lend, sent, &record, context)) {
        return false;
    }
    if (is_too_soon(lend, since, context->times) && !sent->is_owed) {
        return false;
    }
    *sent = (struct hr_lend_sent){.record = record,
                                  .message = message,
                                  .is_repeated = is_lost && !is_new,
                                  .session = link->session,
                                  .at = context->now};
    record.has_grant = record.has_grant && says_grant;
    record.has_answer = record.has_answer && says_answer;
    sent->owes_grant = record.has_grant;
    sent->owes_answer = record.has_answer;
    *ret_record = record;
    return true;
}

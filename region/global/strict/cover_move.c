#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/u128.h"
#include "region/global/strict/cover_state.h"

/* A transfer should cover the receiver's demand for the horizon. Demand is averaged over at least AVERAGE_NS. Both are
 * shorter in short windows. */
#define HORIZON_NS (20 * HR_NS_PER_S)
#define AVERAGE_NS (2 * HR_NS_PER_S)
#define SAMPLE_NS (50 * HR_NS_PER_MS)

/* Demands are in units x 1024. Less than half a unit per horizon counts as no demand. */
#define DEMAND_UNIT INT64_C(1024)
#define DEMAND_MAX (INT64_C(1) << 54)

/* In longer windows a customer's demand per horizon rounds to 0, so units are requested in bulk. */
#define LONG_WINDOW_NS (600 * HR_NS_PER_S)

/* With fewer units left than this a region asks for more, whatever its demand. */
static int64_t low_mark(const struct hr_cover *cover)
{
    return cover->when.length_ns >= LONG_WINDOW_NS ? cover->base_shares[cover->self] / 4 : 0;
}

static hr_ns horizon_ns(const struct hr_cover *cover)
{
    hr_ns length = cover->when.length_ns;
    return length > 0 ? hr_max(HR_NS_PER_MS, hr_min(HORIZON_NS, length / 8)) : HORIZON_NS;
}

static hr_ns average_ns(const struct hr_cover *cover)
{
    hr_ns length = cover->when.length_ns;
    if (length <= 0) {
        return AVERAGE_NS;
    }
    return hr_max(hr_max(HR_NS_PER_MS, hr_min(AVERAGE_NS, length / 8)), hr_mul_div(4, length, cover->rule->total));
}

/* The interval of routine rebalancing. */
static hr_ns period_ns(const struct hr_cover *cover, const struct hr_cap_times *times)
{
    return hr_max(times->tick, hr_min(HR_NS_PER_S, horizon_ns(cover) / 2));
}

static void sample_demand(struct hr_cover *cover, hr_ns now)
{
    struct hr_escrow *escrow = cover->escrow;
    hr_ns dt = now - cover->demand_at, average = average_ns(cover);
    if (dt < SAMPLE_NS) {
        return;
    }
    uint64_t asked = escrow->asked < (UINT64_C(1) << 53) ? escrow->asked * (uint64_t)DEMAND_UNIT : UINT64_C(1) << 63;
    struct hr_u128 sum = hr_u128_mul((uint64_t)cover->demand, (uint64_t)average);
    sum = hr_u128_add(sum, hr_u128_mul(asked, (uint64_t)horizon_ns(cover)));
    cover->demand = (int64_t)hr_u128_saturate(hr_u128_div(sum, (uint64_t)(average + dt)), (uint64_t)DEMAND_MAX);
    cover->demand_at = now;
    if (cover->busy_until == HR_CAP_LONG_AGO) { /* the first sample has requests of any age */
        cover->busy_until = now;
    } else if (asked > 0) {
        cover->busy_until = now + AVERAGE_NS;
    }
    escrow->asked = 0;
}

/* With few units, one request may need more than the measured demand. Reports twice that need minus one, since a region
 * counts as short only below half of its demand. */
static int64_t demand_of(const struct hr_cover *cover)
{
    return hr_max(cover->demand, hr_min(2 * cover->need - 1, DEMAND_MAX / DEMAND_UNIT) * DEMAND_UNIT);
}

/* A busy lender claims as much as a region that asks in bulk. Otherwise it would lend nearly all, and ask for it back.
 */
static int64_t own_claim(const struct hr_cover *cover, hr_ns now)
{
    int64_t bulk = now < cover->busy_until ? hr_min(4 * low_mark(cover), DEMAND_MAX / DEMAND_UNIT) : 0;
    return hr_max(demand_of(cover), bulk * DEMAND_UNIT);
}

static struct hr_cover_usage own_usage(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t kept = hr_max(0, hr_min(hr_cover_rights(cover, window), hr_cover_keep(cover, window)));
    int64_t need = window->label == cover->when.label ? hr_max(0, cover->request - kept) : 0;
    return (struct hr_cover_usage){true, hr_cover_spent(cover, window), kept, need};
}

/* Each region's surplus or deficit, as this region sees it. */
struct balance {
    int64_t over[HR_REGIONS_MAX], lacks[HR_REGIONS_MAX];
    int64_t all_over, all_lacks;
};

static int64_t spare_of(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t k)
{
    const struct hr_cover_row *row = &window->rows[k];
    return k == cover->self ? hr_cover_spare(cover, window) : row->spare + row->out - row->received;
}

static bool is_in_reach(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t k,
                        const struct hr_cap_context *context)
{
    const struct hr_cap_link *link = context->links[k];
    return k == cover->self ||
           (link != NULL && window->rows[k].demand >= 0 && hr_cap_link_is_up(link, context->times, context->now));
}

static void weigh_one(int64_t spare, int64_t demand, int64_t pool, int64_t all_demand, int64_t *ret_over,
                      int64_t *ret_lacks)
{
    int64_t target = all_demand > 0 ? hr_mul_div(pool, demand, all_demand) : 0;
    int64_t target_up = all_demand > 0 ? target + 1 : 0;
    bool is_demand = demand >= DEMAND_UNIT / 2;
    int64_t want = is_demand ? hr_min(target_up, demand / DEMAND_UNIT + 1) : 0;
    int64_t enough = (want + 1) / 2; /* waiting until half is spent keeps units from going back and forth */
    *ret_lacks = demand > 0 && spare < enough ? want - spare : 0;
    if (spare < 0) {
        *ret_lacks = hr_max(*ret_lacks, -spare); /* a debt, or a waiting request */
    }
    *ret_over = *ret_lacks == 0 ? hr_max(0, spare - hr_max(target, is_demand)) : 0;
}

/* Denied requests come before any demand, or one that needs most of the pool would never get it. Takes their needs out
 * of the spare units, smallest first, as far as the pool goes. Returns the rest of the pool. */
static int64_t set_aside(uint32_t count, int64_t *needs, int64_t *spares, int64_t pool)
{
    for (uint32_t turn = 0; turn < count; turn++) {
        uint32_t least = 0;
        for (uint32_t k = 1; k < count; k++) {
            if (needs[k] < needs[least]) {
                least = k;
            }
        }
        if (needs[least] <= pool && !hr_defect(REQUEST_STARVES)) {
            spares[least] -= needs[least];
            pool -= needs[least];
        }
        needs[least] = INT64_MAX;
    }
    return pool;
}

static void weigh(const struct hr_cover *cover, const struct hr_cover_window *window,
                  const struct hr_cap_context *context, struct balance *ret_balance)
{
    int64_t spares[HR_REGIONS_MAX] = {0}, demands[HR_REGIONS_MAX] = {0}, needs[HR_REGIONS_MAX] = {0};
    int64_t pool = 0, all_demand = 0;
    memset(ret_balance, 0, sizeof *ret_balance);
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        if (is_in_reach(cover, window, k, context)) {
            spares[k] = spare_of(cover, window, k);
            demands[k] = k == cover->self ? own_claim(cover, context->now) : window->rows[k].demand;
            needs[k] = k == cover->self ? own_usage(cover, window).need : window->rows[k].usage.need;
        }
        pool += hr_max(0, spares[k]);
        all_demand += demands[k];
    }
    pool = set_aside(cover->rule->count, needs, spares, pool);
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        weigh_one(spares[k], demands[k], pool, all_demand, &ret_balance->over[k], &ret_balance->lacks[k]);
        ret_balance->all_over += ret_balance->over[k];
        ret_balance->all_lacks += ret_balance->lacks[k];
    }
}

/* The region with the largest surplus sends the unit that rounding leaves. */
static uint32_t richest(const struct hr_cover *cover, const struct balance *balance)
{
    uint32_t best = 0;
    for (uint32_t k = 1; k < cover->rule->count; k++) {
        if (balance->over[k] > balance->over[best]) {
            best = k;
        }
    }
    return best;
}

static int64_t transfer_size(const struct hr_cover *cover, struct hr_cover_row *row, const struct balance *balance,
                             uint32_t k, const struct hr_cap_context *context)
{
    int64_t lacks = balance->lacks[k];
    int64_t units = hr_mul_div(balance->over[cover->self], lacks, hr_max(balance->all_over, balance->all_lacks));
    if (row->short_since == HR_CAP_LONG_AGO) {
        row->short_since = context->now;
    }
    bool is_overdue = context->now - row->short_since > 3 * period_ns(cover, context->times);
    if (units < lacks && (cover->self == richest(cover, balance) || is_overdue)) {
        units = hr_max(units, 1);
    }
    return hr_min(units, lacks);
}

/* Each region gets one transfer at a time. */
static bool may_send(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t k,
                     const struct hr_cap_context *context)
{
    return k != cover->self && window->rows[k].out == window->rows[k].received &&
           is_in_reach(cover, window, k, context);
}

static void send_units(const struct hr_cover *cover, struct hr_cover_window *window, uint32_t to, int64_t units)
{
    struct hr_cover_row *row = &window->rows[to];
    row->out += units;
    row->short_since = HR_CAP_LONG_AGO;
    window->is_dirty = true;
    if (!cover->rule->has_log || hr_defect(UNITS_UNLOGGED)) {
        row->out_durable = row->out;
    }
}

/* The part of its gain that this region may pay out before the epoch is adopted. Regions that lose share are paid one
 * after the other; *ret_debtor is the one whose turn it is, or `count` after the last. Each turn releases only as much
 * gain as that region loses, so a debt that two regions both pay cannot use up the units that a later debtor has spent
 * already (docs/internals/adr/0035). A turn ends when the debtor has lowered, or when this region has paid all that was
 * released: a debtor that needs more than it loses waits for the rest of the gain. */
static int64_t advance_max(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t *ret_debtor)
{
    int64_t released = 0, gain = hr_cover_gain(cover, window, cover->self);
    for (uint32_t k = 0; k < cover->self; k++) {
        released -= hr_cover_gain(cover, window, k);
    }
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        int64_t loss = hr_max(0, cover->base_shares_before[k] - cover->base_shares[k]);
        released += loss;
        int64_t most = hr_max(0, hr_min(released, gain));
        if (loss > 0 && hr_cover_is_member(cover, k) && window->rows[k].low < cover->epoch &&
            hr_cover_rights(cover, window) + most > 0) {
            *ret_debtor = k;
            return most;
        }
    }
    *ret_debtor = cover->rule->count;
    return gain;
}

/* Sends units to regions that have spent more than their new base shares. Otherwise the epoch would wait for the end of
 * the window whenever the others have spent their old shares. Reserves are sent only if no region has other units. */
static void pay_debts(struct hr_cover *cover, struct hr_cover_window *window, const struct hr_cap_context *context)
{
    uint32_t debtor;
    int64_t most = advance_max(cover, window, &debtor);
    bool has_gain = hr_cover_gain(cover, window, cover->self) > 0;
    if (!has_gain && !hr_cover_others_spare_at_most(cover, window, HR_COVER_HAS_RESERVE)) {
        return;
    }
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        int64_t units = hr_min(-spare_of(cover, window, k), hr_cover_rights(cover, window) + most);
        bool is_its_turn = !has_gain || k == debtor || debtor == cover->rule->count;
        if (is_its_turn && units > 0 && row->low < cover->epoch && hr_cover_has_entered(cover, row) &&
            may_send(cover, window, k, context)) {
            send_units(cover, window, k, units);
        }
    }
}

/* Decides when a debt cannot be paid. All regions may report that they have nothing left while units are in transit
 * between them, so the debtor waits for one loan lease and then asks for new reports. */
static void watch_debt(const struct hr_cover *cover, struct hr_cover_window *window,
                       const struct hr_cap_context *context)
{
    bool is_unpaid = hr_cover_rights(cover, window) + hr_cover_gain(cover, window, cover->self) < 0;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        is_unpaid &= !hr_cover_is_member(cover, k) || window->rows[k].spare <= 0;
    }
    if (!is_unpaid) {
        window->unpaid_since = INT64_MAX;
        window->has_asked_again = false;
    } else if (!window->has_asked_again && hr_cover_others_spare_at_most(cover, window, 0)) {
        window->unpaid_since = hr_min(window->unpaid_since, context->now);
        window->has_asked_again = context->now - window->unpaid_since > context->times->lease;
        for (uint32_t k = 0; k < cover->rule->count && window->has_asked_again; k++) {
            window->rows[k].demand = -1;
            window->rows[k].is_owed = true;
        }
    }
}

/* A region of weight 0 may be stopped for good at any time, and what it holds would be lost with it. */
static int64_t units_to_return(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    bool returns = cover->rule->weights[cover->self] == 0 && demand_of(cover) == 0 && !hr_defect(RETIRED_KEEPS);
    return returns ? hr_max(0, hr_cover_rights(cover, window)) : 0;
}

/* The net loan from region k, in a long window: a short one ends before a lost region is removed. Earlier boots do not
 * count, because the regions may disagree about those, and would then repay each other forever. */
static int64_t loan_from(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t k)
{
    bool counts = cover->when.length_ns >= LONG_WINDOW_NS && window->epoch_done == cover->epoch &&
                  cover->rule->weights[k] > 0 && hr_cover_is_member(cover, k) && !hr_defect(LOAN_KEPT);
    return counts ? hr_max(0, window->rows[k].in - window->rows[k].out) : 0;
}

bool hr_cover_has_loans(const struct hr_cover *cover)
{
    bool has = false;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        has |= loan_from(cover, &cover->windows[hr_cover_place(cover->when.label)], k) > 0;
    }
    return has;
}

/* The units that this region does not need. One that has spent something keeps a base share: otherwise a slow customer
 * whose first request fitted could be denied at every later one. A surplus below twice the demand stays too, so that a
 * falling demand repays in few transfers. */
static int64_t idle_units(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t stock = window->used > 0 ? cover->base_shares[cover->self] : 0;
    int64_t wanted = 2 * ((demand_of(cover) + DEMAND_UNIT - 1) / DEMAND_UNIT);
    int64_t units = hr_min(hr_cover_rights(cover, window) - stock, hr_cover_spare(cover, window) - wanted);
    return units - cover->request >= wanted ? units - cover->request : 0;
}

/* What a region has borrowed counts as spent if it is lost, so it repays what it does not need. */
static void return_units(struct hr_cover *cover, struct hr_cover_window *window, const struct hr_cap_context *context)
{
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        int64_t loan = loan_from(cover, window, k), units = units_to_return(cover, window);
        if (loan > 0) {
            units = hr_max(units, hr_min(loan, idle_units(cover, window)));
        }
        if (units > 0 && cover->rule->weights[k] > 0 && may_send(cover, window, k, context)) {
            send_units(cover, window, k, units);
        }
    }
}

bool hr_cover_is_sending(const struct hr_cover *cover)
{
    const struct hr_cover_window *window = &cover->windows[hr_cover_place(cover->when.label)];
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        if (hr_cover_is_member(cover, k) && window->rows[k].out != window->rows[k].received) {
            return true;
        }
    }
    return false;
}

bool hr_cover_is_returning(const struct hr_cover *cover)
{
    return cover->rule->weights[cover->self] == 0 &&
           (units_to_return(cover, &cover->windows[hr_cover_place(cover->when.label)]) > 0 ||
            hr_cover_is_sending(cover));
}

static void rebalance(struct hr_cover *cover, struct hr_cover_window *window, const struct hr_cap_context *context)
{
    struct balance balance;
    if (window->epoch_done != cover->epoch) {
        pay_debts(cover, window, context);
    }
    watch_debt(cover, window, context);
    return_units(cover, window, context);
    weigh(cover, window, context, &balance);
    int64_t left = balance.over[cover->self];
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        struct hr_cover_row *row = &window->rows[k];
        if (balance.lacks[k] <= 0) {
            row->short_since = HR_CAP_LONG_AGO;
        }
        if (balance.lacks[k] <= 0 || left <= 0 || !may_send(cover, window, k, context)) {
            continue;
        }
        int64_t units = hr_min(transfer_size(cover, row, &balance, k, context), left);
        if (units > 0) {
            send_units(cover, window, k, units);
            left -= units;
            hr_assert(hr_cover_spare(cover, window) >= 0);
        }
    }
}

/* True if the next window is being rebalanced already. */
static bool is_prepared(const struct hr_cover *cover)
{
    const struct hr_cover_when *when = &cover->when;
    return cover->rule->has_windows && when->length_ns > 0 && when->length_ns <= HR_COVER_PREPARED_NS &&
           when->age_ns > when->length_ns / 2;
}

/* Asks all regions after a denial, or when the remaining units will not last until a transfer arrives. Backs off while
 * none does. */
static void consider_asking(struct hr_cover *cover, const struct hr_cap_context *context)
{
    struct hr_escrow *escrow = cover->escrow;
    cover->is_asking = false;
    if (!escrow->wants_notice || context->now < cover->ask_again_at) {
        return;
    }
    if (escrow->denied == 0 && hr_escrow_remaining(escrow) >= escrow->low) { /* only a new window */
        escrow->wants_notice = false;
        return;
    }
    hr_ns period = period_ns(cover, context->times);
    cover->is_asking = true;
    cover->back_off = hr_min(hr_max(2 * cover->back_off, context->times->tick), 16 * period);
    cover->ask_again_at = context->now + cover->back_off;
    int64_t bulk = (int64_t)hr_escrow_remaining(escrow) < low_mark(cover) ? 2 * low_mark(cover) : 0;
    if (escrow->denied > 0 || bulk > 0) { /* even a key too slow for a measurable demand has one now */
        cover->demand = hr_max(cover->demand, DEMAND_UNIT);
        cover->need = hr_min(hr_max((int64_t)escrow->denied, bulk), cover->rule->total);
        cover->need_ends_at = context->now + horizon_ns(cover);
    }
    if (escrow->denied > 0) {
        cover->request = (int64_t)escrow->denied;
        cover->used_before = (int64_t)escrow->used;
    }
    escrow->wants_notice = false;
    escrow->denied = 0;
}

void hr_cover_move(struct hr_cover *cover, const struct hr_cap_context *context)
{
    sample_demand(cover, context->now);
    if (context->now >= cover->need_ends_at || hr_escrow_remaining(cover->escrow) >= (uint64_t)cover->need) {
        cover->need = 0;
    }
    if (context->now >= cover->need_ends_at || (int64_t)cover->escrow->used >= cover->used_before + cover->request) {
        cover->request = 0;
    }
    consider_asking(cover, context);
    struct hr_cover_window *window = hr_cover_window(cover, cover->when.label);
    if (window != NULL) {
        rebalance(cover, window, context);
    }
    struct hr_cover_window *next = is_prepared(cover) ? hr_cover_window(cover, cover->when.label + 1) : NULL;
    if (next != NULL) {
        rebalance(cover, next, context);
    }
    hr_ns help_ns = 2 * context->times->tick + context->times->retry;
    cover->escrow->low =
        (uint64_t)hr_max(low_mark(cover), hr_mul_div(cover->demand, help_ns, horizon_ns(cover)) / DEMAND_UNIT);
    hr_cover_sync_escrow(cover);
}

/* Units that are in transit count as this region's, so that a debtor waits for them. */
static int64_t spare_to_report(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t spare = hr_cover_spare(cover, window), gain = hr_cover_gain(cover, window, cover->self);
    int64_t left = hr_cover_rights(cover, window) + gain;
    if (window->epoch_done == cover->epoch) {
        return spare;
    }
    if (!hr_cover_has_lowered_share(cover, window)) {
        return hr_cover_recalls_reserve(cover) ? spare : left;
    }
    for (uint32_t k = 0; k < cover->rule->count && left == 0; k++) {
        left = hr_cover_is_member(cover, k) && window->rows[k].out != window->rows[k].received;
    }
    return hr_max(spare, hr_min(gain > 0 ? HR_COVER_HAS_GAIN : HR_COVER_HAS_RESERVE, left));
}

static void fill(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t to,
                 struct hr_cover_record *record)
{
    const struct hr_cover_row *row = &window->rows[to];
    hr_assert(row->received <= row->out_durable);
    hr_assert(row->out_durable <= row->out);
    bool is_over = window->label < cover->when.label;
    bool is_low = hr_cover_has_lowered_share(cover, window);
    bool is_written_off = (cover->stopped >> to & 1) != 0; /* out_base then has more than was sent */
    bool lacks_low = cover->is_adopted_by_all && window->epoch_done != cover->epoch && row->low < cover->epoch &&
                     hr_cover_is_member(cover, to); /* the peer may have demoted the counter */
    *record = (struct hr_cover_record){
        .label = window->label,
        .boot = window->boot,
        .known_boot = row->boot,
        .spare = is_over ? 0 : spare_to_report(cover, window),
        .demand = is_over ? 0 : demand_of(cover),
        .out = row->out_durable,
        .received = row->in,
        .out_base = cover->omits_bases || is_written_off ? 0 : row->base_durable,
        .usage = own_usage(cover, window),
        .epoch = cover->epoch,
        .low = is_low ? cover->epoch : cover->epoch - (cover->epoch > 0),
        .is_down = hr_cover_is_low(cover),
        .asks = row->boot == 0 || ((row->demand < 0 || lacks_low) && !is_over),
    };
}

/* Rows are sent at once. Reports are sent when they change by a quarter, or by one unit if there are few. */
static bool has_changed(const struct hr_cover *cover, const struct hr_cover_record *now,
                        const struct hr_cover_record *sent)
{
    bool rows = now->out != sent->out || now->received != sent->received || now->low != sent->low ||
                now->epoch != sent->epoch || now->known_boot != sent->known_boot || now->out_base != sent->out_base;
    int64_t slack = hr_mul_div(cover->rule->total, DEMAND_UNIT, 8 * (int64_t)cover->rule->count * 100);
    bool demand = hr_abs(now->demand - sent->demand) * 4 > sent->demand + slack;
    bool spare =
        hr_abs(now->spare - sent->spare) * 4 > hr_abs(sent->spare) || (now->spare < 16 && now->spare != sent->spare);
    bool usage = now->usage.need != sent->usage.need || (now->spare < 16 && now->usage.spent != sent->usage.spent);
    return rows || demand || spare || usage;
}

static bool is_in_use(const struct hr_cover_window *window, uint32_t count)
{
    for (uint32_t k = 0; k < count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        if (row->in != 0 || row->out != 0 || row->in_base != 0 || row->out_base != 0) {
            return true;
        }
    }
    return false;
}

/* Active: some region's demand may exhaust its units, or units have moved. */
bool hr_cover_is_hot(const struct hr_cover *cover, const struct hr_cap_context *context)
{
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        const struct hr_cover_window *window = &cover->windows[i];
        if (window->label == HR_COVER_NO_LABEL) {
            continue;
        }
        if (window->lost > 0 || window->is_writing || is_in_use(window, cover->rule->count)) {
            return true;
        }
        for (uint32_t k = 0; k < cover->rule->count; k++) {
            int64_t demand = k == cover->self ? demand_of(cover) : window->rows[k].demand;
            int64_t spare = spare_of(cover, window, k);
            if (is_in_reach(cover, window, k, context) && demand > DEMAND_UNIT / 2 &&
                spare / 4 <= demand / DEMAND_UNIT) {
                return true;
            }
        }
    }
    return cover->epoch != cover->epoch_adopted;
}

/* Any demand is reported periodically. */
bool hr_cover_is_idle(const struct hr_cover *cover, const struct hr_cap_context *context)
{
    if (demand_of(cover) > 0) {
        return false;
    }
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        const struct hr_cover_window *window = &cover->windows[i];
        for (uint32_t k = 0; window->label != HR_COVER_NO_LABEL && k < cover->rule->count; k++) {
            const struct hr_cover_row *row = &window->rows[k];
            bool is_unanswered = row->is_owed || (row->message != 0 && !row->has_arrived);
            if (k != cover->self && context->links[k] != NULL && is_unanswered) {
                return false;
            }
        }
    }
    return true;
}

/* True if the window needs a first record. Without demand each region keeps its base share and sends nothing. */
static bool is_of_interest(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    bool is_asked = cover->demand >= DEMAND_UNIT / 2 || cover->is_asking;
    for (uint32_t i = 0; i < HR_COVER_WINDOWS && !is_asked; i++) {
        for (uint32_t k = 0; k < cover->rule->count; k++) {
            bool is_open = cover->windows[i].label != HR_COVER_NO_LABEL;
            is_asked |= is_open && cover->windows[i].rows[k].demand >= DEMAND_UNIT / 2;
        }
    }
    return is_asked || window->lost > 0 || cover->epoch != cover->epoch_adopted ||
           is_in_use(window, cover->rule->count);
}

/* A peer whose clock is in a distant window cannot answer about this one. An idle counter stops asking it once the
 * epoch is adopted, or the two would keep each other promoted for as long as their clocks differ. */
static bool awaits_epoch(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t peer)
{
    if (cover->is_far[peer] && cover->is_adopted_by_all && demand_of(cover) == 0) {
        return false;
    }
    return window->epoch_done != cover->epoch;
}

bool hr_cover_next_record(struct hr_cover *cover, uint32_t place, uint32_t to, uint32_t message,
                          const struct hr_cap_context *context, struct hr_cover_record *ret_record)
{
    struct hr_cover_window *window = &cover->windows[place];
    if (window->label == HR_COVER_NO_LABEL) {
        return false;
    }
    struct hr_cover_row *row = &window->rows[to];
    struct hr_cover_record record;
    fill(cover, window, to, &record);
    bool is_next = window->label > cover->when.label;
    if (is_next && !is_prepared(cover) && !is_in_use(window, cover->rule->count)) {
        return false;
    }
    hr_ns since = context->now - row->sent_at;
    row->has_arrived |= row->message != 0 && hr_cap_link_has_arrived(context->links[to], row->message);
    bool is_new = row->message == 0 ? is_of_interest(cover, window) : has_changed(cover, &record, &row->sent);
    bool is_lost =
        row->message != 0 && !row->has_arrived && since > hr_cap_link_retry(context->links[to], context->times);
    /* A peer acknowledges and drops records if it has no room for the counter, or does not hold its partition yet. So a
     * record is repeated while its units are unconfirmed, or an epoch waits for it. */
    bool is_changing = awaits_epoch(cover, window, to) || hr_cover_is_returning(cover);
    bool is_awaited = window->label == cover->when.label &&
                      (row->out != row->received || (is_changing && (record.low != cover->epoch || record.asks)));
    bool is_old = (record.demand > 0 || is_awaited) && since > (is_awaited ? 1 : 30) * period_ns(cover, context->times);
    bool asks = cover->is_asking && window->label == cover->when.label;
    bool is_due = is_new && (since >= period_ns(cover, context->times) / 2 || record.out != row->sent.out ||
                             record.received != row->sent.received || record.low != row->sent.low);
    if (!is_due && !is_lost && !is_old && !asks && !row->is_owed) {
        return false;
    }
    row->sent = record;
    row->message = message;
    row->has_arrived = false;
    row->sent_at = context->now;
    row->is_owed = false;
    *ret_record = record;
    return true;
}

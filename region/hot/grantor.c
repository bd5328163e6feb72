#include "region/hot/grantor.h"

#include "base/defect.h"

/* An advance expires here this much later than at its holder, since `now` is read before the message is. */
#define GRACE_NS (10 * HR_NS_PER_MS)

#define OVERDUE_NS_MAX (10 * HR_NS_PER_S)
#define RECALL_AGAIN_NS (5 * HR_NS_PER_MS)

/* At most this part of what a counter has left is outstanding, shared among at least two holders. */
#define OUTSTANDING_PARTS 4U
#define SHARES_MIN 2U

enum advance_state { ADVANCE_FREE, ADVANCE_OPENED, ADVANCE_HELD, ADVANCE_OVERDUE };

/* One block, as its owner knows it. */
struct hr_advance {
    uint64_t number; /* its index is this modulo advances_max */
    uint64_t holder;
    struct hr_outstanding *record;
    uint64_t granted, spent;
    int64_t window;
    hr_ns expires_at;  /* OVERDUE: when it did */
    hr_ns recalled_at; /* 0: it was not */
    uint32_t slot;     /* the holder's; FREE: the next free advance */
    enum advance_state state;
    bool may_deny;
};

void hr_grantor_init(struct hr_grantor *grantor, const struct hr_grantor_config *config, struct hr_bump *bump)
{
    *grantor = (struct hr_grantor){.config = *config, .first_free = HR_SLOT_NONE};
    grantor->advances = hr_bump_take(bump, config->advances_max, sizeof(*grantor->advances), 64);
    hr_outstanding_pool_init(&grantor->outstanding, config->advances_max, bump);
}

/* --- advances --- */

/* Requires: there is room. */
static struct hr_advance *new_advance(struct hr_grantor *grantor)
{
    uint32_t max = grantor->config.advances_max, index = grantor->first_free;
    if (index != HR_SLOT_NONE) {
        grantor->first_free = grantor->advances[index].slot;
    } else {
        index = grantor->fresh++;
        grantor->advances[index].number = grantor->config.first_serial / max * max + index;
    }
    struct hr_advance *advance = &grantor->advances[index];
    uint64_t number = advance->number + max;
    *advance = (struct hr_advance){.number = number, .state = ADVANCE_OPENED};
    grantor->count++;
    return advance;
}

static void free_advance(struct hr_grantor *grantor, struct hr_advance *advance)
{
    hr_outstanding_close(grantor->config.limiter, advance->record);
    advance->state = ADVANCE_FREE;
    advance->slot = grantor->first_free;
    grantor->first_free = (uint32_t)(advance - grantor->advances);
    grantor->count--;
}

static uint64_t in_hand(const struct hr_advance *advance)
{
    return advance->granted - advance->spent;
}

static void tell(struct hr_grantor *grantor, const struct hr_advance *advance, enum hr_hot_verb verb)
{
    const struct hr_hot_entry entry = {
        .verb = verb, .slot = advance->slot, .advance = advance->number, .counter = advance->record->counter.id};
    hr_hot_post(grantor->config.batches, advance->holder, &entry);
}

static bool is_owner_at(const struct hr_grantor *grantor, struct hr_id128 counter, hr_ns at)
{
    return hr_place_of(&grantor->config.places, counter, at).kind == HR_PLACE_HERE;
}

/* Its holder can spend no more. Requires: it is HELD. */
static void release(struct hr_grantor *grantor, struct hr_advance *advance, struct hr_now now)
{
    struct hr_outstanding *record = advance->record;
    hr_outstanding_release(grantor->config.limiter, record, in_hand(advance), now);
    record->deniers -= advance->may_deny;
    grantor->held_count--;
    if (--record->holders == 0) {
        grantor->has_settled |= record->is_recalled;
        record->is_recalled = false;
    }
    advance->state = ADVANCE_OVERDUE;
    advance->expires_at = now.steady;
}

/* An overdue advance ends with the ownership: the next owner's copy may lack the charge. False: it is gone. */
static bool expire(struct hr_grantor *grantor, struct hr_advance *advance, struct hr_now now)
{
    if (advance->state == ADVANCE_HELD && now.steady >= advance->expires_at) {
        release(grantor, advance, now);
    }
    bool is_over = advance->state == ADVANCE_OPENED && now.steady >= advance->expires_at;
    if (advance->state == ADVANCE_OVERDUE) {
        is_over = now.steady >= advance->expires_at + OVERDUE_NS_MAX || advance->record->version == 0 ||
                  !is_owner_at(grantor, advance->record->counter.id, now.steady);
    }
    if (is_over) {
        grantor->counts.lost += in_hand(advance);
        free_advance(grantor, advance);
    }
    return !is_over;
}

/* --- granting --- */

/* The most that this holder may have in hand. `remaining` counts its own units as free. */
static uint64_t share_of(const struct hr_advance *advance, uint64_t remaining)
{
    const struct hr_outstanding *record = advance->record;
    uint64_t others = record->units - in_hand(advance), all = (remaining + others) / OUTSTANDING_PARTS;
    uint32_t holders = record->holders + (advance->state == ADVANCE_OPENED);
    uint64_t share = all / (holders > SHARES_MIN ? holders : SHARES_MIN);
    (void)hr_subtract(&all, others);
    return share < all ? share : all;
}

static bool top_up(struct hr_grantor *grantor, struct hr_advance *advance, uint64_t wanted, struct hr_now now)
{
    uint64_t units = wanted > in_hand(advance) ? wanted - in_hand(advance) : 0;
    if (advance->granted + units > HR_COST_MAX ||
        (units > 0 && !hr_outstanding_advance(grantor->config.limiter, advance->record, units, now))) {
        return false;
    }
    advance->granted += units;
    grantor->counts.advanced += units;
    return true;
}

/* A holder cannot tell when a sliding window has room again. The view is taken anew without what holds may give back,
 * so that the holder denies nothing that could fit. */
static bool declare_exhausted(struct hr_grantor *grantor, struct hr_advance *advance, struct hr_now now,
                              struct hr_outstanding_view *view)
{
    struct hr_outstanding *record = advance->record;
    if (record->units > 0 || view->level.remaining > view->rule->capacity / 2 ||
        view->rule->algorithm == HR_SLIDING_WINDOW) {
        return false;
    }
    uint64_t held = grantor->config.held(grantor->config.user, record->counter.id);
    if (held > 0 && !hr_outstanding_view(grantor->config.limiter, record, held, now, view)) {
        return false;
    }
    record->deniers += !advance->may_deny;
    advance->may_deny = true;
    return true;
}

static void hold(struct hr_grantor *grantor, struct hr_advance *advance, int64_t window, hr_ns until)
{
    if (advance->state == ADVANCE_OPENED) {
        advance->state = ADVANCE_HELD;
        advance->expires_at = until;
        advance->window = window;
        advance->record->holders++;
        grantor->held_count++;
    }
    advance->expires_at = until > advance->expires_at ? until : advance->expires_at;
}

/* Returns what the holder is to be told; a grant is filled in. */
static enum hr_hot_verb renew(struct hr_grantor *grantor, struct hr_advance *advance, const struct hr_hot_entry *report,
                              struct hr_now now, struct hr_hot_entry *grant)
{
    struct hr_outstanding *record = advance->record;
    struct hr_outstanding_view view;
    if (now.steady < grantor->paused_until ||
        !is_owner_at(grantor, record->counter.id, now.steady + HR_HOT_LIFETIME_NS + GRACE_NS)) {
        return HR_HOT_REFUSE;
    }
    if (record->is_recalled || !hr_outstanding_view(grantor->config.limiter, record, in_hand(advance), now, &view) ||
        (advance->state == ADVANCE_HELD && view.window != advance->window) || view.window_left_ns <= 0) {
        return HR_HOT_RECALL;
    }
    uint64_t share = share_of(advance, view.level.remaining);
    grant->is_exhausted = share == 0 || share < report->least || in_hand(advance) > 2 * share;
    if (grant->is_exhausted ? !declare_exhausted(grantor, advance, now, &view)
                            : !top_up(grantor, advance, report->wanted < share ? report->wanted : share, now)) {
        return HR_HOT_REFUSE;
    }
    grant->granted = advance->granted;
    grant->level = view.level;
    grant->lifetime_ns = view.window_left_ns < HR_HOT_LIFETIME_NS ? view.window_left_ns : HR_HOT_LIFETIME_NS;
    hold(grantor, advance, view.window, now.steady + grant->lifetime_ns + GRACE_NS);
    return HR_HOT_GRANT;
}

/* --- what holders say --- */

static void tell_closed(struct hr_grantor *grantor, uint64_t holder, const struct hr_hot_entry *asked)
{
    const struct hr_hot_entry closed = {.verb = HR_HOT_CLOSED, .slot = asked->slot, .advance = asked->advance};
    hr_hot_post(grantor->config.batches, holder, &closed);
}

/* It has no units yet, so an OPEN that is late or repeated costs nothing. */
static void open_advance(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, hr_ns now)
{
    const struct hr_counter counter = {.id = entry->counter, .name = entry->name};
    bool may_open = grantor->count < grantor->config.advances_max && now >= grantor->paused_until &&
                    is_owner_at(grantor, counter.id, now);
    struct hr_outstanding *record =
        may_open ? hr_outstanding_open(grantor->config.limiter, counter, entry->digest) : NULL;
    if (record == NULL) {
        tell_closed(grantor, from, entry);
        return;
    }
    struct hr_advance *advance = new_advance(grantor);
    advance->holder = from;
    advance->slot = entry->slot;
    advance->record = record;
    advance->expires_at = now + HR_HOT_LIFETIME_NS;
    tell(grantor, advance, HR_HOT_OPENED);
}

static void receive_report(struct hr_grantor *grantor, struct hr_advance *advance, const struct hr_hot_entry *report,
                           struct hr_now now)
{
    if (advance->state == ADVANCE_OVERDUE) {
        tell(grantor, advance, HR_HOT_RECALL);
        return;
    }
    if (report->spent > advance->spent) {
        hr_outstanding_release(grantor->config.limiter, advance->record, report->spent - advance->spent, now);
        grantor->counts.spent += report->spent - advance->spent;
        advance->spent = report->spent;
    }
    struct hr_hot_entry answer = {
        .slot = advance->slot, .advance = advance->number, .stamp = report->stamp, .spent = advance->spent};
    answer.verb = renew(grantor, advance, report, now, &answer);
    hr_hot_post(grantor->config.batches, advance->holder, &answer);
}

static void receive_return(struct hr_grantor *grantor, struct hr_advance *advance, uint64_t spent, struct hr_now now)
{
    if (advance->state == ADVANCE_HELD) {
        release(grantor, advance, now);
    }
    const struct hr_unspent unspent = {advance->granted - spent, advance->window, advance->expires_at};
    if (!hr_defect(RETURN_LOST)) {
        hr_outstanding_give_back(grantor->config.limiter, advance->record, &unspent, now);
    }
    grantor->counts.spent += spent - advance->spent;
    grantor->counts.returned += unspent.units;
    tell(grantor, advance, HR_HOT_CLOSED);
    free_advance(grantor, advance);
}

void hr_grantor_receive(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, struct hr_now now)
{
    if (entry->verb == HR_HOT_OPEN) {
        open_advance(grantor, from, entry, now.steady);
        return;
    }
    struct hr_advance *advance = &grantor->advances[entry->advance % grantor->config.advances_max];
    if (advance->state == ADVANCE_FREE || advance->number != entry->advance || advance->holder != from ||
        !expire(grantor, advance, now)) {
        tell_closed(grantor, from, entry);
    } else if (entry->spent > advance->granted) {
        return; /* no holder says that */
    } else if (entry->verb == HR_HOT_REPORT) {
        receive_report(grantor, advance, entry, now);
    } else if (entry->spent >= advance->spent) {
        receive_return(grantor, advance, entry->spent, now);
    }
}

/* --- recalls --- */

void hr_grantor_tick(struct hr_grantor *grantor, struct hr_now now)
{
    grantor->outstanding.has_new_recall = false;
    for (uint32_t i = 0; i < grantor->fresh; i++) {
        struct hr_advance *advance = &grantor->advances[i];
        if (advance->state == ADVANCE_FREE || !expire(grantor, advance, now) || advance->state != ADVANCE_HELD) {
            continue;
        }
        if (advance->record->is_recalled && now.steady - advance->recalled_at >= RECALL_AGAIN_NS) {
            grantor->counts.recalls += advance->recalled_at == 0;
            advance->recalled_at = now.steady;
            tell(grantor, advance, HR_HOT_RECALL);
        }
    }
}

void hr_grantor_pause(struct hr_grantor *grantor, hr_ns until)
{
    struct hr_outstanding_pool *pool = &grantor->outstanding;
    grantor->paused_until = until > grantor->paused_until ? until : grantor->paused_until;
    for (uint32_t i = 0; grantor->held_count > 0 && i < pool->fresh; i++) {
        hr_outstanding_recall(pool, &pool->all[i]);
    }
}

bool hr_grantor_has_holders_in(const struct hr_grantor *grantor, uint32_t partition)
{
    const struct hr_outstanding_pool *pool = &grantor->outstanding;
    for (uint32_t i = 0; grantor->held_count > 0 && i < pool->fresh; i++) {
        if (pool->all[i].holders > 0 && hr_place_partition(pool->all[i].counter.id) == partition) {
            return true;
        }
    }
    return false;
}

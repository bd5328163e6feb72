#include "region/hot/grantor.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/hot/grant.h"
#include "limiter/memory/estimates.h"

/* A block expires this much later here than at its holder, because `now` is read before the message is. */
#define GRACE_NS (10 * HR_NS_PER_MS)

#define OVERDUE_NS_MAX (10 * HR_NS_PER_S)
#define RECALL_AGAIN_NS (5 * HR_NS_PER_MS)

enum block_state { BLOCK_FREE, BLOCK_OPENED, BLOCK_HELD, BLOCK_OVERDUE };

/* The owner's record of one hot block. */
struct hr_granted_block {
    uint64_t number; /* modulo blocks_max it is the index */
    uint64_t holder;
    struct hr_outstanding *record;
    uint64_t granted, spent;
    int64_t window;
    hr_ns expires_at;  /* OVERDUE: when it expired */
    hr_ns recalled_at; /* 0: not recalled */
    uint32_t slot;     /* the holder's */
    enum block_state state;
    bool may_deny, is_shared;
};

void hr_grantor_init(struct hr_grantor *grantor, const struct hr_grantor_config *config, struct hr_bump *bump)
{
    *grantor = (struct hr_grantor){.config = *config};
    grantor->blocks = hr_bump_take(bump, config->blocks_max, sizeof(*grantor->blocks), 64);
    hr_slots_init(&grantor->slots, config->blocks_max, bump);
    hr_outstanding_pool_init(&grantor->outstanding, config->blocks_max, bump);
}

/* --- blocks --- */

static struct hr_granted_block *new_block(struct hr_grantor *grantor)
{
    uint32_t max = grantor->config.blocks_max, fresh = grantor->slots.fresh, index = hr_slots_take(&grantor->slots);
    hr_assert(index != HR_SLOT_NONE);
    if (index == fresh) {

        grantor->blocks[index].number = grantor->config.first_serial / max * max + index;
    }
    struct hr_granted_block *block = &grantor->blocks[index];
    uint64_t number = block->number + max;
    *block = (struct hr_granted_block){.number = number, .state = BLOCK_OPENED};
    return block;
}

static void free_block(struct hr_grantor *grantor, struct hr_granted_block *block)
{
    hr_assert(block->state == BLOCK_OPENED || block->state == BLOCK_OVERDUE);
    block->record->overdue -= block->state == BLOCK_OVERDUE;
    hr_outstanding_close(grantor->config.limiter, block->record);
    block->state = BLOCK_FREE;
    hr_slots_free(&grantor->slots, (uint32_t)(block - grantor->blocks));
}

static uint64_t unspent_of(const struct hr_granted_block *block)
{
    hr_assert(block->spent <= block->granted);
    return block->granted - block->spent;
}

static void post(struct hr_grantor *grantor, const struct hr_granted_block *block, enum hr_hot_verb verb)
{
    const struct hr_hot_entry entry = {.verb = verb,
                                       .slot = block->slot,
                                       .block_id = block->number,
                                       .counter = block->record->counter.id,
                                       .terms = hr_hot_terms_of(&block->record->counter.terms)};
    hr_hot_post(grantor->config.batches, block->holder, &entry);
}

static bool is_owner_at(const struct hr_grantor *grantor, struct hr_id128 counter, hr_ns at)
{
    return hr_place_of(&grantor->config.places, counter, at).kind == HR_PLACE_HERE;
}

/* Records that the holder can spend no more. */
static void release(struct hr_grantor *grantor, struct hr_granted_block *block, struct hr_now now)
{
    hr_assert(block->state == BLOCK_HELD);
    struct hr_outstanding *record = block->record;
    hr_outstanding_release(grantor->config.limiter, record, unspent_of(block), now);
    hr_assert(record->holders > 0);
    hr_assert(record->deniers >= block->may_deny);
    record->deniers -= block->may_deny;
    grantor->held_count--;
    if (--record->holders == 0) {
        grantor->has_recalled |= record->is_recalled;
        record->is_recalled = false;
    }
    block->state = BLOCK_OVERDUE;
    record->overdue++;
    block->expires_at = now.steady;
}

/* The block's units stay charged, whether they were spent or not. */
static void write_off(struct hr_grantor *grantor, const struct hr_granted_block *block)
{
    grantor->counts.lost += unspent_of(block);
    if (unspent_of(block) > 0 && block->record->version != 0) {
        hr_estimates_mark_counter(hr_limiter_estimates(grantor->config.limiter), block->record->counter.id,
                                  HR_CAUSE_LOST_REQUEST);
    }
}

void hr_grantor_drain(struct hr_grantor *grantor)
{
    for (uint32_t i = 0; i < grantor->slots.count; i++) {
        write_off(grantor, &grantor->blocks[grantor->slots.order[i]]);
    }
}

/* Applies the block's timeouts. An overdue block is dropped when the ownership ends, because the next owner's copy may
 * lack the charge. False: the block was freed. */
static bool expire(struct hr_grantor *grantor, struct hr_granted_block *block, struct hr_now now)
{
    if (block->state == BLOCK_HELD && now.steady >= block->expires_at) {
        grantor->counts.expired += unspent_of(block);
        release(grantor, block, now);
    }
    bool is_over = block->state == BLOCK_OPENED && now.steady >= block->expires_at;
    if (block->state == BLOCK_OVERDUE) {
        is_over = now.steady >= block->expires_at + OVERDUE_NS_MAX || block->record->version == 0 ||
                  !is_owner_at(grantor, block->record->counter.id, now.steady);
    }
    if (is_over) {
        write_off(grantor, block);
        free_block(grantor, block);
    }
    return !is_over;
}

/* --- granting --- */

/* The most unspent units that this holder may have. `remaining` counts its own units as free. */
static uint64_t share_of(const struct hr_granted_block *block, uint64_t remaining)
{
    const struct hr_outstanding *record = block->record;
    hr_assert(unspent_of(block) <= record->units);
    uint64_t others = record->units - unspent_of(block);
    uint64_t all = (remaining + others) / (block->is_shared ? HR_HOT_SHARED_PARTS : HR_HOT_PARTS);
    uint32_t holders = record->holders + (block->state == BLOCK_OPENED);
    uint64_t share = all / hr_max(holders, HR_HOT_SHARES_MIN);
    (void)hr_subtract(&all, others);
    return hr_min(share, all);
}

static bool top_up(struct hr_grantor *grantor, struct hr_granted_block *block, uint64_t wanted, struct hr_now now)
{
    uint64_t units = wanted > unspent_of(block) ? wanted - unspent_of(block) : 0;
    if (block->granted + units > HR_COST_MAX ||
        (units > 0 && !hr_outstanding_grant(grantor->config.limiter, block->record, units, now))) {
        return false;
    }
    block->granted += units;
    grantor->counts.issued += units;
    return true;
}

/* Lets the holder deny locally, if possible. Never for a sliding window, where the holder cannot tell when there is
 * room again, nor with presumed usage, whose denials only the owner can mark, nor for a quota in shadow, whose excess
 * only the owner can count. The view leaves out what open holds may give back, so that the holder denies nothing that
 * could fit. */
static bool declare_exhausted(struct hr_grantor *grantor, struct hr_granted_block *block, struct hr_now now,
                              struct hr_outstanding_view *view)
{
    struct hr_outstanding *record = block->record;
    if (record->units > 0 || view->has_presumed || view->level.remaining > view->rule->capacity / 2 ||
        hr_algorithm_weighs_previous(view->rule->algorithm) ||
        hr_outstanding_counts_excess(grantor->config.limiter, record)) {
        return false;
    }
    uint64_t held = grantor->config.held(grantor->config.user, record->counter.id);
    if (held > 0 && !hr_outstanding_view(grantor->config.limiter, record, held, now, view)) {
        return false;
    }
    record->deniers += !block->may_deny;
    block->may_deny = true;
    return true;
}

static void hold(struct hr_grantor *grantor, struct hr_granted_block *block, int64_t window, hr_ns until)
{
    if (block->state == BLOCK_OPENED) {
        block->state = BLOCK_HELD;
        block->expires_at = until;
        block->window = window;
        block->record->holders++;
        grantor->held_count++;
    }
    block->expires_at = hr_max(until, block->expires_at);
    grantor->due_at = hr_min(grantor->due_at, block->expires_at);
}

/* Returns the verb of the answer, and fills in `grant` for HR_HOT_GRANT. */
static enum hr_hot_verb renew(struct hr_grantor *grantor, struct hr_granted_block *block,
                              const struct hr_hot_entry *report, struct hr_now now, struct hr_hot_entry *grant)
{
    hr_assert(block->state == BLOCK_OPENED || block->state == BLOCK_HELD);
    struct hr_outstanding *record = block->record;
    struct hr_outstanding_view view;
    if (now.steady < grantor->paused_until ||
        !is_owner_at(grantor, record->counter.id, now.steady + HR_HOT_LIFETIME_NS + GRACE_NS)) {
        return HR_HOT_REFUSE;
    }
    if (record->is_recalled || !hr_outstanding_view(grantor->config.limiter, record, unspent_of(block), now, &view) ||
        (block->state == BLOCK_HELD && view.window != block->window) || view.window_left_ns <= 0) {
        return HR_HOT_RECALL;
    }
    uint64_t share = share_of(block, view.level.remaining);
    grant->is_exhausted = share == 0 || share < report->least || unspent_of(block) > 2 * share;
    if (block->is_shared && view.keeps_previous) { /* the holder has an older release or older limits */
        return HR_HOT_REFUSE;
    }
    if (grant->is_exhausted ? block->is_shared || !declare_exhausted(grantor, block, now, &view)
                            : !top_up(grantor, block, hr_min(report->wanted, share), now)) {
        return HR_HOT_REFUSE;
    }
    grant->granted = block->granted;
    grant->level = view.level;
    if (hr_algorithm_has_calendar(view.rule->algorithm)) { /* as in the owner's own answers */
        grant->level.remaining += record->units - unspent_of(block);
    }
    grant->lifetime_ns = hr_min(view.window_left_ns, HR_HOT_LIFETIME_NS);
    hold(grantor, block, view.window, now.steady + grant->lifetime_ns + GRACE_NS);
    return HR_HOT_GRANT;
}

/* --- entries from holders --- */

static void post_closed(struct hr_grantor *grantor, uint64_t holder, const struct hr_hot_entry *asked)
{
    const struct hr_hot_entry closed = {.verb = HR_HOT_CLOSED, .slot = asked->slot, .block_id = asked->block_id};
    hr_hot_post(grantor->config.batches, holder, &closed);
}

/* A new block has no units, so a late or repeated OPEN costs nothing. */
static void open_block(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, hr_ns now)
{
    const struct hr_counter counter = {
        .id = entry->counter,
        .name = entry->name,
        .terms = {.override = entry->terms.override, .anchor_day = entry->terms.anchor_day}};
    bool may_open = grantor->slots.count < hr_hot_room(grantor->config.blocks_max, entry->is_shared) &&
                    now >= grantor->paused_until && is_owner_at(grantor, counter.id, now);
    struct hr_outstanding *record =
        may_open ? hr_outstanding_open(grantor->config.limiter, counter, entry->digest) : NULL;
    if (record == NULL) {
        post_closed(grantor, from, entry);
        return;
    }
    struct hr_granted_block *block = new_block(grantor);
    block->holder = from;
    block->is_shared = entry->is_shared;
    block->slot = entry->slot;
    block->record = record;
    block->expires_at = now + HR_HOT_LIFETIME_NS;
    post(grantor, block, HR_HOT_OPENED);
}

static void receive_report(struct hr_grantor *grantor, struct hr_granted_block *block,
                           const struct hr_hot_entry *report, struct hr_now now)
{
    if (block->state == BLOCK_OVERDUE) {
        post(grantor, block, HR_HOT_RECALL);
        return;
    }
    if (report->spent > block->spent) {
        hr_outstanding_release(grantor->config.limiter, block->record, report->spent - block->spent, now);
        grantor->counts.spent += report->spent - block->spent;
        block->spent = report->spent;
    }
    struct hr_hot_entry answer = {
        .slot = block->slot, .block_id = block->number, .stamp = report->stamp, .spent = block->spent};
    answer.verb = renew(grantor, block, report, now, &answer);
    hr_hot_post(grantor->config.batches, block->holder, &answer);
}

static void receive_return(struct hr_grantor *grantor, struct hr_granted_block *block, uint64_t spent,
                           struct hr_now now)
{
    if (block->state == BLOCK_HELD) {
        release(grantor, block, now);
    }
    const struct hr_unspent unspent = {block->granted - spent, block->window, block->expires_at};
    if (!hr_defect(RETURN_LOST)) {
        hr_outstanding_give_back(grantor->config.limiter, block->record, &unspent, now);
    }
    grantor->counts.spent += spent - block->spent;
    grantor->counts.returned += unspent.units;
    post(grantor, block, HR_HOT_CLOSED);
    free_block(grantor, block);
}

void hr_grantor_receive(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, struct hr_now now)
{
    if (entry->verb == HR_HOT_OPEN) {
        open_block(grantor, from, entry, now.steady);
        return;
    }
    struct hr_granted_block *block = &grantor->blocks[entry->block_id % grantor->config.blocks_max];
    if (block->state == BLOCK_FREE || block->number != entry->block_id || block->holder != from ||
        !expire(grantor, block, now)) {
        post_closed(grantor, from, entry);
    } else if (entry->spent > block->granted) {
        return; /* no correct holder sends this */
    } else if (entry->verb == HR_HOT_REPORT) {
        receive_report(grantor, block, entry, now);
    } else if (entry->spent >= block->spent) {
        receive_return(grantor, block, entry->spent, now);
    }
}

/* --- recalls --- */

void hr_grantor_tick(struct hr_grantor *grantor, struct hr_now now)
{
    grantor->outstanding.has_new_recall = false;
    grantor->due_at = hr_next_beat(now.steady, HR_HOT_RENEW_NS);
    for (uint32_t i = 0; i < grantor->slots.fresh; i++) {
        struct hr_granted_block *block = &grantor->blocks[i];
        if (block->state == BLOCK_FREE || !expire(grantor, block, now) || block->state != BLOCK_HELD) {
            continue;
        }
        if (block->record->is_recalled && now.steady - block->recalled_at >= RECALL_AGAIN_NS) {
            grantor->counts.recalls += block->recalled_at == 0;
            block->recalled_at = now.steady;
            post(grantor, block, HR_HOT_RECALL);
        }
        const hr_ns due_at = block->record->is_recalled ? block->recalled_at + RECALL_AGAIN_NS : block->expires_at;
        grantor->due_at = hr_min(grantor->due_at, due_at);
    }
}

void hr_grantor_pause(struct hr_grantor *grantor, hr_ns until)
{
    struct hr_outstanding_pool *pool = &grantor->outstanding;
    grantor->paused_until = hr_max(until, grantor->paused_until);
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

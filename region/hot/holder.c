#include "region/hot/holder.h"

#include "base/defect.h"
#include "base/minmax.h"

#define IDLE_NS HR_NS_PER_S
#define SHARED_IDLE_NS (5 * HR_NS_PER_S)
#define SEQUENTIAL_NS (500 * HR_NS_PER_MS)

/* Demand is measured over at least this time. */
#define MEASURE_NS_MIN (10 * HR_NS_PER_MS)

/* A RETURN is resent after this time, or after a quarter of the time since the first if that is longer. Shared
 * blocks lapse by the thousand, and resending them as often would crowd out requests to an owner that is slow. */
#define RETURN_AGAIN_NS (10 * HR_NS_PER_MS)
#define RETURN_LAPSED_AGAIN_NS HR_HOT_RENEW_NS
#define RETURNING_NS_MAX (10 * HR_NS_PER_S)

/* The smallest useful block, in requests. */
#define REQUESTS_MIN 16U

enum block_state { BLOCK_FREE, BLOCK_OPENING, BLOCK_OPEN, BLOCK_RETURNING };

struct hr_held_block {
    enum block_state state;
    uint32_t limit;
    bool is_shared, is_asked;
    bool has_lapsed;   /* it is shared, and is returned because its renewal was late */
    uint64_t renew_at; /* renew when this many units are spent or promised */
    hr_ns due_at;
    struct hr_hot_block block;
    uint64_t name, owner, block_id;
    uint64_t wanted, least;
    hr_ns since; /* when it entered this state */
    hr_ns reported_at, used_at;
};

void hr_holder_init(struct hr_holder *holder, const struct hr_holder_config *config, struct hr_bump *bump)
{
    *holder = (struct hr_holder){.config = *config};
    holder->blocks = hr_bump_take(bump, config->blocks_max, sizeof(*holder->blocks), 64);
    hr_slots_init(&holder->slots, config->blocks_max, bump);
    hr_id_index_init(&holder->index, config->blocks_max, bump);
    hr_demand_init(&holder->demand, 2 * config->blocks_max, bump);
}

static uint32_t slot_of(const struct hr_holder *holder, const struct hr_held_block *held)
{
    return (uint32_t)(held - holder->blocks);
}

static void post(struct hr_holder *holder, const struct hr_held_block *held, struct hr_hot_entry entry)
{
    hr_assert(held->block.spent <= held->block.granted);
    entry.slot = slot_of(holder, held);
    entry.block_id = held->block_id;
    entry.spent = held->block.spent;
    hr_hot_post(holder->config.batches, held->owner, &entry);
}

/* For an open block: when its grant ends, or the first is overdue. */
static hr_ns expires_at(const struct hr_held_block *held)
{
    return held->block.valid_until != 0 ? held->block.valid_until : held->since + HR_HOT_LIFETIME_NS;
}

static bool has_expired(const struct hr_held_block *held, hr_ns now)
{
    return now >= expires_at(held);
}

/* From then on the worker seems to have a single, sequential caller. */
static hr_ns sequential_at(const struct hr_holder *holder)
{
    return hr_max(holder->concurrent_at, holder->other_connection_at) + SEQUENTIAL_NS;
}

/* Makes sure that a tick comes when the block is due or expires. */
static void schedule(struct hr_holder *holder, const struct hr_held_block *held)
{
    holder->due_at = hr_min(holder->due_at, held->due_at);
    if (held->state == BLOCK_OPEN) {
        holder->due_at = hr_min(holder->due_at, expires_at(held));
        holder->due_at = hr_min(holder->due_at, sequential_at(holder));
    }
}

/* The block of an exhausted counter is useful only while it denies requests. */
static bool is_useful(const struct hr_holder *holder, const struct hr_held_block *held, hr_ns now)
{
    const struct hr_hot_block *block = &held->block;
    if (held->is_shared) {
        return now < holder->demand.loaded_until && (block->demanded > 0 || now - held->used_at < SHARED_IDLE_NS);
    }
    return block->is_exhausted ? block->has_denied : block->demanded > 0 || now - held->used_at < IDLE_NS;
}

/* --- returning --- */

/* Removes the block from the index, so that nothing more is spent from it. */
static void withdraw(struct hr_holder *holder, struct hr_held_block *held)
{
    if (held->state != BLOCK_RETURNING) {
        hr_id_index_erase(&holder->index, held->block.counter);
        hr_assert(holder->open_count > 0);
        holder->open_count--;
    }
}

static void drop(struct hr_holder *holder, struct hr_held_block *held)
{
    withdraw(holder, held);
    held->state = BLOCK_FREE;
    hr_slots_free(&holder->slots, slot_of(holder, held));
}

static void give_back(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    hr_assert(held->state != BLOCK_FREE);
    if (held->state == BLOCK_OPENING) {
        drop(holder, held);
        return;
    }
    withdraw(holder, held);
    if (held->state != BLOCK_RETURNING) {
        held->since = now;
    }
    held->state = BLOCK_RETURNING;
    const hr_ns again_ns = held->has_lapsed ? RETURN_LAPSED_AGAIN_NS : RETURN_AGAIN_NS;
    held->due_at = now + hr_max(again_ns, (now - held->since) / 4);
    post(holder, held, (struct hr_hot_entry){.verb = HR_HOT_RETURN});
}

/* Returns a block whose counter is still in demand. */
static void interrupt(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    if (!held->is_shared) {
        hr_demand_resume(&holder->demand, held->block.counter, now);
    }
    held->has_lapsed = held->is_shared && has_expired(held, now);
    give_back(holder, held, now);
}

void hr_holder_return_all(struct hr_holder *holder, hr_ns now)
{
    for (uint32_t i = 0; holder->slots.count > 0 && i < holder->slots.fresh; i++) {
        struct hr_held_block *held = &holder->blocks[i];
        if (held->state == BLOCK_OPENING || held->state == BLOCK_OPEN) {
            interrupt(holder, held, now);
        }
        if (held->has_lapsed) { /* it must not be opened again */
            held->has_lapsed = false;
            held->due_at = hr_min(held->due_at, now + RETURN_AGAIN_NS);
        }
    }
    holder->due_at = now;
}

/* --- requesting --- */

/* NULL: there is no need or no room. A hot counter takes over the block that it has not yet asked for as a shared one.
 */
static struct hr_held_block *add_block(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost,
                                       bool is_shared, hr_ns now)
{
    const struct hr_place place = hr_place_of(&holder->config.places, touch->counter, now);
    uint32_t slot = hr_id_index_find(&holder->index, touch->counter);
    if (slot != HR_SLOT_NONE) {
        struct hr_held_block *held = &holder->blocks[slot];
        held->is_shared &= is_shared || held->is_asked;
        return held->is_asked ? NULL : held;
    }
    if (place.kind != HR_PLACE_AT || holder->slots.count >= hr_hot_room(holder->config.blocks_max, is_shared)) {
        return NULL;
    }
    slot = hr_slots_take(&holder->slots);
    holder->blocks[slot] = (struct hr_held_block){
        .state = BLOCK_OPENING,
        .limit = hr_limiter_limit_index(holder->config.limiter, touch->limit),
        .is_shared = is_shared,
        .due_at = now,
        .block = {.counter = touch->counter, .largest_cost = cost, .terms = hr_hot_terms_of(&touch->terms)},
        .name = touch->name,
        .owner = place.member,
        .since = now,
        .used_at = now};
    hr_id_index_insert(&holder->index, touch->counter, slot);
    holder->open_count++;
    schedule(holder, &holder->blocks[slot]);
    return &holder->blocks[slot];
}

static const struct hr_rule *rule_of(const struct hr_holder *holder, const struct hr_held_block *held)
{
    return hr_hot_rule(held->block.terms, hr_limiter_limit(holder->config.limiter, held->limit));
}

static void ask(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    hr_assert(held->state == BLOCK_OPENING);
    held->is_asked = true;
    held->due_at = now + (held->is_shared ? HR_HOT_LIFETIME_NS : HR_HOT_RENEW_NS);
    post(holder, held,
         (struct hr_hot_entry){.verb = HR_HOT_OPEN,
                               .counter = held->block.counter,
                               .name = held->name,
                               .digest = hr_hot_digest(rule_of(holder, held)),
                               .terms = held->block.terms,
                               .is_shared = held->is_shared});
}

void hr_holder_open(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost, hr_ns now)
{
    struct hr_held_block *held = add_block(holder, touch, cost, false, now);
    hr_demand_forget(&holder->demand, touch->counter);
    if (held != NULL) {
        holder->concurrent_at = now;
        ask(holder, held, now);
    }
}

void hr_holder_open_shared(struct hr_holder *holder, const struct hr_touch *touch, uint64_t cost, hr_ns now)
{
    uint64_t first_share =
        hr_terms_rule(&touch->terms, touch->limit)->capacity / HR_HOT_SHARED_PARTS / HR_HOT_SHARES_MIN;
    if (now - holder->concurrent_at < SEQUENTIAL_NS && cost <= first_share / REQUESTS_MIN) {
        (void)add_block(holder, touch, cost, true, now);
    }
}

/* A block grows at once, and shrinks by at most half at a time. */
static void resize(struct hr_held_block *held, hr_ns now)
{
    struct hr_hot_block *block = &held->block;
    uint64_t measured_ns = (uint64_t)hr_max(now - held->reported_at, MEASURE_NS_MIN);
    uint64_t demand =
        hr_u128_saturate(hr_u128_div(hr_u128_mul(block->demanded, HR_HOT_RENEW_NS), measured_ns), HR_COST_MAX);
    if (block->largest_cost > 0) {
        held->least = REQUESTS_MIN * block->largest_cost;
    }
    held->wanted = hr_max(hr_max(2 * demand, held->wanted / 2), held->least);
    if (block->demanded > 0) {
        held->used_at = now;
    }
    block->demanded = block->largest_cost = 0;
    block->has_denied = false;
}

static void report(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    hr_assert(held->state == BLOCK_OPEN);
    resize(held, now);
    held->reported_at = now;
    held->due_at = hr_next_beat(now + MEASURE_NS_MIN, HR_HOT_RENEW_NS);
    held->renew_at = UINT64_MAX;
    schedule(holder, held);
    post(holder, held,
         (struct hr_hot_entry){.verb = HR_HOT_REPORT, .stamp = now, .wanted = held->wanted, .least = held->least});
}

struct hr_hot_block *hr_holder_find(struct hr_holder *holder, struct hr_id128 counter, hr_ns now)
{
    uint32_t slot = holder->open_count == 0 ? HR_SLOT_NONE : hr_id_index_find(&holder->index, counter);
    if (slot == HR_SLOT_NONE || now >= holder->blocks[slot].block.valid_until) {
        return NULL;
    }
    struct hr_held_block *held = &holder->blocks[slot];
    if (held->block.spent + held->block.promised >= held->renew_at) {
        report(holder, held, now);
    }
    return &held->block;
}

const struct hr_hot_block *hr_holder_next_valid(const struct hr_holder *holder, uint32_t *cursor, hr_ns now)
{
    while (*cursor < holder->slots.fresh) {
        const struct hr_held_block *held = &holder->blocks[(*cursor)++];
        if (held->state == BLOCK_OPEN && now < held->block.valid_until) {
            return &held->block;
        }
    }
    return NULL;
}

/* --- entries from owners --- */

static void receive_grant(struct hr_holder *holder, struct hr_held_block *held, const struct hr_hot_entry *grant,
                          hr_ns now)
{
    struct hr_hot_block *block = &held->block;
    /* An expired block has lost track of its promises. */
    if (has_expired(held, now) || grant->stamp < hr_max(block->level_at, held->since) ||
        grant->stamp > held->reported_at || grant->spent > block->spent) {
        return;
    }
    const struct hr_hot_update update = {grant->level, grant->spent, grant->stamp};
    hr_hot_block_set_level(block, rule_of(holder, held), &update, now);
    block->granted = hr_max(block->granted, grant->granted);
    block->is_exhausted = grant->is_exhausted || (hr_defect(DENIAL_STAYS) && block->is_exhausted);
    block->valid_until = grant->stamp + grant->lifetime_ns - grant->lifetime_ns / HR_CLOCKS_APART;
    if (hr_defect(BLOCK_OUTLIVES)) {
        block->valid_until = INT64_MAX;
    }
    /* Promised units are not reported, so renewing because of them alone would gain nothing. */
    uint64_t half = grant->spent + (block->granted - grant->spent) / 2;
    held->renew_at = grant->is_exhausted ? UINT64_MAX : hr_max(half, block->spent + block->promised + 1);
    if (!grant->is_exhausted && block->spent >= half && block->spent > grant->spent) {
        report(holder, held, now);
    }
}

static void receive_when_opening(struct hr_holder *holder, struct hr_held_block *held, const struct hr_hot_entry *entry,
                                 hr_ns now)
{
    if (entry->verb == HR_HOT_OPENED && hr_id128_equal(entry->counter, held->block.counter) &&
        entry->terms.override == held->block.terms.override &&
        entry->terms.anchor_day == held->block.terms.anchor_day) {
        held->state = BLOCK_OPEN;
        held->block_id = entry->block_id;
        held->since = now;
        report(holder, held, now);
    } else if (entry->verb == HR_HOT_CLOSED && entry->block_id == 0) {
        drop(holder, held);
    }
}

/* A stall makes all blocks lapse. Shared counters are many and seldom asked, so their requests would take seconds to
 * earn them again, and need a two-phase commit each until then. */
static bool should_reopen(const struct hr_holder *holder, const struct hr_held_block *held, hr_ns now)
{
    const struct hr_hot_block *block = &held->block;
    const bool is_same_period = (now + HR_HOT_LIFETIME_NS - block->level_at) / HR_NS_PER_MS < block->reset_ms;
    return held->has_lapsed && is_same_period && is_useful(holder, held, now) &&
           hr_id_index_find(&holder->index, block->counter) == HR_SLOT_NONE;
}

/* The next tick asks for it. */
static void reopen(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    hr_assert(held->state == BLOCK_RETURNING);
    held->state = BLOCK_OPENING;
    held->is_asked = held->has_lapsed = false;
    held->block_id = 0;
    held->block = (struct hr_hot_block){.counter = held->block.counter, .terms = held->block.terms};
    held->since = held->due_at = now;
    hr_id_index_insert(&holder->index, held->block.counter, slot_of(holder, held));
    holder->open_count++;
}

void hr_holder_receive(struct hr_holder *holder, uint64_t from, const struct hr_hot_entry *entry, hr_ns now)
{
    struct hr_held_block *held = entry->slot < holder->slots.fresh ? &holder->blocks[entry->slot] : NULL;
    if (held == NULL || held->state == BLOCK_FREE || !held->is_asked || held->owner != from) {
        return;
    }
    if (held->state == BLOCK_OPENING) {
        receive_when_opening(holder, held, entry, now);
    } else if (entry->block_id != held->block_id || entry->verb == HR_HOT_OPENED) {
        return;
    } else if (entry->verb == HR_HOT_CLOSED && should_reopen(holder, held, now)) {
        reopen(holder, held, now);
    } else if (entry->verb == HR_HOT_CLOSED) {
        drop(holder, held);
    } else if (entry->verb == HR_HOT_GRANT) {
        if (held->state == BLOCK_OPEN) {
            receive_grant(holder, held, entry, now);
        }
    } else if (entry->verb == HR_HOT_RECALL && held->state == BLOCK_OPEN) {
        interrupt(holder, held, now);
    } else {
        give_back(holder, held, now);
    }
    if (held->state != BLOCK_FREE) {
        schedule(holder, held);
    }
}

/* --- time --- */

static void tick_block(struct hr_holder *holder, struct hr_held_block *held, hr_ns now)
{
    if (!held->is_asked) {
        ask(holder, held, now);
    } else if (held->state == BLOCK_OPEN && is_useful(holder, held, now)) {
        report(holder, held, now);
    } else if (held->state == BLOCK_RETURNING && now - held->since >= RETURNING_NS_MAX) {
        drop(holder, held);
    } else {
        give_back(holder, held, now);
    }
}

void hr_holder_tick(struct hr_holder *holder, hr_ns now)
{
    holder->due_at = INT64_MAX;
    for (uint32_t i = 0; i < holder->slots.fresh; i++) {
        struct hr_held_block *held = &holder->blocks[i];
        if (held->state == BLOCK_OPEN && now >= sequential_at(holder)) {
            give_back(holder, held, now);
        } else if (held->state == BLOCK_OPEN && has_expired(held, now)) {
            interrupt(holder, held, now);
        } else if (held->state != BLOCK_FREE && now >= held->due_at) {
            tick_block(holder, held, now);
        }
        if (held->state != BLOCK_FREE) {
            schedule(holder, held);
        }
    }
}

#include "node/core/core.h"

#include <assert.h>

#include "base/bump.h"
#include "limiter/stats.h"
#include "limiter/strict/allocations.h"
#include "node/core/core_state.h"
#include "region/global/loose/peers.h"

/* Maximum size of one store batch from the cap keeper. */
#define CAPS_BATCH_BYTES (512U << 10)

/* Room for the largest message plus the others that one loop iteration may queue. */
#define OUTBOX_BYTES (8U << 20)

#define COUNTERS_PER_LATE_CHARGE 16
#define BLOCKS_PER_CALL 2

/* A worker cannot fail on its own, so calls between the workers of one node get a long deadline. It stays well below
 * the largest one that a call can encode, because the loop's clock may lag slightly behind a request's. */
#define WORKER_POOL_DEADLINE_NS (5 * HR_NS_PER_S)
#define WORKER_POOL_OUTBOX_BYTES (2U << 20)
#define WORKER_POOL_CALLS_MAX 32768U
#define WORKER_POOL_GATHERS_MAX 1024U

static_assert(WORKER_POOL_DEADLINE_NS / HR_NS_PER_US <= HR_CALL_LEFT_US_MAX, "a call can encode its deadline");

/* --- component configuration --- */

static uint8_t last_worker(const struct hr_core_config *config)
{
    return (uint8_t)(config->shard.slice.count > 1 ? config->shard.slice.count - 1 : 0);
}

static struct hr_swim_config swim_config(const struct hr_core_config *config)
{
    struct hr_swim_config swim = {
        .self = config->self,
        .seed_count = config->seed_count,
        .seeds = config->seeds,
        .region_count = config->region_count,
        .rng_seed = config->rng_seed,
    };
    swim.self.last_worker = last_worker(config);
    for (uint32_t i = 0; i < config->region_count && i < HR_SWIM_REGIONS_MAX; i++) {
        swim.regions[i] = config->regions[i].name;
    }
    return swim;
}

static struct hr_ownership_config ownership_config(const struct hr_core_config *config)
{
    return (struct hr_ownership_config){
        .boot = config->self.incarnation,
        .cluster_id = config->rng_seed | 1,
        .has_seeds = config->seed_count > 0,
        .saves = config->shard.sizes.saves,
        .nodes_max = HR_REGION_NODES_MAX,
        .worker_count = config->shard.slice.count,
    };
}

/* True for the core that runs the node-wide protocols. */
static bool runs_region(const struct hr_core_config *config)
{
    return !config->is_alone && config->first == NULL;
}

static bool has_regions(const struct hr_core_config *config)
{
    return !config->is_alone && config->region_count >= 2 && config->region_count <= HR_REGIONS_MAX &&
           config->shard.sizes.shares_max > 0;
}

static bool has_caps(const struct hr_core_config *config)
{
    return runs_region(config) && has_regions(config);
}

static struct hr_cap_regions cap_regions(const struct hr_core_config *config)
{
    struct hr_cap_regions regions = {.count = config->region_count};
    for (uint32_t k = 0; k < config->region_count; k++) {
        regions.names[k] = config->regions[k].name;
        regions.weights[k] = config->regions[k].weight;
        if (hr_span_equal(regions.names[k], hr_span_of(config->self.region))) {
            regions.self = k;
        }
    }
    return regions;
}

static struct hr_shard_config shard_config(const struct hr_core_config *config)
{
    struct hr_shard_config shard = config->shard;
    if (has_regions(config)) {
        const struct hr_cap_regions regions = cap_regions(config);
        shard.sizes.regions = hr_loose_regions(&regions);
    }
    return shard;
}

/* --- memory --- */

/* Components that take their memory as one block of a given size. */
struct memory {
    void *shard, *swim, *ownership;
    size_t shard_bytes, swim_bytes, ownership_bytes;
};

static struct hr_core *lay_out(const struct hr_core_config *config, struct memory *ret_memory, struct hr_bump *bump)
{
    const struct hr_swim_config swim = swim_config(config);
    const struct hr_ownership_config ownership = ownership_config(config);
    struct hr_core *core = hr_bump_take(bump, 1, sizeof(*core), 64);
    const struct hr_shard_config shard = shard_config(config);
    ret_memory->shard_bytes = hr_shard_bytes(&shard);
    ret_memory->shard = hr_bump_take(bump, 1, ret_memory->shard_bytes, 64);
    if (!runs_region(config)) {
        return core;
    }
    ret_memory->swim_bytes = hr_swim_bytes(&swim);
    ret_memory->swim = hr_bump_take(bump, 1, ret_memory->swim_bytes, 64);
    ret_memory->ownership_bytes = hr_ownership_bytes(&ownership);
    ret_memory->ownership = hr_bump_take(bump, 1, ret_memory->ownership_bytes, 64);
    return core;
}

static void lay_out_map_entries(const struct hr_core_config *config, struct hr_replicated_map *replicated_map,
                                struct hr_bump *bump)
{
    uint64_t self = hr_member_id(hr_span_of(config->self.region), hr_span_of(config->self.name));
    hr_replicated_map_init(
        replicated_map, config->map_entries_max > 0 ? config->map_entries_max : HR_CORE_MAP_ENTRIES_MAX,
        config->map_entry_bytes > 0 ? config->map_entry_bytes : HR_CORE_MAP_ENTRY_BYTES, self, config->rng_seed, bump);
}

/* `core` is NULL during the sizing pass. */
static void lay_out_live(const struct hr_core_config *config, struct hr_core *core, struct hr_bump *bump)
{
    struct hr_signal_exchange_config exchange = {.worker = config->shard.slice.number,
                                                 .worker_count = last_worker(config) + 1U};
    struct hr_signal_exchange signals;
    struct hr_list_edits edits = {0};
    struct hr_list_exchange lists = {0};
    if (core != NULL) {
        core->live = hr_limiter_live(hr_shard_limiter(core->shard));
        core->live->lists = &core->first->list_edits;
        exchange.signals = &core->live->signals;
        exchange.outbox = &core->outbox;
        exchange.members = core->members;
        exchange.node = core->node;
    }
    hr_signal_exchange_init(&signals, &exchange, bump);
    if (config->first == NULL) {
        hr_list_edits_init(&edits, bump);
        hr_list_exchange_init(&lists, core == NULL ? NULL : &core->list_edits, exchange.outbox, config->rng_seed, bump);
    }
    if (core != NULL) {
        core->signals = signals;
        core->list_edits = edits;
        core->lists = lists;
    }
}

static void lay_out_caps(const struct hr_core_config *config, struct hr_core *core, struct hr_bump *bump,
                         struct hr_now now)
{
    struct hr_core measured = {0};
    struct hr_core *to = core == NULL ? &measured : core;
    const struct hr_cap_keeper_config keeper = {
        .limiters = core == NULL ? NULL : core->limiters,
        .worker_count = config->shard.slice.count,
        .guard = config->guard,
        .ownership = core == NULL ? NULL : core->ownership,
        .members = core == NULL ? NULL : core->members,
        .replicated_map = &to->replicated_map,
        .outbox = &to->outbox,
        .regions = cap_regions(config),
        .incarnation = config->self.incarnation,
        .hot_max = config->hot_max > 0 ? config->hot_max : HR_CORE_HOT_MAX,
        .counters_max =
            config->shard.sizes.counters_max * (config->shard.slice.count > 1 ? config->shard.slice.count : 1),
        .saves = config->shard.sizes.saves,
    };
    const struct hr_loose_config loose = {
        keeper.limiters, last_worker(config) + 1U, keeper.ownership, keeper.members, keeper.outbox, keeper.regions};
    to->loose = hr_loose_init(&loose, bump);
    to->caps = hr_cap_keeper_init(&keeper, bump, now);
    void *batch = hr_bump_take(bump, 1, CAPS_BATCH_BYTES, 64);
    hr_batch_init(&to->store.caps_batch, batch, CAPS_BATCH_BYTES);
}

static uint64_t held_units(const void *user, struct hr_id128 counter)
{
    const struct hr_core *core = user;
    return hr_holds_units(core->holds, counter);
}

static struct hr_hot *lay_out_hot(struct hr_core *core, const struct hr_holds_config *holds, uint32_t calls,
                                  struct hr_bump *bump)
{
    const struct hr_hot_config hot = {
        .blocks_max = BLOCKS_PER_CALL * calls,
        .grantor = {.first_serial = holds->first_serial,
                    .limiter = holds->limiter,
                    .places = holds->places,
                    .held = held_units,
                    .user = core},
        .members = holds->members,
        .outbox = holds->outbox,
    };
    return hr_hot_init(&hot, bump);
}

/* The router, holds and outbox. They serve requests with several owners, be these nodes or workers of one node. */
static void lay_out_routing(const struct hr_core_config *config, struct hr_core *core, struct hr_bump *bump)
{
    struct hr_outbox outbox;
    bool is_worker_pool = config->is_alone;
    uint32_t usual = is_worker_pool ? WORKER_POOL_CALLS_MAX : HR_CORE_CALLS_MAX;
    uint32_t calls = config->calls_max > 0 ? config->calls_max : usual;
    uint64_t first = config->rng_seed >> 12; /* message ids are below 2^53 */
    const struct hr_members *members = core == NULL ? NULL : is_worker_pool ? &core->workers : core->members;
    const struct hr_places places = hr_core_places(core, is_worker_pool);
    struct hr_holds_config holds = {
        .holds_max = calls / 4 + 1,
        .coordinators_max = calls / (is_worker_pool ? 4 : 8) + 1,
        .late_charges_max = is_worker_pool ? 0 : config->shard.sizes.counters_max / COUNTERS_PER_LATE_CHARGE,
        .deadline_ns = config->call_deadline_ns > 0 ? config->call_deadline_ns : HR_CALL_DEADLINE_NS,
        .limiter = core == NULL ? NULL : hr_shard_limiter(core->shard),
        .members = members,
        .places = places,
        .outbox = core == NULL ? NULL : &core->outbox,
        .request_serial = core == NULL ? NULL : core->parts.serial,
        .first_serial = first,
        .self = core == NULL ? 0 : core->self,
        .is_one_process = is_worker_pool,
    };
    holds.hot = is_worker_pool ? NULL : lay_out_hot(core, &holds, calls, bump);
    struct hr_holds *own_holds = hr_holds_init(&holds, bump);
    const struct hr_router_config router = {
        .jobs_max = calls,
        .gathers_max = is_worker_pool ? WORKER_POOL_GATHERS_MAX : 0,
        .deadline_ns = is_worker_pool ? WORKER_POOL_DEADLINE_NS : config->call_deadline_ns,
        .first_id = first,
        .self = holds.self,
        .limiter = holds.limiter,
        .places = places,
        .outbox = holds.outbox,
        .holds = own_holds,
        .hot = holds.hot,
        .is_one_process = is_worker_pool,
    };
    struct hr_router *own_router = hr_router_init(&router, bump);
    struct hr_cross_shard cross_shard = {0};
    hr_outbox_init(&outbox, is_worker_pool ? WORKER_POOL_OUTBOX_BYTES : OUTBOX_BYTES, bump);
    if (config->shard.slice.count > 1) {
        hr_cross_shard_init(&cross_shard, config->shard.slice.count, bump);
    }
    if (core != NULL) {
        core->outbox = outbox;
        core->holds = own_holds;
        core->hot = holds.hot;
        core->router = own_router;
        core->cross_shard = cross_shard;
    }
}

/* Components that allocate from `bump` as they are initialized. `core` is NULL during the sizing pass. */
static void lay_out_protocols(const struct hr_core_config *config, struct hr_core *core, struct hr_bump *bump)
{
    struct hr_envelope opener;
    struct hr_store_batch records;
    const struct hr_envelope_config envelope = {&config->secret, config->cluster, core == NULL ? 0 : core->self,
                                                config->self.incarnation};
    lay_out_routing(config, core, bump);
    hr_envelope_init(&opener, &envelope, bump);
    void *batch = hr_bump_take(bump, 1, runs_region(config) ? HR_OWNERSHIP_BATCH_BYTES : 0, 64);
    hr_batch_init(&records, batch, HR_OWNERSHIP_BATCH_BYTES);
    if (core != NULL) {
        core->envelope = opener;
        core->store.batch = records;
    }
}

static bool is_standalone_pool(const struct hr_core_config *config)
{
    return config->is_alone && config->shard.slice.count > 1;
}

size_t hr_core_bytes(const struct hr_core_config *config)
{
    struct hr_bump bump = {0};
    struct memory memory = {0};
    struct hr_replicated_map replicated_map;
    (void)lay_out(config, &memory, &bump);
    lay_out_map_entries(config, &replicated_map, &bump);
    if (memory.shard_bytes == 0 || (runs_region(config) && (memory.swim_bytes == 0 || memory.ownership_bytes == 0))) {
        return 0;
    }
    if (!config->is_alone) {
        lay_out_protocols(config, NULL, &bump);
    } else if (is_standalone_pool(config)) {
        lay_out_routing(config, NULL, &bump);
    }
    if (has_caps(config)) {
        lay_out_caps(config, NULL, &bump, (struct hr_now){0});
    }
    lay_out_live(config, NULL, &bump);
    return bump.taken;
}

/* --- start --- */

static bool init_region(struct hr_core *core, const struct hr_core_config *config, const struct memory *memory,
                        struct hr_now now)
{
    const struct hr_swim_config swim = swim_config(config);
    struct hr_ownership_config ownership = ownership_config(config);
    core->swim = hr_swim_init(&swim, &core->outbox, memory->swim, memory->swim_bytes);
    if (core->swim == NULL) {
        return false;
    }
    core->members = hr_swim_members(core->swim);
    core->view = core->members->view;
    ownership.members = core->members;
    ownership.outbox = &core->outbox;
    ownership.limiters = core->limiters;
    ownership.replies = hr_core_ownership_replies(core);
    core->ownership = hr_ownership_init(&ownership, now.steady, memory->ownership, memory->ownership_bytes);
    return core->ownership != NULL;
}

static bool is_own(const void *core, struct hr_id128 counter, struct hr_now now)
{
    return hr_core_is_own(core, counter, now);
}

static bool init_protocols(struct hr_core *core, const struct hr_core_config *config, const struct memory *memory,
                           struct hr_bump *bump, struct hr_now now)
{
    if (runs_region(config) && !init_region(core, config, memory, now)) {
        return false;
    }
    core->swim = core->first->swim;
    core->members = core->first->members;
    core->ownership = core->first->ownership;
    lay_out_protocols(config, core, bump);
    hr_shard_set_is_here(core->shard, hr_core_is_here, core);
    hr_limiter_set_is_own(hr_shard_limiter(core->shard), is_own, core);
    if (has_caps(config)) {
        lay_out_caps(config, core, bump, now);
    } else if (core->first->caps != NULL) {
        core->caps = core->first->caps;
        hr_cap_keeper_join(core->caps, hr_shard_limiter(core->shard));
    }
    return true;
}

/* Registers the core with the node's other cores. A standalone node gets an id too, so that they can address each
 * other. */
static void join_worker_pool(struct hr_core *core, const struct hr_core_config *config)
{
    struct hr_slice slice = config->shard.slice;
    core->slice = slice;
    core->healthy_deadline_ns = config->healthy_deadline_ns;
    core->first = config->first == NULL ? core : config->first;
    core->first->all[slice.number] = core;
    core->first->limiters[slice.number] = hr_shard_limiter(core->shard);
    core->node = config->is_alone ? 1 : hr_member_id(hr_span_of(config->self.region), hr_span_of(config->self.name));
    core->self = core->node + slice.number;
    core->alone = (struct hr_member){
        .id = core->node, .incarnation = 1, .state = HR_MEMBER_ALIVE, .weight = 1, .last_worker = last_worker(config)};
    core->workers = (struct hr_members){&core->alone, 1, 1, 0, 1};
}

struct hr_core *hr_core_init(const struct hr_core_config *config, struct hr_now now, void *memory, size_t memory_bytes)
{
    size_t needed = hr_core_bytes(config);
    if (needed == 0 || memory_bytes < needed) {
        return NULL;
    }
    struct hr_bump bump = {.at = memory};
    struct memory parts = {0};
    struct hr_core *core = lay_out(config, &parts, &bump);
    core->is_alone = config->is_alone;
    core->saves = config->shard.sizes.saves;
    const struct hr_shard_config shard = shard_config(config);
    core->shard = hr_shard_init(&shard, parts.shard, parts.shard_bytes);
    if (core->shard == NULL) {
        return NULL;
    }
    core->parts = hr_shard_parts(core->shard);
    join_worker_pool(core, config);
    lay_out_map_entries(config, &core->replicated_map, &bump);
    if (is_standalone_pool(config)) {
        lay_out_routing(config, core, &bump);
        hr_shard_set_is_here(core->shard, hr_core_is_here, core);
    }
    if (!config->is_alone && !init_protocols(core, config, &parts, &bump, now)) {
        return NULL;
    }
    lay_out_live(config, core, &bump);
    return core;
}

/* --- limits --- */

enum hr_err hr_core_load(struct hr_core *core, const struct hr_limit_set *set, struct hr_now now)
{
    enum hr_err err = hr_shard_load(core->shard, set, now);
    if (err == HR_OK) {
        hr_signal_exchange_reset(&core->signals);
        core->lists.has_lists = set->policy != NULL && set->policy->list_count > 0;
    }
    if (err == HR_OK && core->hot != NULL) {
        hr_holder_return_all(&core->hot->holder, now.steady);
    }
    if (err == HR_OK && core->caps != NULL) {
        if (core->first == core) {
            hr_cap_keeper_load(core->caps, set, now);
            hr_loose_load(core->loose, set);
        }
        hr_limiter_invalidate_allocations(
            hr_shard_limiter(core->shard)); /* a new version's allocations are found by their unit values */
    }
    return err;
}

struct hr_replicated_entry_version hr_core_next_version(const struct hr_core *core, struct hr_now now)
{
    return hr_replicated_map_next_version(&core->replicated_map, now);
}

bool hr_core_has_map_entry_room(const struct hr_core *core, struct hr_span name, size_t value_bytes)
{
    return hr_replicated_map_has_room(&core->replicated_map, name, value_bytes);
}

enum hr_err hr_core_write_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                    struct hr_replicated_entry_version version)
{
    return hr_replicated_map_write(&core->replicated_map, name, value, version, core->members, &core->outbox);
}

enum hr_err hr_core_restore_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                      struct hr_replicated_entry_version version)
{
    return hr_replicated_map_restore(&core->replicated_map, name, value, version);
}

bool hr_core_find_map_entry(const struct hr_core *core, struct hr_span name, struct hr_span *ret_value)
{
    return hr_replicated_map_find(&core->replicated_map, name, ret_value);
}

bool hr_core_has_map_entry(const struct hr_core *core)
{
    return hr_replicated_map_has_change(&core->replicated_map);
}

bool hr_core_next_map_entry(struct hr_core *core, struct hr_span *ret_name, struct hr_span *ret_value,
                            struct hr_replicated_entry_version *ret_version)
{
    while (hr_replicated_map_next_change(&core->replicated_map, ret_name, ret_value, ret_version)) {
        if (ret_name->at[0] != HR_CAP_MAP_ENTRY_MARK) {
            return true;
        }
    }
    return false;
}

bool hr_core_is_quiet(const struct hr_core *core, struct hr_now now)
{
    return !hr_core_has_answer(core) && !hr_core_has_packet(core) && !hr_core_has_batch(core, now) &&
           !hr_core_has_map_entry(core);
}

/* --- signals and lists --- */

struct hr_live *hr_core_live(struct hr_core *core)
{
    return core->live;
}

void hr_core_set_gauge(struct hr_core *first, uint32_t gauge, int64_t value, struct hr_now now)
{
    struct hr_signal_states *signals = &first->live->signals;
    hr_signals_set(signals, gauge, value, now);
    for (uint32_t worker = 1; worker < first->slice.count; worker++) {
        hr_signals_merge(&first->all[worker]->live->signals, gauge, signals->all[gauge].change);
    }
}

struct hr_report_counts hr_core_breaker_counts(const struct hr_core *first, uint32_t breaker, hr_ns now)
{
    return hr_signal_exchange_counts(&first->signals, breaker, now);
}

/* --- operator commands --- */

enum hr_err hr_core_forget(struct hr_core *core, struct hr_span region, struct hr_span name, struct hr_now now)
{
    if (core->is_alone) {
        return HR_E_NOT_FOUND;
    }
    enum hr_err err = hr_swim_forget(core->swim, region, name, now.steady);
    hr_core_note_members(core, now.steady);
    return err;
}

enum hr_err hr_core_remove_region(struct hr_core *core, struct hr_span region, struct hr_now now)
{
    return core->caps == NULL ? HR_E_NOT_FOUND : hr_cap_keeper_remove_region(core->caps, region, now);
}

/* --- accessors --- */

struct hr_cap_keeper *hr_core_caps(const struct hr_core *core)
{
    return core->caps;
}

const struct hr_loose *hr_core_loose(const struct hr_core *core)
{
    return core->loose;
}

struct hr_shard *hr_core_shard(struct hr_core *core)
{
    return core->shard;
}

const struct hr_members *hr_core_members(const struct hr_core *core)
{
    return core->members;
}

struct hr_swim *hr_core_swim(struct hr_core *core)
{
    return core->swim;
}

const struct hr_ownership *hr_core_ownership(const struct hr_core *core)
{
    return core->ownership;
}

const struct hr_router *hr_core_router(const struct hr_core *core)
{
    return core->router;
}

const struct hr_holds *hr_core_holds(const struct hr_core *core)
{
    return core->holds;
}

const struct hr_hot *hr_core_hot(const struct hr_core *core)
{
    return core->hot;
}

struct hr_hot_counts hr_core_hot_counts(const struct hr_core *core)
{
    if (core->hot == NULL) {
        return (struct hr_hot_counts){0};
    }
    return hr_hot_counts(core->hot);
}

uint64_t hr_core_refused(const struct hr_core *core, enum hr_refusal reason)
{
    return core->envelope.refused[reason] + core->refused[reason];
}

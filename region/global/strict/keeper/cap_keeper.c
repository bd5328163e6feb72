#include "region/global/strict/keeper/cap_keeper.h"

#include <string.h>

#include "base/assert.h"
#include "base/feature_level.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "limiter/strict/allocations.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define MAP_ENTRY_BEGUN ".begun."
#define MAP_ENTRY_OWNER ".owner."
#define MAP_ENTRY_STOPPED ".stopped."

/* Partitions are synchronized this often, and at a request for one that is not known to be owned. */
#define SYNC_NS (10 * HR_NS_PER_MS)

/* This long after first contact with another region, any existing map entries would have arrived. */
#define ORIGIN_NS (3 * HR_NS_PER_S)

#define LINKS_MAX ((HR_REGIONS_MAX - 1) * HR_REGION_NODES_MAX)

/* Free places in each worker's cache, for counters that a peer's message promotes. */
#define SPARE_ALLOCATIONS 512U

static void make_room(struct hr_cap_keeper *keeper)
{
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        struct hr_limiter *limiter = keeper->config.limiters[worker];
        uint32_t most = hr_limiter_usage(limiter).shares_max / 8;
        hr_limiter_evict_allocations(limiter, hr_min(most, SPARE_ALLOCATIONS), keeper->now);
    }
}

static void invalidate_allocations(const struct hr_cap_keeper *keeper)
{
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        hr_limiter_invalidate_allocations(keeper->config.limiters[worker]);
    }
}

static void note_generation(struct hr_cap_keeper *keeper)
{
    uint32_t generation = hr_caps_generation(keeper->caps);
    if (generation != keeper->generation) {
        keeper->generation = generation;
        invalidate_allocations(keeper);
    }
}

/* --- partners in the other regions --- */

static uint64_t hash_candidates(const struct hr_candidate *candidates, uint32_t count)
{
    uint64_t hash = 1;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t values[] = {candidates[i].id, candidates[i].host, candidates[i].weight};
        hash = hr_plain_hash(values, sizeof(values), hash);
    }
    return hash;
}

static void set_owners(struct hr_cap_keeper *keeper, uint32_t region, const struct hr_candidate *candidates)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint8_t owner = keeper->peers.placement.owner[p];
        uint64_t member = owner == HR_CANDIDATE_NONE ? 0 : candidates[owner].id;
        enum hr_err err = hr_caps_set_owner(keeper->caps, region, p, member);
        (void)err; /* with too many partners, the previous one stays */
    }
}

/* Returns how many candidates are left: none while the owner is not live. */
static uint32_t keep_single_owner(struct hr_cap_keeper *keeper, uint32_t region, struct hr_candidate *candidates,
                                  uint32_t count)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        hr_caps_add_partner(keeper->caps, region, candidates[i].id);
        if (candidates[i].id == keeper->peers.single_owners[region]) {
            candidates[kept++] = candidates[i];
        }
    }
    return kept;
}

static void follow_region(struct hr_cap_keeper *keeper, uint32_t region)
{
    struct hr_candidate candidates[HR_REGION_NODES_MAX];
    const struct hr_span *name = &keeper->config.regions.names[region];
    char text[HR_MEMBER_NAME_BYTES_MAX + 1] = "";
    memcpy(text, name->at, name->bytes < sizeof(text) ? name->bytes : sizeof(text) - 1);
    uint32_t count = hr_partition_candidates(keeper->config.members, text, candidates);
    if (keeper->peers.single_owners[region] != 0) {
        count = keep_single_owner(keeper, region, candidates, count);
    }
    uint64_t hash = hash_candidates(candidates, count);
    if (count == 0 || hash == keeper->peers.candidates_hash[region]) {
        return; /* keep the last partners: they may still use their loans */
    }
    keeper->peers.candidates_hash[region] = hash;
    if (keeper->peers.contact_at < 0) {
        keeper->peers.contact_at = keeper->now.steady;
    }
    hr_placement_build(&keeper->peers.placement, candidates, count);
    set_owners(keeper, region, candidates);
}

static void follow_members(struct hr_cap_keeper *keeper)
{
    if (keeper->peers.members_view == keeper->config.members->view) {
        return;
    }
    keeper->peers.members_view = keeper->config.members->view;
    hr_caps_set_omits_bases(keeper->caps, hr_cluster_level(keeper->config.members) < HR_LEVEL_CAP_RETURN);
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        if (k != keeper->config.regions.self) {
            follow_region(keeper, k);
        }
    }
    for (uint32_t i = 0; i < keeper->config.members->count; i++) {
        const struct hr_member *member = &keeper->config.members->all[i];
        hr_caps_set_left(keeper->caps, member->id, member->state == HR_MEMBER_LEFT, keeper->now.steady);
    }
}

/* --- map entries about regions --- */

/* Builds an entry's name from its kind and the region's name. False if it is too long. */
static bool map_entry_name(const char *kind, struct hr_span region, char *text, struct hr_span *ret_name)
{
    size_t bytes = strlen(kind);
    if (bytes + region.bytes > HR_REPLICATED_ENTRY_NAME_BYTES_MAX) {
        return false;
    }
    memcpy(text, kind, bytes); /* NOLINT(bugprone-not-null-terminated-result): it is a span, with a length */
    memcpy(text + bytes, region.at, region.bytes);
    *ret_name = (struct hr_span){text, bytes + region.bytes};
    return true;
}

static bool find_map_entry(const struct hr_cap_keeper *keeper, const char *kind, uint32_t region,
                           struct hr_span *ret_value)
{
    char text[HR_REPLICATED_ENTRY_NAME_BYTES_MAX];
    struct hr_span name;
    return map_entry_name(kind, keeper->config.regions.names[region], text, &name) &&
           hr_replicated_map_find(keeper->config.replicated_map, name, ret_value);
}

static enum hr_err write_map_entry(struct hr_cap_keeper *keeper, const char *kind, uint32_t region, uint64_t value)
{
    char text[HR_REPLICATED_ENTRY_NAME_BYTES_MAX];
    struct hr_span name;
    uint8_t bytes[8];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    if (!map_entry_name(kind, keeper->config.regions.names[region], text, &name)) {
        return HR_E_RANGE;
    }
    hr_le_write_u64(&writer, value);
    return hr_cap_publish(keeper, name, &writer);
}

/* The members of a region do not show which of them is its single owner, so the owner of the first partition publishes
 * that. The entry is named by the region's tag. It is void beside an older node, which could not withdraw it. */
static void learn_single_owners(struct hr_cap_keeper *keeper)
{
    const struct hr_members *members = keeper->config.members;
    const struct hr_ownership *ownership = keeper->config.ownership;
    const struct hr_ownership_counts counts = hr_ownership_counts(ownership, keeper->now.steady);
    const uint64_t own = counts.layout == HR_LAYOUT_SINGLE_OWNER ? members->all[members->self].id : 0;
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        uint8_t text[sizeof(MAP_ENTRY_OWNER) + sizeof(uint32_t)], bytes[sizeof(own)];
        struct hr_le_writer key = hr_le_writer_of(text, sizeof(text)), out = hr_le_writer_of(bytes, sizeof(bytes));
        hr_le_write_bytes(&key, MAP_ENTRY_OWNER, sizeof(MAP_ENTRY_OWNER) - 1);
        hr_le_write_u32(&key, keeper->peers.tags.of[k]);
        struct hr_span name = {(const char *)text, key.used}, value;
        const bool is_valid = hr_replicated_map_find(keeper->config.replicated_map, name, &value) &&
                              value.bytes == sizeof(own) && hr_cluster_level(members) >= HR_LEVEL_LAYOUT;
        const uint64_t owner = is_valid ? hr_load64(value.at) : 0;
        if (k != keeper->config.regions.self && owner != keeper->peers.single_owners[k]) {
            keeper->peers.single_owners[k] = owner;
            keeper->peers.members_view = 0;
        } else if (k == keeper->config.regions.self && owner != own && counts.has_lease &&
                   hr_ownership_holding(ownership, 0) == HR_HOLDING) {
            hr_le_write_u64(&out, own);
            (void)hr_cap_publish(keeper, name, &out); /* else the next tick tries again */
        }
    }
}

/* The entry holds the cluster id of the region's first partition map. A region that lost its stores has another id. */
static void learn_origin(struct hr_cap_keeper *keeper)
{
    uint32_t self = keeper->config.regions.self;
    uint64_t cluster_id = hr_ownership_cluster_id(keeper->config.ownership);
    struct hr_span value = HR_SPAN("");
    bool has_map_entry = find_map_entry(keeper, MAP_ENTRY_BEGUN, self, &value);
    if (cluster_id == 0 || (keeper->past.origin != HR_CAP_ORIGIN_UNKNOWN && has_map_entry)) {
        return;
    }
    if (keeper->past.origin != HR_CAP_ORIGIN_UNKNOWN) { /* the entry was lost: restore it */
        (void)write_map_entry(keeper, MAP_ENTRY_BEGUN, self, cluster_id);
        return;
    }
    struct hr_le_reader reader = hr_le_reader_of(value);
    bool is_known =
        has_map_entry || (keeper->peers.contact_at >= 0 && keeper->now.steady - keeper->peers.contact_at > ORIGIN_NS);
    if (!is_known) {
        return;
    }
    bool is_new = !has_map_entry || hr_le_read_u64(&reader) == cluster_id;
    keeper->past.origin = is_new ? HR_CAP_ORIGIN_NEW : HR_CAP_ORIGIN_OLD;
    if (!has_map_entry) {
        (void)write_map_entry(keeper, MAP_ENTRY_BEGUN, self, cluster_id);
    }
    hr_cap_partitions_resolve_origin(keeper);
}

/* The map is not stored, so a node remembers which other regions have begun. It restores a missing entry with an id
 * that no region has, and with the lowest version, so that the region's own entry prevails wherever that survives. */
static void learn_begun(struct hr_cap_keeper *keeper)
{
    static const char no_id[sizeof(uint64_t)] = {0};
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        char text[HR_REPLICATED_ENTRY_NAME_BYTES_MAX];
        struct hr_span name, value;
        if (k == keeper->config.regions.self ||
            !map_entry_name(MAP_ENTRY_BEGUN, keeper->config.regions.names[k], text, &name)) {
            continue;
        }
        const bool is_known = (keeper->peers.begun >> k & 1) != 0;
        if (hr_replicated_map_find(keeper->config.replicated_map, name, &value)) {
            keeper->peers.begun |= UINT32_C(1) << k;
            keeper->store.marks.is_unsaved |= !is_known;
        } else if (is_known) {
            enum hr_err err =
                hr_replicated_map_restore(keeper->config.replicated_map, name, (struct hr_span){no_id, sizeof(no_id)},
                                          (struct hr_replicated_entry_version){.time = 1});
            (void)err; /* the next tick tries again */
        }
    }
}

/* The map is not stored, so a node that remembers a lost region publishes it again. */
static void learn_stopped(struct hr_cap_keeper *keeper)
{
    struct hr_span value;
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        bool is_known = (keeper->peers.stopped >> k & 1) != 0;
        bool is_published = find_map_entry(keeper, MAP_ENTRY_STOPPED, k, &value) && value.bytes > 0;
        if (k == keeper->config.regions.self || (!is_known && !is_published)) {
            continue;
        }
        if (!is_published) {
            (void)write_map_entry(keeper, MAP_ENTRY_STOPPED, k, 1);
        }
        keeper->peers.stopped |= UINT32_C(1) << k;
        keeper->store.marks.is_unsaved |= !is_known;
        hr_caps_declare_stopped(keeper->caps, k);
    }
}

struct hr_cap_standing hr_cap_keeper_standing(const struct hr_cap_keeper *keeper)
{
    const uint32_t *file = keeper->config.regions.weights;
    const uint32_t *current = keeper->epochs.current.number != 0 ? keeper->epochs.current.rules.weights : file;
    const uint32_t *adopted = keeper->epochs.adopted.number != 0 ? keeper->epochs.adopted.rules.weights : current;
    struct hr_cap_standing standing = {.lost = keeper->peers.stopped};
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        standing.weights[k] = current[k];
        standing.steady |= file[k] > 0 && current[k] > 0 && adopted[k] > 0 ? UINT32_C(1) << k : 0;
    }
    if (keeper->epochs.current.number ==
        0) { /* a new region cannot know whether the others have given it its weight yet */
        standing.steady &= ~(UINT32_C(1) << keeper->config.regions.self);
    }
    return standing;
}

uint32_t hr_cap_keeper_removed(const struct hr_cap_keeper *keeper)
{
    return keeper->peers.stopped;
}

struct hr_lost_regions hr_cap_keeper_lost_regions(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    struct hr_lost_regions lost = {0};
    for (uint32_t k = 0; k < regions->count; k++) {
        if (k != regions->self && (keeper->peers.stopped >> k & 1) != 0) {
            lost.names[lost.count++] = regions->names[k];
        }
    }
    lost.are_all_others = lost.count + 1 == regions->count;
    return lost;
}

bool hr_cap_keeper_is_removed(const struct hr_cap_keeper *keeper)
{
    struct hr_span value;
    return find_map_entry(keeper, MAP_ENTRY_STOPPED, keeper->config.regions.self, &value) && value.bytes > 0;
}

enum hr_err hr_cap_keeper_remove_region(struct hr_cap_keeper *keeper, struct hr_span region, struct hr_now now)
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    keeper->now = now;
    for (uint32_t k = 0; k < regions->count; k++) {
        if (k != regions->self && hr_span_equal(regions->names[k], region)) {
            enum hr_err err = write_map_entry(keeper, MAP_ENTRY_STOPPED, k, 1);
            learn_stopped(keeper);
            return err;
        }
    }
    return HR_E_NOT_FOUND;
}

/* --- entry points --- */

static struct hr_caps_config caps_config(const struct hr_cap_keeper_config *config)
{
    return (struct hr_caps_config){
        .region_count = config->regions.count,
        .self = config->regions.self,
        .counters_max = config->hot_max,
        .links_max = LINKS_MAX,
        .limits_max = 2 * HR_CAP_RULES_MAX,
        .tick = HR_CAP_TICK_NS,
        .lease = HR_CAP_LEASE_NS,
        .incarnation = config->incarnation,
        .log = config->saves,
        .is_sole = config->saves, /* the store's lock excludes an earlier process */
    };
}

struct hr_cap_keeper *hr_cap_keeper_init(const struct hr_cap_keeper_config *config, struct hr_bump *bump,
                                         struct hr_now now)
{
    hr_assert(config->regions.count >= 2);
    struct hr_cap_keeper *keeper = hr_bump_take(bump, 1, sizeof(*keeper), 64);
    const struct hr_caps_config caps = caps_config(config);
    const struct hr_caps_host host = hr_cap_counter_host(keeper);
    const struct hr_cap_ledger_sizes sizes = {config->counters_max, config->regions.count};
    struct hr_cap_ledger measured;
    struct hr_caps *made = hr_caps_init(&caps, &host, bump, now.steady);
    hr_cap_ledger_init(keeper == NULL ? &measured : &keeper->ledger, sizes, bump);
    if (keeper == NULL) {
        return NULL;
    }
    keeper->config = *config;
    keeper->config.worker_count = config->worker_count == 0 ? 1 : config->worker_count;
    keeper->peers.tags = keeper->store.unnamed_tags = keeper->store.stored_tags = hr_cap_tags_of(&config->regions);
    keeper->local.rules.region_count = config->regions.count;
    hr_cap_rules_set_weights(&keeper->local.rules, config->regions.weights, false);
    keeper->agreement.steady_since = INT64_MAX;
    keeper->caps = made;
    keeper->now = now;
    keeper->started_at = now.steady;
    keeper->lease_void = hr_cap_times_of(caps.tick, caps.lease).lease_void;
    keeper->epochs.spread_at = HR_CAP_LONG_AGO;
    keeper->store.drained_at = INT64_MAX;
    keeper->peers.contact_at = -1;
    keeper->generation = hr_caps_generation(made);
    hr_cap_keeper_join(keeper, config->limiters[0]);
    return keeper;
}

void hr_cap_keeper_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set, struct hr_now now)
{
    keeper->now = now;
    keeper->conversion.limit_count = set->limit_count;
    keeper->conversion.has_new_limits = true;
    keeper->sync_at = now.steady;
    hr_cap_dormant_load(keeper, set);
    hr_cap_epoch_load(keeper, set);
    hr_cap_agreement_load(keeper, set);
}

bool hr_cap_keeper_is_starting(const struct hr_cap_keeper *keeper)
{
    return keeper->local.rules.count > 0 && keeper->past.origin == HR_CAP_ORIGIN_UNKNOWN;
}

void hr_cap_keeper_drain(struct hr_cap_keeper *keeper, struct hr_now now)
{
    keeper->now = now;
    if (!hr_cap_is_stopping(keeper)) {
        keeper->store.drained_at = now.steady;
        hr_cap_partitions_sync(keeper);
        hr_cap_partitions_reload(keeper);
    }
}

void hr_cap_keeper_receive(struct hr_cap_keeper *keeper, uint64_t from, struct hr_span body, struct hr_now now)
{
    if (hr_cap_awaits_wall(keeper)) {
        return; /* as if it were lost */
    }
    keeper->now = now;
    make_room(keeper);
    uint32_t hot = hr_caps_hot_count(keeper->caps), generation = hr_caps_generation(keeper->caps);
    enum hr_err err = hr_caps_receive(keeper->caps, from, body, now.steady);
    (void)err; /* counted in hr_caps_counts */
    keeper->store.may_write = true;
    bool has_new_incarnation =
        hot > 0 && hr_caps_hot_count(keeper->caps) < hot && hr_caps_generation(keeper->caps) != generation;
    if (has_new_incarnation) {
        hr_cap_partitions_reload(keeper);
    }
    note_generation(keeper);
}

hr_ns hr_cap_keeper_deadline(const struct hr_cap_keeper *keeper)
{
    hr_cap_lock(keeper);
    hr_ns deadline = hr_min(keeper->sync_at, hr_caps_deadline(keeper->caps));
    hr_cap_unlock(keeper);
    return deadline;
}

/* A node without an ownership lease may have been replaced, so it sends no records. When the lease is back, partitions
 * that it has lost are dropped first. */
static void tick_caps(struct hr_cap_keeper *keeper)
{
    hr_ns now = keeper->now.steady;
    hr_cap_partitions_sync(keeper);
    hr_caps_set_ownership_lease(keeper->caps, hr_ownership_counts(keeper->config.ownership, now).has_lease);
    hr_caps_tick(keeper->caps, now, keeper->config.outbox);
    keeper->store.may_write = true;
}

/* Without strict caps, and without counters that an earlier one has left to convert or free, once a tick is enough. */
static hr_ns next_sync_at(const struct hr_cap_keeper *keeper, hr_ns now)
{
    const bool has_work = hr_cap_keeper_has_limits(keeper) || keeper->ledger.counter_count > 0;
    return has_work ? now + SYNC_NS : hr_next_beat(now, HR_CAP_TICK_NS);
}

void hr_cap_keeper_tick(struct hr_cap_keeper *keeper, struct hr_now now)
{
    keeper->now = now;
    hr_cap_partitions_date_forfeits(keeper);
    /* A region's first partition map must not be missed: only under that map do partitions start without history. */
    uint64_t version = hr_ownership_counts(keeper->config.ownership, now.steady).version;
    bool is_due = now.steady >= keeper->sync_at || version != keeper->partitions.map_version;
    keeper->partitions.map_version = version;
    if (is_due) {
        keeper->sync_at = next_sync_at(keeper, now.steady);
        hr_cap_partitions_sync(keeper);
        learn_single_owners(keeper);
        follow_members(keeper);
        hr_cap_convert_tick(keeper);
        hr_cap_lone_take_returning(keeper);
        learn_stopped(keeper);
        hr_cap_agreement_tick(keeper);
        hr_cap_epoch_tick(keeper);
        learn_origin(keeper);
        learn_begun(keeper);
        make_room(keeper);
        hr_cap_sweep(keeper);
    }
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        hr_cap_keeper_serve(keeper, keeper->config.limiters[worker], now);
    }
    if (now.steady >= hr_caps_deadline(keeper->caps)) {
        tick_caps(keeper);
    }
    note_generation(keeper);
}

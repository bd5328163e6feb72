#include "chaos/sim/state/node.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "base/hash.h"
#include "gossip/message/generation.h"
#include "node/admin/status/status.h"
#include "node/core/backup/backup.h"
#include "node/daemon/start/start.h"
#include "rpc/api/remember.h"
#include "storage/format/reply_segment.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"

#define CLAIM_ENTRIES_MAX 8 /* a claim, and the charges of a usual request */

#define DEFAULT_JOURNAL_ENTRIES 62500 /* one for every 16 of memory.counters */

#define WAITING_MAX 64
#define REPLIES_MAX (1U << 16)
#define REPLIES_BYTES (32U << 20)
#define LEASES_MAX (1U << 14)
#define LOG_BLOCKS_MAX (1U << 15)
#define RESERVES_MAX (1U << 14)
#define HOT_KEYS_MAX 16
#define SHARES_MAX 4096
#define MAP_ENTRIES_MAX 64
#define MAP_ENTRY_BYTES (64U << 10)
#define SEEDS_MAX 8
#define DRAIN_BATCHES_MAX 64 /* far more than a run fills */
#define RING_BYTES (1U << 18)
#define MESSAGE_TAKES_NS (100 * HR_NS_PER_US)

static_assert(HR_CORE_MESSAGE_BYTES_MAX <= RING_BYTES / 2 - 16, "a message fits a ring");

/* The cluster's secret. Not secret here: counters must have the same names in each run. */
static const struct hr_hash_key secret = {{'c', 'h', 'a', 'o', 's'}};

static uint32_t count_regions(const struct hr_sim_node *node)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node->config.cap_regions; i++) {
        count += node->config.weights[i] != HR_SIM_ABSENT;
    }
    return count;
}

static struct hr_shard_config shard_config(const struct hr_sim_node *node)
{
    return (struct hr_shard_config){
        .sizes = {.counters_max = node->counters_max,
                  .leases_max = LEASES_MAX,
                  .log_blocks_max = LOG_BLOCKS_MAX,
                  .reserves_max = RESERVES_MAX,
                  .limits_max = HR_LIMITS_MAX,
                  .shares_max = count_regions(node) > 1 ? SHARES_MAX : 0,
                  .saves = true},
        .secret = secret,
        .node = hr_span_of(node->config.name),
        .region = hr_span_of(node->config.region),
        .first_serial = hr_plain_hash(node->config.name, strlen(node->config.name), node->boots) >> 24 << 24,
        .flush_interval_ns = node->config.flush_interval_ns,
        .waiting_max = WAITING_MAX,
        .replies_bytes = REPLIES_BYTES,
        .replies_max = REPLIES_MAX,
        .hot_keys_max = HOT_KEYS_MAX,
        .remember_ms_max = HR_REMEMBER_MS_MAX,
    };
}

typedef char address[HR_MEMBER_ADDRESS_BYTES_MAX + 1];

static void write_self(const struct hr_sim_node *node, struct hr_member *self)
{
    const char *name = node->config.name;
    self->weight = 1;
    self->level = node->config.level;
    self->incarnation = node->boot;
    (void)snprintf(self->name, sizeof(self->name), "%s", name); /* names are short: nothing is cut off */
    (void)snprintf(self->region, sizeof(self->region), "%s", node->config.region);
    (void)snprintf(self->rpc, sizeof(self->rpc), "%s", name);
    (void)snprintf(self->gossip, sizeof(self->gossip), HR_SIM_GOSSIP_SCHEME "%s", name);
}

/* Some of the others, the nearest by number. */
static uint32_t write_seeds(const struct hr_sim_node *node, address seeds[SEEDS_MAX], struct hr_core_config *config)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node->config.peer_count && count < SEEDS_MAX; i++) {
        if (strcmp(node->config.peers[i], node->config.name) != 0 &&
            node->config.weights[i / node->config.region_nodes] != HR_SIM_ABSENT) {
            (void)snprintf(seeds[count], sizeof(address), HR_SIM_GOSSIP_SCHEME "%s", node->config.peers[i]);
            config->seeds[count] = hr_span_of(seeds[count]);
            count++;
        }
    }
    return count;
}

/* In the order of their names, so that every node numbers them alike. */
static void write_regions(const struct hr_sim_node *node, struct hr_core_config *config)
{
    for (uint32_t i = 0; i < node->config.cap_regions; i++) {
        if (node->config.weights[i] == HR_SIM_ABSENT) {
            continue;
        }
        const char *name = hr_sim_region_name(i);
        uint32_t at = config->region_count++;
        for (; at > 0 && strcmp(config->regions[at - 1].name.at, name) > 0; at--) {
            config->regions[at] = config->regions[at - 1];
        }
        config->regions[at].name = hr_span_of(name);
        config->regions[at].weight = node->config.weights[i];
    }
}

/* A rotation adds the next key, makes it the first, and removes the old one. The first key of all is the secret. */
static struct hr_auth_keys auth_keys(uint32_t step)
{
    struct hr_auth_keys auth = {step % 3 == 0 ? 1 : 2, {secret, secret}};
    auth.keys[step % 3 == 2].bytes[0] += (uint8_t)(step / 3);
    auth.keys[step % 3 != 2].bytes[0] += (uint8_t)(step / 3 + 1);
    return auth;
}

static uint32_t journal_entries(const struct hr_sim_node *node)
{
    return node->config.has_small_journal ? node->config.counters_max : DEFAULT_JOURNAL_ENTRIES / node->config.workers;
}

static struct hr_core_config core_config(const struct hr_sim_node *node, address seeds[SEEDS_MAX])
{
    struct hr_core_config config = {
        .shard = shard_config(node),
        .secret = secret,
        .auth = auth_keys(node->config.key_step),
        .cluster = HR_SPAN("chaos"),
        .is_alone = node->config.is_alone,
        .layout = node->config.layout,
        .rng_seed = hr_plain_hash(node->config.name, strlen(node->config.name), node->config.seed + node->boots),
        .calls_max = HR_SIM_CALLS_MAX,
        .journal_max = journal_entries(node),
        .healthy_deadline_ns = HR_HEALTHY_DEADLINE_NS,
        .map_entries_max = MAP_ENTRIES_MAX,
        .map_entry_bytes = MAP_ENTRY_BYTES,
    };
    write_self(node, &config.self);
    write_regions(node, &config);
    config.seed_count = write_seeds(node, seeds, &config);
    return config;
}

/* Fresh pages: zero-filled, and made real only where they are touched. NULL: there are none. */
static void *map_memory(struct hr_sim_memory *memory, size_t bytes)
{
    void *at = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (bytes == 0 || at == MAP_FAILED) {
        return NULL;
    }
    (void)madvise(at, bytes, MADV_NOHUGEPAGE); /* a kernel without huge pages refuses, rightly */
    *memory = (struct hr_sim_memory){at, bytes};
    return at;
}

struct restoring {
    const struct hr_sim_node *node;
    struct hr_now now;
};

/* The machine was never rebooted, so the steady clock tells how long ago a record was written. */
static int64_t elapsed_ns(const struct restoring *restoring, hr_ns saved_at)
{
    return restoring->now.steady > saved_at ? restoring->now.steady - saved_at : 0;
}

static enum hr_err visit_counters(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    struct hr_segment_reader reader;
    enum hr_err err = hr_segment_open(record, &reader);
    for (uint32_t i = 0; i < restoring->node->config.workers && err == HR_OK; i++) {
        err = hr_shard_restore_counters(hr_core_shard(restoring->node->cores[i]), record,
                                        elapsed_ns(restoring, reader.saved_at), restoring->now);
    }
    return err;
}

static enum hr_err visit_lease(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    struct hr_lease_snapshot snapshot;
    enum hr_err err = hr_lease_decode(record, &snapshot);
    for (uint32_t i = 0; i < restoring->node->config.workers && err == HR_OK; i++) {
        hr_shard_restore_lease(hr_core_shard(restoring->node->cores[i]), &snapshot,
                               elapsed_ns(restoring, snapshot.saved_at), restoring->now);
    }
    return err;
}

static enum hr_err visit_replies(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    struct hr_reply_segment segment;
    enum hr_err err = hr_reply_segment_open(record, &segment);
    for (uint32_t i = 0; i < restoring->node->config.workers && err == HR_OK; i++) {
        err = hr_shard_restore_replies(hr_core_shard(restoring->node->cores[i]), record,
                                       elapsed_ns(restoring, segment.saved_at), restoring->now);
    }
    return err;
}

static enum hr_err visit_ownership(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    return hr_core_restore_ownership(restoring->node->core, record, restoring->now);
}

static enum hr_err visit_cap(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    return hr_core_restore_cap(restoring->node->core, record, restoring->now);
}

static enum hr_err visit_marks(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    return hr_core_restore_marks(restoring->node->core, record, restoring->now);
}

static enum hr_err visit_journal(void *user, const struct hr_record *record)
{
    const struct restoring *restoring = user;
    struct hr_journal_head head;
    enum hr_err err = hr_journal_read_head(record, &head);
    return err != HR_OK ? err
                        : hr_core_restore_journal(restoring->node->core, &head, elapsed_ns(restoring, head.saved_at),
                                                  restoring->now);
}

static enum hr_err restore(struct hr_sim_node *node, const struct hr_sim_disk *disk, struct hr_now now)
{
    static const struct {
        enum hr_record_kind kind;
        hr_store_visit *visit;
    } kinds[] = {
        {HR_RECORD_MARK, visit_marks},        {HR_RECORD_JOURNAL, visit_journal},
        {HR_RECORD_COUNTER, visit_counters},  {HR_RECORD_LEASE, visit_lease},
        {HR_RECORD_REPLY, visit_replies},     {HR_RECORD_OWNERSHIP, visit_ownership},
        {HR_RECORD_CUSTODY, visit_ownership}, {HR_RECORD_CAP, visit_cap},
    };
    struct restoring restoring = {node, now};
    struct hr_store_loaded loaded;
    enum hr_err err = HR_OK;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]) && err == HR_OK; i++) {
        err = hr_disk_contents_load(&disk->platter, kinds[i].kind, kinds[i].visit, &restoring, &loaded);
    }
    hr_core_end_restore(node->core, false, now);
    return err == HR_OK && hr_core_would_lose_counters(node->core) ? HR_E_FULL : err;
}

static enum hr_err save_counters(struct hr_shard *shard, struct hr_sim_disk *disk, struct hr_now now)
{
    const struct hr_store_batch *batch;
    uint64_t ticket;
    enum hr_err err = HR_OK;
    while (err == HR_OK && (batch = hr_shard_next_batch(shard, now, true, &ticket)) != NULL) {
        err = hr_disk_contents_apply(&disk->platter, batch);
        hr_shard_persisted(shard, ticket, err, now);
    }
    return err;
}

/* What hr_relayout_drop_caps does to a real store, for a node whose region has become the only one. */
static enum hr_err drop_caps(struct hr_sim_node *node, struct hr_sim_disk *disk, struct hr_now now)
{
    enum hr_err err = HR_OK;
    if (hr_core_caps(node->core) == NULL && hr_disk_contents_drop(&disk->platter, HR_RECORD_CAP) > 0) {
        for (uint32_t i = 0; i < node->config.workers && err == HR_OK; i++) {
            err = save_counters(hr_core_shard(node->cores[i]), disk, now);
        }
    }
    return err;
}

/* As node/daemon/store/restore.c does before the node serves. */
static enum hr_err save_run(struct hr_sim_node *node, struct hr_sim_disk *disk, hr_ns now)
{
    uint64_t ticket;
    const struct hr_store_batch *batch = hr_core_next_run_batch(node->core, false, now, &ticket);
    if (batch != NULL) {
        hr_core_run_saved(
            node->core, hr_sim_disk_is_writable(&disk->state) && hr_disk_contents_apply(&disk->platter, batch) == HR_OK,
            now);
    }
    return hr_core_would_hide_crash(node->core) ? HR_E_IO : HR_OK;
}

/* As node/daemon/store/generation.c has it. */
static uint64_t next_boot(uint64_t last, struct hr_wall now)
{
    uint64_t seconds = (uint64_t)(now.ns / HR_NS_PER_S);
    return seconds > last ? seconds : last + 1;
}

static bool make_rings(struct hr_sim_node *node)
{
    uint32_t count = node->config.workers * node->config.workers;
    uint8_t *memory = map_memory(&node->memory[node->config.workers], count * (sizeof(*node->rings) + RING_BYTES));
    node->rings = (struct hr_ring *)(void *)memory;
    node->messages_at = INT64_MAX;
    for (uint32_t i = 0; i < count && memory != NULL; i++) {
        hr_ring_init(&node->rings[i], memory + count * sizeof(*node->rings) + (size_t)i * RING_BYTES, RING_BYTES);
    }
    return memory != NULL;
}

static enum hr_err make_core(struct hr_sim_node *node, uint32_t number, const struct hr_core_config *whole,
                             struct hr_now now)
{
    struct hr_core_config config = hr_core_slice(whole, (struct hr_slice){number, node->config.workers});
    config.first = node->core;
    size_t bytes = hr_core_bytes(&config);
    char *memory = map_memory(&node->memory[number], bytes + hr_core_backup_bytes());
    node->cores[number] = memory == NULL ? NULL : hr_core_init(&config, now, memory, bytes);
    node->core = node->cores[0];
    if (number == 0 && node->core != NULL) {
        hr_core_attach_backup(node->core, &config, memory + bytes, now);
    }
    return node->cores[number] == NULL ? HR_E_MEMORY : hr_core_load(node->cores[number], node->config.set, now);
}

static enum hr_err start(struct hr_sim_node *node, struct hr_sim_disk *disk, struct hr_now now)
{
    address seeds[SEEDS_MAX];
    const struct hr_core_config config = core_config(node, seeds);
    enum hr_err err = make_rings(node) ? HR_OK : HR_E_MEMORY;
    for (uint32_t i = 0; i < node->config.workers && err == HR_OK; i++) {
        err = make_core(node, i, &config, now);
    }
    if (err == HR_OK) {
        err = restore(node, disk, now);
    }
    if (err == HR_OK) {
        err = drop_caps(node, disk, now);
    }
    if (err == HR_OK) {
        err = save_run(node, disk, now.steady);
    }
    if (err != HR_OK) {
        hr_sim_node_stop(node);
    }
    return err;
}

/* If the node refuses a smaller pool, it is started with its earlier one, as its error says. */
enum hr_err hr_sim_node_start(struct hr_sim_node *node, struct hr_sim_disk *disk, struct hr_now now)
{
    node->boots++;
    node->boot = next_boot(node->boot, now.wall);
    node->counters_max = node->config.counters_max;
    node->largest_counters_max = hr_max(node->largest_counters_max, node->counters_max);
    enum hr_err err = start(node, disk, now);
    if (err == HR_E_FULL) {
        node->counters_max = node->largest_counters_max;
        err = start(node, disk, now);
    }
    return err;
}

enum hr_err hr_sim_node_reload(struct hr_sim_node *node, struct hr_now now)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < node->config.workers && err == HR_OK; i++) {
        err = hr_core_load(node->cores[i], node->config.set, now);
    }
    return err;
}

bool hr_sim_node_is_ready(const struct hr_sim_node *node, struct hr_now now)
{
    return hr_sim_node_is_up(node) && hr_may_turn_ready(node->core, now);
}

static void add_hot(struct hr_grantor_counts *sum, struct hr_grantor_counts counts)
{
    sum->issued += counts.issued;
    sum->spent += counts.spent;
    sum->returned += counts.returned;
    sum->lost += counts.lost;
    sum->expired += counts.expired;
    sum->recalls += counts.recalls;
}

void hr_sim_node_add_hot(const struct hr_sim_node *node, struct hr_grantor_counts *sum)
{
    add_hot(sum, node->hot);
    for (uint32_t i = 0; hr_sim_node_is_up(node) && i < node->config.workers && node->cores[i] != NULL; i++) {
        add_hot(sum, hr_core_hot_counts(node->cores[i]).grantor);
    }
}

void hr_sim_node_stop(struct hr_sim_node *node)
{
    struct hr_grantor_counts hot = {0};
    hr_sim_node_add_hot(node, &hot);
    uint64_t outstanding = hot.issued - hot.spent - hot.returned - hot.lost; /* it stays charged */
    hot.lost += outstanding;
    hot.expired += outstanding;
    node->hot = hot;
    for (uint32_t i = 0; i <= node->config.workers; i++) {
        if (node->memory[i].at != NULL) {
            (void)munmap(node->memory[i].at, node->memory[i].bytes); /* a whole mapping of our own: cannot fail */
        }
        node->memory[i].at = NULL;
    }
    memset(node->cores, 0, sizeof(node->cores));
    node->core = NULL;
}

/* Takes a call the way a connection of the daemon does: parse template, prepare, fast path, then the general path. */
static enum hr_served serve(struct hr_sim_node *node, struct hr_core *core, struct hr_call call, struct hr_now now,
                            struct hr_packer *out)
{
    if (call.method == HR_METHOD_CHECK) {
        hr_fit fit = HR_FIT_UNKNOWN;
        call.fit = hr_template_match(hr_core_template(core), call.params, &fit) > 0 ? fit : HR_FIT_UNKNOWN;
        hr_core_prepare(core, &call, 1);
        if (hr_core_admit(core, &call, 1, now, out) == 1) {
            node->fast_path_count++;
            return HR_SERVED_ANSWERED;
        }
    }
    return hr_core_serve(core, &call, now, out);
}

/* Every other request finds the other workers at rest, so that what it asks of them is done at once. */
enum hr_served hr_sim_node_serve(struct hr_sim_node *node, const struct hr_call *call, struct hr_now now,
                                 struct hr_packer *out)
{
    uint32_t count = node->config.workers, host = 0;
    struct hr_core *core = node->cores[call->msgid % count];
    enum hr_served served = serve(node, core, *call, now, out);
    for (; call->msgid / count % 2 == 0 && hr_core_has_cross_request(core, &host); host++) {
        (void)hr_core_visit(core, host, now);
    }
    return served;
}

bool hr_sim_node_is_quiet(const struct hr_sim_node *node, struct hr_now now, hr_ns *ret_deadline)
{
    hr_ns first = node->messages_at;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        const struct hr_core *core = node->cores[i];
        if (!hr_core_is_quiet(core, now)) {
            return false;
        }
        first = hr_min(first, hr_core_deadline(core));
    }
    *ret_deadline = first;
    return true;
}

bool hr_sim_node_has_answer(const struct hr_sim_node *node)
{
    bool has = false;
    for (uint32_t i = 0; i < node->config.workers && !has; i++) {
        has = hr_core_has_answer(node->cores[i]);
    }
    return has;
}

bool hr_sim_node_has_packet(const struct hr_sim_node *node)
{
    bool has = false;
    for (uint32_t i = 0; i < node->config.workers && !has; i++) {
        has = hr_core_has_packet(node->cores[i]);
    }
    return has;
}

bool hr_sim_node_next_answer(struct hr_sim_node *node, struct hr_now now, struct hr_packer *out,
                             struct hr_call *ret_call)
{
    for (uint32_t i = 0; i < node->config.workers; i++) {
        if (hr_core_next_answer(node->cores[i], now, out, ret_call)) {
            return true;
        }
    }
    return false;
}

const struct hr_store_batch *hr_sim_node_next_batch(struct hr_sim_node *node, struct hr_now now, uint64_t *ret_ticket)
{
    const struct hr_store_batch *batch = NULL;
    for (uint32_t tried = 0; tried < node->config.workers && batch == NULL; tried++) {
        node->saving = (node->saving + 1) % node->config.workers;
        struct hr_core *core = node->cores[node->saving];
        batch = hr_core_has_batch(core, now) ? hr_core_next_batch(core, now, false, ret_ticket) : NULL;
    }
    return batch;
}

void hr_sim_node_persisted(struct hr_sim_node *node, uint64_t ticket, enum hr_err err, struct hr_now now)
{
    hr_core_persisted(node->cores[node->saving], ticket, err, now);
}

hr_ns hr_sim_node_deadline(const struct hr_sim_node *node)
{
    hr_ns first = node->messages_at;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        first = hr_min(first, hr_core_deadline(node->cores[i]));
    }
    return first;
}

static void take_messages(struct hr_sim_node *node, struct hr_now now)
{
    uint32_t count = node->config.workers;
    uint8_t kind;
    struct hr_span body;
    node->messages_at = INT64_MAX;
    for (uint32_t i = 0; i < count * count; i++) {
        (void)hr_ring_publish(&node->rings[i]);
        while (hr_ring_next(&node->rings[i], &kind, &body)) {
            hr_core_receive_message(node->cores[i % count], i / count, (enum hr_peer_message_kind)kind, body, now);
        }
    }
}

void hr_sim_node_tick(struct hr_sim_node *node, struct hr_now now)
{
    if (now.steady >= node->messages_at) {
        take_messages(node, now);
    }
    if (node->config.workers == 1 || hr_core_is_region_due(node->core, now)) {
        hr_core_tick_region(node->core, now);
    }
    for (uint32_t i = 0; i < node->config.workers; i++) {
        hr_core_tick(node->cores[i], now);
    }
}

uint32_t hr_sim_node_job_count(const struct hr_sim_node *node)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        count += hr_router_job_count(hr_core_router(node->cores[i]));
    }
    return count;
}

uint32_t hr_sim_node_hold_count(const struct hr_sim_node *node)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        count += hr_holds_open_count(hr_core_holds(node->cores[i]));
    }
    return count;
}

bool hr_sim_node_is_short_of_claims(const struct hr_sim_node *node)
{
    bool is_short = false;
    for (uint32_t i = 0; hr_sim_node_is_up(node) && !node->config.is_alone && i < node->config.workers; i++) {
        const struct hr_journal_counts counts = hr_journal_counts(hr_holds_journal(hr_core_holds(node->cores[i])));
        is_short |= counts.entries + CLAIM_ENTRIES_MAX > journal_entries(node) / 2;
    }
    return is_short;
}

hr_ns hr_sim_node_oldest_change(const struct hr_sim_node *node, hr_ns now)
{
    hr_ns oldest = now;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        oldest = hr_min(oldest, hr_shard_oldest_change(hr_core_shard(node->cores[i]), now));
    }
    return oldest;
}

void hr_sim_node_receive(struct hr_sim_node *node, struct hr_span packet, struct hr_now now)
{
    bool is_common;
    uint32_t worker = hr_core_worker_for(node->core, packet, &is_common);
    (void)hr_core_receive(node->cores[worker], packet, now);
}

/* A node's rpc address is its name, and its gossip address has the scheme before it. */
static struct hr_span name_in(struct hr_span text)
{
    const struct hr_span scheme = HR_SPAN(HR_SIM_GOSSIP_SCHEME);
    bool has_scheme = text.bytes > scheme.bytes && memcmp(text.at, scheme.at, scheme.bytes) == 0;
    return has_scheme ? (struct hr_span){text.at + scheme.bytes, text.bytes - scheme.bytes} : text;
}

/* Looks first where the member was found last. */
static bool find_peer(struct hr_sim_node *node, const struct hr_packet *packet, uint32_t *ret_peer)
{
    const struct hr_span name = name_in(packet->address);
    uint32_t *found = &node->found[packet->member % HR_SIM_FOUND];
    for (uint32_t i = 0; i < node->config.peer_count; i++) {
        uint32_t at = (*found + i) % node->config.peer_count;
        const char *peer = node->config.peers[at];
        if (name.bytes < HR_SIM_PLACE_BYTES_MAX && memcmp(peer, name.at, name.bytes) == 0 && peer[name.bytes] == '\0') {
            *ret_peer = *found = at;
            return true;
        }
    }
    return false;
}

/* True if every ring from this worker has room for the longest message. */
static bool has_room(struct hr_sim_node *node, uint32_t from)
{
    bool has = true;
    for (uint32_t to = 0; to < node->config.workers && node->config.workers > 1; to++) {
        has &= hr_ring_has_room(&node->rings[from * node->config.workers + to], HR_CORE_MESSAGE_BYTES_MAX);
    }
    return has;
}

/* The next packet to another node; messages before it are put where their readers find them. */
static bool next_packet(struct hr_sim_node *node, uint32_t from, struct hr_now now, struct hr_packet *ret_packet)
{
    while (has_room(node, from) && hr_core_next_packet(node->cores[from], now, ret_packet)) {
        if (!ret_packet->is_inside) {
            return true;
        }
        (void)hr_ring_put(&node->rings[from * node->config.workers + ret_packet->member], (uint8_t)ret_packet->kind,
                          ret_packet->bytes); /* there is room */
        node->messages_at = hr_min(node->messages_at, now.steady + MESSAGE_TAKES_NS);
    }
    return false;
}

bool hr_sim_node_next_packet(struct hr_sim_node *node, struct hr_now now, struct hr_packet *ret_packet,
                             uint32_t *ret_peer)
{
    for (uint32_t i = 0; i < node->config.workers; i++) {
        while (next_packet(node, i, now, ret_packet)) {
            if (find_peer(node, ret_packet, ret_peer)) {
                return true;
            }
        }
    }
    return false;
}

bool hr_sim_node_leave(struct hr_sim_node *node, struct hr_now now)
{
    return hr_core_leave(node->core, now);
}

static enum hr_err save_all(struct hr_core *core, struct hr_sim_disk *disk, struct hr_now now)
{
    const struct hr_store_batch *batch;
    uint64_t ticket;
    for (int i = 0; i < DRAIN_BATCHES_MAX; i++) {
        batch = hr_core_next_batch(core, now, true, &ticket);
        if (batch == NULL) {
            break;
        }
        enum hr_err err = hr_disk_contents_apply(&disk->platter, batch);
        if (err != HR_OK) {
            return err;
        }
        hr_core_persisted(core, ticket, HR_OK, now);
    }
    return HR_OK;
}

enum hr_err hr_sim_node_drain(struct hr_sim_node *node, struct hr_sim_disk *disk, bool is_first, struct hr_now now)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < node->config.workers && err == HR_OK; i++) {
        if (is_first) {
            hr_core_drain(node->cores[i], now);
        }
        err = save_all(node->cores[i], disk, now);
    }
    return err;
}

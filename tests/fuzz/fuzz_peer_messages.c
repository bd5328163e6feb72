/* Feeds sealed messages of every kind in gossip/message/kinds.h, with arbitrary bodies, to a node of a running cluster.
 * The other targets cover the decoders; this one covers the handlers, whose assertions no peer may be able to trip.
 *
 * The input is a sequence of steps: a kind (0: a client's check, or a stored record), a flags byte, a length (u16)
 * and that many bytes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/le.h"
#include "limiter/persist/backup.h"
#include "node/config/limits/limits_yaml.h"
#include "node/core/backup/backup.h"
#include "node/core/core_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TARGET, NEIGHBOUR, REMOTE, NODES };
enum { FROM_REMOTE = 1, LOSES_PACKETS = 2, TIME_SHIFT = 2 }; /* the flags; their upper bits are milliseconds */
enum { FIRST_RECORD = 0xfc, STEPS_MAX = 64, NODE_BYTES = 256 << 20 };

static const char limits[] = "limits:\n"
                             "  - {name: user, key: [user], rate: 5/s}\n"
                             "  - {name: slots, key: [user], algorithm: concurrency, slots: 3, ttl: 1s}\n"
                             "  - {name: all, rate: 1000/s}\n"
                             "  - {name: strict, scope: global, rate: 100/s}\n"
                             "  - {name: loose, scope: global, cap: loose, key: [user], rate: 100/s}\n";

/* All cores live in one file mapping. A private mapping of it restores the formed cluster for each input. */
static int memory_fd;
static char *memory;
static struct hr_core *cores[NODES];
static struct hr_now now, formed_at;
static char scratch[HR_FRAME_BYTES_MAX];

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void open_core(uint32_t index, const struct hr_limit_set *set)
{
    const char *region = index == REMOTE ? "us" : "eu";
    struct hr_core_config config = {
        .shard = {.sizes = {.counters_max = 256,
                            .leases_max = 64,
                            .log_blocks_max = 64,
                            .limits_max = 8,
                            .shares_max = 64,
                            .reserves_max = 64,
                            .saves = true},
                  .node = HR_SPAN("node"),
                  .region = hr_span_of(region),
                  .first_serial = (uint64_t)index << 56,
                  .flush_interval_ns = HR_NS_PER_S,
                  .waiting_max = 16,
                  .replies_bytes = 1U << 20,
                  .replies_max = 64,
                  .hot_keys_max = 8},
        .cluster = HR_SPAN("fuzz"),
        .self = {.incarnation = 1, .weight = 1},
        .seed_count = 1,
        .seeds = {hr_span_of(index == TARGET ? "tcp://node:1" : "tcp://node:0")},
        .rng_seed = (uint64_t)(index + 1) << 40,
        .calls_max = 64,
        .hot_max = 16,
        .region_count = 2,
        .regions = {{HR_SPAN("eu"), 1}, {HR_SPAN("us"), 1}},
    };
    (void)snprintf(config.self.name, sizeof(config.self.name), "n%u", index);
    (void)snprintf(config.self.region, sizeof(config.self.region), "%s", region);
    (void)snprintf(config.self.gossip, sizeof(config.self.gossip), "tcp://node:%u", index);
    (void)snprintf(config.self.rpc, sizeof(config.self.rpc), "node:%u", index);
    cores[index] = hr_core_init(&config, now, memory + (size_t)index * NODE_BYTES, NODE_BYTES);
    require(cores[index] != NULL && hr_core_load(cores[index], set, now) == HR_OK);
    hr_core_attach_backup(cores[index], &config, memory + (size_t)index * NODE_BYTES + hr_core_bytes(&config), now);
}

static void run_core(struct hr_core *core, bool loses_packets)
{
    struct hr_packer out = {.at = scratch, .room = sizeof(scratch)};
    struct hr_call call;
    struct hr_packet packet;
    uint64_t ticket;
    hr_core_tick_region(core, now);
    hr_core_tick(core, now);
    if (hr_core_next_batch(core, now, false, &ticket) != NULL) {
        hr_core_persisted(core, ticket, HR_OK, now);
    }
    while (hr_core_next_answer(core, now, &out, &call)) {
        require(out.wanted > 0);
        out.wanted = 0;
    }
    while (hr_core_next_packet(core, now, &packet)) {
        unsigned to = packet.address.bytes == 0 ? NODES : (unsigned)(packet.address.at[packet.address.bytes - 1] - '0');
        if (!loses_packets && to < NODES && cores[to] != core) {
            (void)hr_core_receive(cores[to], packet.bytes, now);
        }
    }
}

static void pass_time(unsigned ms, bool loses_packets)
{
    now.wall.ns = now.steady += ms * HR_NS_PER_MS;
    for (uint32_t i = 0; i < NODES; i++) {
        run_core(cores[i], loses_packets);
    }
}

static void form_cluster(void)
{
    static struct hr_limit_set set;
    static const struct hr_limits_file *file;
    static void *set_memory;
    struct hr_problem problem;
    file = hr_limits_file_parse(hr_span_of(limits), "limits.yaml", &problem);
    require(file != NULL);
    size_t bytes = hr_limit_set_bytes(file->limits, file->limit_count);
    set_memory = malloc(bytes);
    require(hr_limit_set_build(&set, file->limits, file->limit_count, set_memory, bytes) == HR_OK);
    memory_fd = memfd_create("cores", MFD_CLOEXEC);
    require(ftruncate(memory_fd, (off_t)NODES * NODE_BYTES) == 0);
    memory = mmap(NULL, (size_t)NODES * NODE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, memory_fd, 0);
    require(memory != MAP_FAILED);
    now.wall.ns = now.steady = INT64_C(1700000000) * HR_NS_PER_S;
    for (uint32_t i = 0; i < NODES; i++) {
        open_core(i, &set);
    }
    for (uint32_t i = 0; i < 3000; i++) {
        pass_time(5, false);
    }
    require(hr_core_members(cores[TARGET])->count == NODES);
    require(hr_ownership_cluster_id(hr_core_ownership(cores[TARGET])) != 0);
    hr_core_set_newest_limits(cores[TARGET], 7, now.steady);
    formed_at = now;
}

/* The length of the user's name selects one limit, or all of them. */
static void check(struct hr_core *core, struct hr_span user)
{
    static const char *const names[] = {NULL, "user", "slots", "all", "strict", "loose"};
    const char *name = names[user.bytes % (sizeof(names) / sizeof(names[0]))];
    char bytes[512];
    struct hr_packer params = {.at = bytes, .room = sizeof(bytes)}, out = {.at = scratch, .room = sizeof(scratch)};
    hr_pack_map(&params, name == NULL ? 1 : 2);
    if (name != NULL) {
        hr_pack_text(&params, HR_SPAN("limits"));
        hr_pack_array(&params, 1);
        hr_pack_text(&params, hr_span_of(name));
    }
    hr_pack_text(&params, HR_SPAN("attributes"));
    hr_pack_map(&params, 1);
    hr_pack_text(&params, HR_SPAN("user"));
    hr_pack_text(&params, (struct hr_span){user.at, user.bytes % 256});
    const struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = hr_packer_bytes(&params)};
    (void)hr_core_serve(core, &call, now, &out);
}

/* The first byte selects a record of the journal or of the marks. */
static void restore(struct hr_core *core, struct hr_span body)
{
    const uint8_t type = (uint8_t)((uint8_t)body.at[0] - FIRST_RECORD);
    const bool is_journal = type <= HR_JOURNAL_ENTRY;
    const struct hr_store_key key = is_journal ? hr_store_key_of_id(HR_RECORD_JOURNAL, (struct hr_id128){type, 1})
                                               : hr_store_key_of_number(HR_RECORD_MARK, 0);
    const struct hr_record record = {
        is_journal ? HR_RECORD_JOURNAL : HR_RECORD_MARK, hr_store_key_span(&key), {body.at + 1, body.bytes - 1}};
    struct hr_journal_head head;
    enum hr_err err = is_journal ? hr_journal_read_head(&record, &head) : hr_core_restore_marks(core, &record, now);
    if (is_journal && err == HR_OK) {
        err = hr_core_restore_journal(core, &head, 0, now);
    }
    require(err == HR_OK || err == HR_E_CORRUPT);
}

/* The name of a member's digest of its caps (cap_agreement.c) has its id, which a fuzzer would not find. */
static void publish_digest(struct hr_core *from, struct hr_span value)
{
    char name[32];
    (void)snprintf(name, sizeof(name), ".node.%016" PRIx64, from->node);
    enum hr_err err = hr_core_write_map_entry(from, hr_span_of(name), value, hr_core_next_version(from, now));
    (void)err; /* the value may be too long */
}

/* Makes the target wait for an answer, and replaces small limit ids in it with those of the limits at that index. */
static struct hr_span expect_placements(struct hr_span body, uint8_t *room)
{
    struct hr_limit_keys keys;
    const bool has_ids = body.at[0] != 3; /* the form of the file check */
    memcpy(room, body.at, body.bytes);
    for (size_t at = 1; has_ids && at + 16 <= body.bytes; at += 16) {
        if (hr_limiter_limit_keys(cores[TARGET]->limiter, room[at], &keys)) {
            struct hr_le_writer writer = hr_le_writer_of(room + at, 8);
            hr_le_write_u64(&writer, keys.id);
        }
    }
    hr_placement_check_open(cores[TARGET], true);
    hr_file_check_open(cores[TARGET]);
    return (struct hr_span){(const char *)room, body.bytes};
}

static void send_to_target(struct hr_core *from, enum hr_peer_message_kind kind, struct hr_span body)
{
    static uint8_t step_bytes[HR_BACKUP_STEP_BYTES_MAX];
    struct hr_backup_step step;
    if (kind == HR_PEER_MESSAGE_BACKUP && hr_backup_step_decode(body, &step)) { /* or no record would be restored */
        step.origin = hr_replicated_map_sum(hr_core_map(cores[TARGET]));
        body = hr_backup_step_encode(&step, step_bytes);
    }
    if (kind == HR_PEER_MESSAGE_PLACEMENT && body.bytes > 0) {
        body = expect_placements(body, step_bytes);
    }
    if (kind == HR_PEER_MESSAGE_CATALOG && body.bytes > 0 && body.at[0] == '.') {
        publish_digest(from, (struct hr_span){body.at + 1, body.bytes - 1});
        return;
    }
    const struct hr_peer_message message = hr_peer_message_of(kind, cores[TARGET]->node, body);
    size_t bytes = hr_envelope_seal(&from->envelope, &message, from->members, (uint8_t *)scratch);
    (void)hr_core_receive(cores[TARGET], (struct hr_span){scratch, bytes}, now);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    if (memory == NULL) {
        form_cluster();
    }
    require(mmap(memory, (size_t)NODES * NODE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE,
                 memory_fd, 0) == memory);
    now = formed_at;
    for (uint32_t step = 0; step < STEPS_MAX; step++) {
        unsigned kind = hr_le_read_u8(&in) % (HR_PEER_MESSAGE_KIND_MAX + 1), flags = hr_le_read_u8(&in);
        struct hr_span body = hr_le_read_bytes(&in, hr_le_read_u16(&in));
        if (in.failed) {
            break;
        }
        if (kind == 0 && body.bytes > 1 && (uint8_t)body.at[0] >= FIRST_RECORD) {
            restore(cores[TARGET], body);
        } else if (kind == 0) {
            check(cores[flags & FROM_REMOTE ? REMOTE : TARGET], body);
        } else {
            send_to_target(cores[flags & FROM_REMOTE ? REMOTE : NEIGHBOUR], (enum hr_peer_message_kind)kind, body);
        }
        pass_time(flags >> TIME_SHIFT, (flags & LOSES_PACKETS) != 0);
    }
    return 0;
}

/* Usage messages from a peer, and usage records from a store, on a limiter with a loose limit of every algorithm.
 *
 * The input is a sequence of steps, each a selector byte, a length byte and that many bytes. */
#include <stdlib.h>

#include "base/minmax.h"
#include "limiter/adjust/adjust.h"
#include "limiter/decide/part.h"
#include "limiter/limiter_state.h"
#include "limiter/persist/save.h"
#include "region/global/loose/in_flight.h"
#include "region/global/loose/peers.h"
#include "tests/lib/arrivals.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LIMITS (HR_CONCURRENCY + 1)

static struct hr_limiter *limiter;
static struct hr_loose_peers peers;
static struct hr_in_flight flight;
static struct hr_now now;

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static const struct hr_limit_set *limit_set(void)
{
    static struct hr_limit limits[LIMITS];
    static struct hr_limit_set set;
    static uint64_t memory[4096];
    for (int i = 0; i < LIMITS; i++) {
        struct hr_rule rule = {.algorithm = (enum hr_algorithm)i, .capacity = 100};
        rule.rate = hr_algorithm_is_bucket(rule.algorithm) ? 100 : 0;
        rule.period_ns = hr_algorithm_has_rate(rule.algorithm) ? HR_NS_PER_S : 0;
        rule.ttl_ns = i == HR_CONCURRENCY ? HR_NS_PER_S : 0;
        limits[i] =
            (struct hr_limit){.name = {&"abcdefgh"[i], 1}, .rule = rule, .scope = HR_SCOPE_GLOBAL, .cap = HR_CAP_LOOSE};
    }
    require(hr_limit_set_build(&set, limits, LIMITS, memory, sizeof(memory)) == HR_OK);
    return &set;
}

static const struct hr_version *version_of(uint32_t algorithm)
{
    return &limiter->versions.versions[limiter->versions.of_limit[algorithm]];
}

static void receive(struct hr_span message)
{
    struct hr_le_reader in = hr_le_reader_of(message);
    struct hr_loose_head head;
    struct hr_usage_report report;
    if (!hr_loose_read_head(&in, &head)) {
        return;
    }
    const struct hr_usage_origin origin = hr_loose_peers_receive(&peers, 0, &head, now.steady);
    struct hr_loose_rules rules = {.is_compact = head.is_compact};
    hr_in_flight_acknowledge(&flight, 1, head.acked, &in, now.steady);
    while (hr_loose_read_report(&in, &rules, &report)) {
        if (report.rule.name == 1) { /* a keyed hash cannot be guessed */
            report.rule.name = version_of(report.rule.algorithm)->limit_id.lo;
        }
        if (report.is_release) {
            (void)hr_limiter_release(limiter, report.id, now);
        } else {
            (void)hr_usage_import(limiter, &report, &origin, now);
        }
    }
}

static void restore(uint8_t algorithm, struct hr_span usage)
{
    const struct hr_version *version = version_of(algorithm);
    struct hr_counter_snapshot snapshot = {.id = {0, algorithm},
                                           .limit = version->limit_id,
                                           .algorithm = algorithm,
                                           .rate = version->rule.rate,
                                           .period_ns = version->rule.period_ns};
    snapshot.usage_bytes = (uint8_t)hr_min(usage.bytes, sizeof(snapshot.usage));
    memcpy(snapshot.usage, usage.at, snapshot.usage_bytes);
    require(receive_counter(limiter, HR_FROM_STORE, &snapshot, 0, now) != HR_E_NOT_FOUND);
}

static void spend(uint8_t algorithm, uint64_t cost, bool is_refund)
{
    static struct hr_decision decision;
    const struct hr_counter counter = {.id = {0, algorithm}, .name = version_of(algorithm)->limit_id.lo};
    const struct hr_counters part = {&counter, 1};
    const struct hr_request request = {.cost = cost, .serial = (uint64_t)now.steady};
    struct hr_taken taken;
    uint32_t count;
    enum hr_err err = is_refund ? hr_limiter_adjust_part(limiter, &request,
                                                         (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, part, now)
                                : hr_limiter_take_part(limiter, &request, part, now, &decision, &taken, &count);
    require(err == HR_OK || err == HR_E_FULL || is_refund);
}

/* Whatever came in, what goes out is readable. */
static void export_all(void)
{
    struct hr_usage_export export;
    static struct hr_loose_peer peer = {.id = 1};
    (void)hr_in_flight_begin(&flight, &peer, now.steady);
    while (hr_usage_export(limiter, now, &export)) {
        uint8_t bytes[HR_LOOSE_REPORT_BYTES_MAX];
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        struct hr_loose_rules written = {.is_compact = export.index % 2 != 0}, read = written;
        hr_loose_write_report(&out, &written, hr_usage_address(&export, 1));
        struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
        require(!out.failed && hr_loose_read_report(&in, &read, &export.report));
        hr_in_flight_add(&flight, (struct hr_usage_receipt){.index = export.index, .region = 1});
    }
    hr_in_flight_expire(&flight, now.steady);
}

static void step(uint8_t selector, struct hr_span bytes)
{
    uint8_t algorithm = selector % LIMITS, action = selector >> 3 & 3;
    limiter->usage.side = (struct hr_usage_side){selector & 0x20 ? 3 : 1, 1, selector >> 6, selector >> 6 ? 4 : 0};
    if (action == 0) {
        receive(bytes);
    } else if (action == 1) {
        restore(algorithm, bytes);
    } else {
        spend(algorithm, bytes.bytes, action == 3);
    }
    (void)hr_usage_scan(limiter, &(struct hr_usage_cursor){.range = {0, UINT64_MAX}},
                        (struct hr_usage_scan){2, selector < 0x40}, now);
    export_all();
    hr_limiter_sweep(limiter, 200, now);
    require(limiter->usage.used <= limiter->table.count);
    now.steady = now.wall.ns += 100 * HR_NS_PER_MS;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct hr_members members = {.count = 1};
    static const struct hr_hash_key secret = {{1}};
    const struct hr_limiter_sizes sizes = {.counters_max = 12,
                                           .leases_max = 8,
                                           .log_blocks_max = 2,
                                           .limits_max = LIMITS,
                                           .regions = {.count = 3, .tags = {0, 1, 2}}};
    size_t bytes = (hr_limiter_bytes(&sizes) + 63) / 64 * 64;
    void *memory = aligned_alloc(64, bytes);
    require(memory != NULL);
    limiter = hr_limiter_init(&sizes, &secret, memset(memory, 0, bytes), bytes);
    now = (struct hr_now){HR_NS_PER_S, {HR_NS_PER_S}};
    require(limiter != NULL && hr_limiter_load(limiter, limit_set(), now) == HR_OK);
    peers.members = &members;
    peers.all[0] = (struct hr_loose_peer){.id = 1, .region = 1};
    flight.limiters = &limiter;
    flight.begun = flight.ended = flight.used = 0;
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    for (int steps = 0; steps < 64 && !in.failed; steps++) {
        uint8_t selector = hr_le_read_u8(&in);
        step(selector, hr_le_read_bytes(&in, hr_le_read_u8(&in)));
    }
    free(memory);
    return 0;
}

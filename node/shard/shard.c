#include "node/shard/shard.h"

#include "base/bump.h"
#include "limiter/persist/save.h"
#include "node/shard/shard_state.h"
#include "rpc/api/remember.h"

/* A full pass of the sweep takes about this long. */
#define SWEEP_PASS_NS (10 * HR_NS_PER_S)

/* A small table is swept with the heartbeats, because each step is short anyway. */
#define TICK_NS (10 * HR_NS_PER_MS)
#define TICK_SMALL_NS (100 * HR_NS_PER_MS)
#define SMALL_CELLS_MAX (UINT64_C(1) << 18)

/* Speed-up of the sweep during a compaction. A longer compaction leaves more writes in the log. */
#define COMPACTION_PACE 4

#define WAITING_MAX (UINT32_C(1) << 20)

static bool config_is_valid(const struct hr_shard_config *config)
{
    return hr_limiter_bytes(&config->sizes) > 0 && config->waiting_max <= WAITING_MAX;
}

/* Lays out the shard and its components. The sizing pass writes only to `parts`. */
static struct hr_shard *lay_out(const struct hr_shard_config *config, struct hr_shard *parts, void **ret_limiter,
                                struct hr_bump *bump)
{
    struct hr_shard *shard = hr_bump_take(bump, 1, sizeof(struct hr_shard), 64);
    /* An id is pending while its request waits for the store or, less often, for other owners. */
    const struct hr_replies_sizes replies = {
        .count_max = config->replies_max, .bytes_max = config->replies_bytes, .spare_count = 2 * config->waiting_max};
    hr_replies_init(&parts->replies, &replies, bump);
    hr_topk_init(&parts->hot_keys, config->hot_keys_max, 0, bump);
    hr_meter_init(&parts->meter, &config->meter, bump);
    void *batch = hr_bump_take(bump, 1, HR_SHARD_BATCH_BYTES, 64);
    hr_batch_init(&parts->batch, batch, HR_SHARD_BATCH_BYTES);
    size_t waiting_bytes = (size_t)config->waiting_max * HR_WAITING_BYTES_EACH + HR_WAITING_BYTES_MORE;
    hr_waiting_init(&parts->waiting, config->waiting_max, waiting_bytes, bump);
    parts->waiting_params = hr_bump_take(bump, 1, HR_FRAME_BYTES_MAX, 64);
    parts->log = hr_bump_take(bump, 1, sizeof(struct hr_counter_log), 64);
    parts->reply_log = hr_bump_take(bump, 1, sizeof(struct hr_reply_log), 64);
    *ret_limiter = hr_bump_take(bump, 1, hr_limiter_bytes(&config->sizes), 64);
    return shard;
}

size_t hr_shard_bytes(const struct hr_shard_config *config)
{
    struct hr_bump bump = {0};
    struct hr_shard parts;
    void *limiter;
    if (!config_is_valid(config)) {
        return 0;
    }
    (void)lay_out(config, &parts, &limiter, &bump);
    return bump.taken;
}

static void pack_admitted(struct hr_shard *shard)
{
    struct hr_decision decision = {.row_count = 0};
    hr_decision_reduce(&decision, 0);
    const struct hr_decision_form form = {.origin = &shard->origin};
    struct hr_packer out = {.at = shard->admitted, .room = sizeof(shard->admitted)};
    hr_pack_decision(&out, &decision, &form);
    shard->admitted_bytes = out.wanted;
}

struct hr_shard *hr_shard_init(const struct hr_shard_config *config, void *memory, size_t memory_bytes)
{
    size_t needed = hr_shard_bytes(config);
    if (needed == 0 || memory_bytes < needed) {
        return NULL;
    }
    struct hr_bump bump = {.at = memory};
    void *limiter;
    struct hr_shard parts = {
        .id_secret = hr_hash_subkey(&config->secret, "idempotency id", 14),
        .refund_secret = hr_hash_subkey(&config->secret, "refund id", 9),
        .charge_secret = hr_hash_subkey(&config->secret, "charge id", 9),
        .report_secret = hr_hash_subkey(&config->secret, "report id", 9),
        .serial = config->first_serial,
        .remember_ms_max = config->remember_ms_max,
        .saves = config->sizes.saves,
        .has_regions = config->sizes.shares_max > 0,
        .flush_interval_ns = config->flush_interval_ns,
    };
    struct hr_shard *shard = lay_out(config, &parts, &limiter, &bump);
    *shard = parts;
    hr_counter_log_init(shard->log, config->slice);
    hr_reply_log_init(shard->reply_log, config->slice);
    shard->limiter = hr_limiter_init(&config->sizes, &config->secret, limiter, hr_limiter_bytes(&config->sizes));
    if (hr_origin_init(&shard->origin, config->node, config->region) != HR_OK) {
        return NULL;
    }
    pack_admitted(shard);
    shard->observers.state = config->first_serial;
    shard->observers.live = hr_limiter_live(shard->limiter);
    shard->observers.limiter = shard->limiter;
    if (config->meter.is_on) {
        hr_meter_start(&shard->meter, &shard->observers, shard->limiter);
    }
    return shard;
}

enum hr_err hr_shard_load(struct hr_shard *shard, const struct hr_limit_set *set, struct hr_now now)
{
    enum hr_err err = hr_limiter_load(shard->limiter, set, now);
    if (err == HR_OK) {
        shard->limits = set->limits;
        shard->limit_count = set->limit_count;
        shard->origin.remember_ms_max = hr_remember_suits(set) ? shard->remember_ms_max : 0;
        hr_topk_clear(&shard->hot_keys);
        hr_observers_load(&shard->observers, set);
    }
    return err;
}

/* --- time --- */

hr_ns hr_shard_deadline(const struct hr_shard *shard)
{
    bool is_flush_first = shard->saves && !shard->in_flight && shard->flush_at < shard->tick_at;
    return is_flush_first ? shard->flush_at : shard->tick_at;
}

/* Growth and settling have a limit for each step, and waiting requests have a deadline. */
static bool needs_short_tick(const struct hr_shard *shard)
{
    return hr_limiter_cell_count(shard->limiter) > SMALL_CELLS_MAX || hr_limiter_is_table_changing(shard->limiter) ||
           shard->waiting.waiting.head != 0 || shard->waiting.ready.head != 0;
}

void hr_shard_tick(struct hr_shard *shard, struct hr_now now)
{
    if (now.steady < shard->tick_at) {
        return;
    }
    uint64_t all = hr_limiter_cell_count(shard->limiter);
    hr_ns every = needs_short_tick(shard) ? TICK_NS : TICK_SMALL_NS;
    uint64_t cells = all / (uint64_t)(SWEEP_PASS_NS / every) + 1;
    cells *= shard->log->is_compacting ? COMPACTION_PACE : 1;
    hr_limiter_sweep(shard->limiter, (uint32_t)cells, now);
    hr_topk_tick(&shard->hot_keys, now.steady);
    hr_meter_tick(&shard->meter, now.steady);
    hr_replies_expire(&shard->replies, now.steady);
    /* they get one last try, and are then refused */
    hr_waiting_wake_older(&shard->waiting, now.steady - HR_WAITING_NS_MAX);
    shard->tick_at = hr_next_beat(now.steady, every);
}

void hr_shard_drain(struct hr_shard *shard)
{
    shard->is_draining = true;
    hr_limiter_end_reserves(shard->limiter);
}

/* --- status --- */

struct hr_shard_counts hr_shard_counts(const struct hr_shard *shard)
{
    return shard->counts;
}

struct hr_limiter *hr_shard_limiter(struct hr_shard *shard)
{
    return shard->limiter;
}

struct hr_observers *hr_shard_observers(struct hr_shard *shard)
{
    return &shard->observers;
}

struct hr_meter *hr_shard_meter(struct hr_shard *shard)
{
    return &shard->meter;
}

struct hr_metrics_use hr_shard_replies(const struct hr_shard *shard)
{
    const struct hr_replies *replies = &shard->replies;
    return (struct hr_metrics_use){replies->known_bytes, replies->sizes.bytes_max};
}

const struct hr_topk *hr_shard_hot_keys(const struct hr_shard *shard)
{
    return &shard->hot_keys;
}

/* --- for the core --- */

struct hr_shard_parts hr_shard_parts(struct hr_shard *shard)
{
    return (struct hr_shard_parts){
        .replies = &shard->replies,
        .origin = &shard->origin,
        .serial = &shard->serial,
        .counts = &shard->counts,
        .observers = &shard->observers,
        .decision = &shard->decision,
    };
}

void hr_shard_wake(struct hr_shard *shard)
{
    hr_limiter_note_wake(shard->limiter);
    hr_waiting_wake(&shard->waiting);
}

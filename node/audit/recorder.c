#include "node/audit/recorder.h"

/* Within a second, the rate falls by FLOOD_DIVISOR whenever so many more denials have been logged. */
#define FLOOD_DENIALS (UINT64_C(5) * HR_AUTO_DENIALS_PER_S)
#define FLOOD_DIVISOR 32

static void set_denied_rate(struct hr_recorder *recorder, uint64_t ppm)
{
    recorder->denied_ppm = ppm < 1 ? 1 : ppm > HR_PPM ? HR_PPM : (uint32_t)ppm;
}

static uint32_t rate_denial(void *user, const struct hr_params *params, const struct hr_decision *decision)
{
    struct hr_recorder *recorder = user;
    recorder->is_first = hr_first_denials_pick(&recorder->firsts, params, decision);
    recorder->denials_seen += !recorder->is_first;
    return recorder->is_first ? HR_PPM : recorder->denied_ppm;
}

static struct hr_entry_author *current_author(struct hr_recorder *recorder)
{
    struct hr_entry_author *author = &recorder->author;
    hr_policy_version_update(&author->policy, &author->key, hr_shard_observers(recorder->shard)->set,
                             hr_limiter_generation(hr_shard_limiter(recorder->shard)));
    return author;
}

static void observe(void *user, const struct hr_observation *observation)
{
    struct hr_recorder *recorder = user;
    struct hr_packer out = {.at = recorder->entry, .room = sizeof(recorder->entry)};
    hr_entry_decision(current_author(recorder), observation, &out);
    (void)hr_writer_put(recorder->writer, recorder->queue, &out);
    bool is_sampled = recorder->is_auto && observation->is_denial && !observation->is_audited && !recorder->is_first;
    if (is_sampled && ++recorder->denials_logged % FLOOD_DENIALS == 0) {
        set_denied_rate(recorder, recorder->denied_ppm / FLOOD_DIVISOR);
    }
}

/* An entry counts as logged only once the queue has taken it. Otherwise the key's next request tries again. */
static void observe_reached(void *user, const struct hr_reached *reached)
{
    struct hr_recorder *recorder = user;
    const struct hr_row *row = reached->row;
    for (uint32_t index = 0; index < reached->level_count; index++) {
        if (!hr_limit_level_applies(row->limit, index, hr_row_capacity(row))) {
            continue;
        }
        struct hr_threshold threshold = {.level = row->limit->warn_levels[index], .row = row};
        threshold.id =
            hr_threshold_id(row, threshold.level, (struct hr_now){reached->now.steady, reached->region_time});
        if (hr_thresholds_has(&recorder->logged, threshold.id)) {
            continue;
        }
        struct hr_packer out = {.at = recorder->entry, .room = sizeof(recorder->entry)};
        threshold.staged = hr_observers_stage(hr_shard_observers(recorder->shard), reached->params, reached->now);
        hr_entry_threshold(current_author(recorder), &threshold, reached->now.wall, &out);
        if (hr_writer_put(recorder->writer, recorder->threshold_queue, &out)) {
            hr_thresholds_add(&recorder->logged, threshold.id);
        }
    }
}

void hr_recorder_start(struct hr_recorder *recorder, const struct hr_audit_config *config)
{
    recorder->is_auto = config->is_denied_auto;
    recorder->denied_ppm = recorder->is_auto ? HR_PPM : config->denied_ppm;
    const struct hr_observer observer = {.rates = {config->admitted_ppm, recorder->denied_ppm},
                                         .wants_audited = true,
                                         .rate_denial = recorder->is_auto ? rate_denial : NULL,
                                         .observe = observe,
                                         .observe_reached = observe_reached,
                                         .user = recorder};
    (void)hr_observers_add(hr_shard_observers(recorder->shard), &observer);
}

void hr_recorder_turn(struct hr_recorder *recorder, hr_ns now)
{
    if (now < recorder->second_ends_at) {
        return;
    }
    recorder->second_ends_at = now + HR_NS_PER_S;
    const uint64_t unwritten = hr_writer_counts(recorder->writer).unwritten;
    if (unwritten != recorder->unwritten) { /* any threshold entry may be among those that the disk refused */
        recorder->unwritten = unwritten;
        hr_thresholds_clear(&recorder->logged);
    }
    if (!recorder->is_auto) {
        return;
    }
    uint64_t seen = recorder->denials_seen > 0 ? recorder->denials_seen : 1;
    set_denied_rate(recorder, (uint64_t)HR_AUTO_DENIALS_PER_S * HR_PPM / seen);
    recorder->denials_logged = recorder->denials_seen = 0;
    hr_first_denials_tick(&recorder->firsts, now);
}

#include "node/audit/recorder.h"

/* Within a second, the rate falls by FLOOD_DIVISOR whenever so many more denials have been logged. */
#define FLOOD_DENIALS (UINT64_C(5) * HR_AUTO_DENIALS_PER_S)
#define FLOOD_DIVISOR 32

static void set_denied_rate(struct hr_recorder *recorder, uint64_t ppm)
{
    recorder->rates.denied_ppm = ppm < 1 ? 1 : ppm > HR_PPM ? HR_PPM : (uint32_t)ppm;
    hr_observers_set_rates(hr_shard_observers(recorder->shard), recorder->number, recorder->rates);
}

static void observe(void *user, const struct hr_observation *observation)
{
    struct hr_recorder *recorder = user;
    struct hr_entry_author *author = &recorder->author;
    struct hr_packer out = {.at = recorder->entry, .room = sizeof(recorder->entry)};
    hr_policy_version_update(&author->policy, &author->key, hr_shard_observers(recorder->shard)->set,
                             hr_limiter_generation(hr_shard_limiter(recorder->shard)));
    hr_entry_decision(author, observation, &out);
    hr_writer_put(recorder->writer, recorder->queue, &out);
    if (recorder->is_auto && observation->is_denial && !observation->is_audited) {
        recorder->denials_estimated += HR_PPM / observation->rate_ppm;
        if (++recorder->denials_logged % FLOOD_DENIALS == 0) {
            set_denied_rate(recorder, recorder->rates.denied_ppm / FLOOD_DIVISOR);
        }
    }
}

void hr_recorder_start(struct hr_recorder *recorder, const struct hr_audit_config *config)
{
    recorder->is_auto = config->is_denied_auto;
    recorder->rates = (struct hr_sample_rates){config->admitted_ppm, recorder->is_auto ? HR_PPM : config->denied_ppm};
    const struct hr_observer observer = {
        .rates = recorder->rates, .wants_audited = true, .observe = observe, .user = recorder};
    recorder->number = hr_observers_add(hr_shard_observers(recorder->shard), &observer);
}

void hr_recorder_turn(struct hr_recorder *recorder, hr_ns now)
{
    if (!recorder->is_auto || now < recorder->second_ends_at) {
        return;
    }
    uint64_t seen = recorder->denials_estimated > 0 ? recorder->denials_estimated : 1;
    set_denied_rate(recorder, (uint64_t)HR_AUTO_DENIALS_PER_S * HR_PPM / seen);
    recorder->denials_logged = recorder->denials_estimated = 0;
    recorder->second_ends_at = now + HR_NS_PER_S;
}

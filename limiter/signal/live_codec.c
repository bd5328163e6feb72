#include "limiter/signal/live_codec.h"

/* Leaves room for further changes without overflow. */
#define VERSION_MAX ((uint64_t)INT64_MAX)

/* Longer than any duration of a signal. */
#define AGE_NS_MAX (4 * HR_PERIOD_NS_MAX)

void hr_signal_change_write(struct hr_le_writer *out, const struct hr_signal_state *state, hr_ns now)
{
    hr_ns age = hr_clamp_time(now - state->change.at);
    hr_le_write_u64(out, state->id);
    hr_le_write_u64(out, state->change.version);
    hr_le_write_i64(out, age < AGE_NS_MAX ? age : AGE_NS_MAX);
    hr_le_write_i64(out, state->change.value);
}

uint32_t hr_signal_change_read(struct hr_signal_states *signals, struct hr_le_reader *in, hr_ns written_at,
                               uint64_t *ret_version)
{
    uint64_t id = hr_le_read_u64(in), version = hr_le_read_u64(in), age = hr_le_read_u64(in);
    int64_t value = hr_le_read_i64(in);
    in->failed |= version > VERSION_MAX || age > (uint64_t)AGE_NS_MAX;
    uint32_t signal = in->failed ? HR_SIGNAL_NONE : hr_signals_find_id(signals, id);
    if (signal != HR_SIGNAL_NONE) {
        hr_signals_merge(signals, signal, (struct hr_signal_change){version, written_at - (hr_ns)age, value});
        *ret_version = version;
    }
    return signal;
}

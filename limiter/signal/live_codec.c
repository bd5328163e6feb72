#include "limiter/signal/live_codec.h"

/* Leaves room for further changes without overflow. */
#define VERSION_MAX ((uint64_t)INT64_MAX)

/* Longer than any duration of a signal. */
#define AGE_NS_MAX (4 * HR_PERIOD_NS_MAX)

void hr_list_edit_write(struct hr_le_writer *out, const struct hr_list_edit *edit)
{
    hr_le_write_id(out, edit->id);
    hr_le_write_u64(out, edit->spelling);
    hr_le_write_u64(out, edit->version);
    hr_le_write_i64(out, edit->removed_until);
    hr_le_write_i64(out, edit->added_until);
    hr_le_write_i64(out, edit->keep_until);
    hr_le_write_u32(out, edit->list);
    hr_le_write_u8(out, edit->family_bytes);
    hr_le_write_u8(out, edit->prefix_bits);
}

static struct hr_list_edit read_edit(struct hr_le_reader *in)
{
    struct hr_list_edit edit = {.id = hr_le_read_id(in)};
    edit.spelling = hr_le_read_u64(in);
    edit.version = hr_le_read_u64(in);
    edit.removed_until = hr_le_read_i64(in);
    edit.added_until = hr_le_read_i64(in);
    edit.keep_until = hr_le_read_i64(in);
    edit.list = hr_le_read_u32(in);
    edit.family_bytes = hr_le_read_u8(in);
    edit.prefix_bits = hr_le_read_u8(in);
    bool is_family = edit.family_bytes == 0 || edit.family_bytes == 4 || edit.family_bytes == 16;
    in->failed |= !is_family || edit.prefix_bits > 8 * edit.family_bytes || edit.version == 0 ||
                  edit.version > VERSION_MAX || edit.keep_until < edit.removed_until ||
                  edit.keep_until < edit.added_until;
    return edit;
}

bool hr_list_edits_read(struct hr_list_edits *edits, struct hr_span bytes, struct hr_wall now)
{
    struct hr_le_reader in = hr_le_reader_of(bytes);
    while (!hr_le_is_at_end(&in)) {
        const struct hr_list_edit edit = read_edit(&in);
        if (in.failed) {
            return false;
        }
        hr_list_edits_merge(edits, &edit, now);
    }
    return true;
}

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

#include "node/admin/lists/lists.h"
#include "rpc/msgpack/writer.h"

static void pack_signal(struct hr_core *first, uint32_t signal, hr_ns now, struct hr_packer *out)
{
    const struct hr_signal_states *signals = &hr_core_live(first)->signals;
    const struct hr_signal_reading reading = hr_signals_read(signals, signal, now);
    bool is_gauge = signals->all[signal].spec->kind == HR_SIGNAL_GAUGE;
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", signals->all[signal].spec->name);
    if (reading.is_present) {
        hr_map_add_span(&map, "value", reading.text);
    } else {
        hr_map_add_nil(&map, "value");
    }
    if (is_gauge) {
        hr_map_add_nil(&map, "requests");
        hr_map_add_nil(&map, "errors");
    } else {
        const struct hr_report_counts counts = hr_core_breaker_counts(first, signal, now);
        hr_map_add_number(&map, "requests", counts.requests);
        hr_map_add_number(&map, "errors", counts.errors);
    }
}

void hr_pack_signals_status(struct hr_core *first, hr_ns now, struct hr_packer *out)
{
    uint32_t count = hr_core_live(first)->signals.count;
    if (count == 0) {
        hr_pack_nil(out);
        return;
    }
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_signal(first, i, now, out);
    }
}

void hr_pack_lists_status(struct hr_core *first, const struct hr_policy *policy, struct hr_wall now,
                          struct hr_packer *out)
{
    const struct hr_list_edits *edits = hr_core_live(first)->lists;
    if (policy == NULL || policy->list_count == 0) {
        hr_pack_nil(out);
        return;
    }
    struct hr_map map = hr_map_begin(out);
    hr_map_add_number(&map, "edits", edits->live_count);
    hr_map_add_number(&map, "edits_max", HR_LIST_EDITS_MAX);
    hr_pack_array(hr_map_add(&map, "by_list"), policy->list_count);
    for (uint32_t i = 0; i < policy->list_count; i++) {
        const struct hr_list_edit_counts counts = hr_list_edits_count(edits, policy->lists[i].name, now);
        struct hr_map list = hr_map_begin(out);
        hr_map_add_span(&list, "name", policy->lists[i].name);
        hr_map_add_number(&list, "in_file", policy->lists[i].entry_count);
        hr_map_add_number(&list, "added", counts.added);
        hr_map_add_number(&list, "removed", counts.removed);
    }
}

/* 0 for a closed breaker and an absent gauge, which is how each begins. */
static uint32_t state_of(const struct hr_signal_states *signals, uint32_t signal, hr_ns now)
{
    return signals->all[signal].spec->kind == HR_SIGNAL_GAUGE ? hr_signals_read(signals, signal, now).is_present
                                                              : hr_signals_breaker(signals, signal, now);
}

static void log_signal(const struct hr_control *control, const struct hr_signal_states *signals, uint32_t signal,
                       hr_ns now)
{
    const struct hr_signal_reading reading = hr_signals_read(signals, signal, now);
    bool is_trouble = !reading.is_present || hr_span_equal(reading.text, HR_SPAN("open"));
    hr_control_log(control, is_trouble ? HR_LOG_WARN : HR_LOG_INFO, "signal_changed",
                   HR_LOG_FIELDS(hr_log_text("signal", signals->all[signal].spec->name),
                                 hr_log_text("value", reading.is_present ? reading.text : HR_SPAN("stale"))));
}

void hr_live_log_turn(struct hr_control *control, hr_ns now)
{
    const struct hr_signal_states *signals = &hr_core_live(control->cores[0])->signals;
    for (uint32_t i = 0; i < signals->count; i++) {
        uint32_t state = state_of(signals, i, now);
        uint32_t logged = control->live.logged[i].id == signals->all[i].id ? control->live.logged[i].state : 0;
        if (state != logged) {
            log_signal(control, signals, i, now);
        }
        control->live.logged[i].id = signals->all[i].id;
        control->live.logged[i].state = state;
    }
}

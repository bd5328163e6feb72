#include "rpc/api/usage.h"

static void pack_number(struct hr_packer *packer, const char *key, int64_t number, bool is_unknown)
{
    hr_pack_text(packer, hr_span_of(key));
    if (is_unknown) {
        hr_pack_nil(packer);
    } else {
        hr_pack_signed(packer, number);
    }
}

static void pack_accuracy(struct hr_packer *packer, const char *key, enum hr_accuracy accuracy)
{
    hr_pack_text(packer, hr_span_of(key));
    hr_pack_text(packer, hr_span_of(hr_accuracy_name(accuracy)));
}

static void pack_row(struct hr_packer *packer, const struct hr_row *row)
{
    const bool is_estimate = !row->is_unknown && hr_row_is_estimate(row), has_flag = row->is_unknown || is_estimate;
    const bool has_previous = row->limit->keep_previous && !row->lacks_previous;
    const uint32_t figure_count = 1 + (uint32_t)has_previous;
    hr_pack_map(packer, 3 + figure_count + (uint32_t)has_flag + (is_estimate ? figure_count : 0));
    hr_pack_text(packer, HR_SPAN("name"));
    hr_pack_text(packer, row->limit->name);
    pack_number(packer, "used", (int64_t)row->used, row->is_unknown);
    pack_number(packer, "limit", (int64_t)hr_row_capacity(row), false);
    pack_number(packer, "reset_after_ms", row->reset_after_ms, row->is_unknown);
    if (has_previous) {
        pack_number(packer, "previous", (int64_t)row->previous, false);
    }
    if (has_flag) {
        hr_pack_text(packer, row->is_unknown ? HR_SPAN("strict") : HR_SPAN("estimate"));
        hr_pack_bool(packer, true);
    }
    if (is_estimate) {
        pack_accuracy(packer, "accuracy", row->accuracy.used);
    }
    if (is_estimate && has_previous) {
        pack_accuracy(packer, "previous_accuracy", row->accuracy.previous);
    }
}

void hr_pack_usage(struct hr_packer *packer, const struct hr_decision *reading)
{
    hr_pack_map(packer, 1);
    hr_pack_text(packer, HR_SPAN("limits"));
    hr_pack_array(packer, reading->row_count);
    for (uint32_t i = 0; i < reading->row_count; i++) {
        pack_row(packer, &reading->rows[i]);
    }
}

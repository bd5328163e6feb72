#include "rpc/api/usage.h"

static void pack_number(struct hr_packer *packer, const char *key, uint64_t number, bool is_unknown)
{
    hr_pack_text(packer, hr_span_of(key));
    if (is_unknown) {
        hr_pack_nil(packer);
    } else {
        hr_pack_whole(packer, number);
    }
}

static void pack_row(struct hr_packer *packer, const struct hr_row *row)
{
    bool has_flag = row->is_unknown || row->is_estimate;
    bool has_previous = row->limit->keep_previous && !row->lacks_previous;
    hr_pack_map(packer, 4 + (uint32_t)has_previous + (uint32_t)has_flag);
    hr_pack_text(packer, HR_SPAN("name"));
    hr_pack_text(packer, row->limit->name);
    pack_number(packer, "used", row->used, row->is_unknown);
    pack_number(packer, "limit", hr_row_capacity(row), false);
    pack_number(packer, "reset_after_ms", (uint64_t)row->reset_after_ms, row->is_unknown);
    if (has_previous) {
        pack_number(packer, "previous", row->previous, false);
    }
    if (has_flag) {
        hr_pack_text(packer, row->is_unknown ? HR_SPAN("strict") : HR_SPAN("estimate"));
        hr_pack_bool(packer, true);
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

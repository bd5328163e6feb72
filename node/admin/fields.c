#include "node/admin/admin.h"

uint64_t hr_ms_between(hr_ns from, hr_ns to)
{
    return to > from ? (uint64_t)(to - from) / (uint64_t)HR_NS_PER_MS : 0;
}

void hr_pack_failure(struct hr_packer *out, uint64_t msgid, enum hr_code code, const char *words)
{
    struct hr_fault fault;
    hr_fault_begin(&fault, code);
    hr_fault_add_text(&fault, hr_span_of(words));
    out->wanted = 0;
    hr_pack_error(out, msgid, &fault);
}

struct hr_map hr_pack_result_map(struct hr_packer *out, uint64_t msgid)
{
    hr_pack_result_head(out, msgid);
    return hr_map_begin(out);
}

void hr_pack_success(struct hr_packer *out, uint64_t msgid, const char *key)
{
    struct hr_map result = hr_pack_result_map(out, msgid);
    hr_map_add_flag(&result, key, true);
}

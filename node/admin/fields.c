#include "node/admin/fields.h"

void hr_pack_key(struct hr_packer *out, const char *key)
{
    hr_pack_text(out, hr_span_of(key));
}

void hr_pack_number_field(struct hr_packer *out, const char *key, uint64_t number)
{
    hr_pack_key(out, key);
    hr_pack_whole(out, number < (uint64_t)HR_ANSWER_MAX ? number : (uint64_t)HR_ANSWER_MAX);
}

void hr_pack_text_field(struct hr_packer *out, const char *key, const char *words)
{
    hr_pack_key(out, key);
    hr_pack_text(out, hr_span_of(words));
}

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

#include <stdint.h>

#include "base/assert.h"
#include "cli/replay/replay.h"
#include "rpc/api/hex.h"
#include "rpc/api/usage.h"
#include "rpc/msgpack/json_out.h"
#include "rpc/msgpack/to_json.h"

static void put_signed(struct hr_packer *out, int64_t number)
{
    if (number < 0) {
        HR_JSON_PUT(out, "-");
    }
    hr_json_whole(out, number < 0 ? 0 - (uint64_t)number : (uint64_t)number);
}

static void put_row(struct hr_packer *out, const struct hr_row *row)
{
    HR_JSON_PUT(out, "{\"name\":");
    hr_json_name(out, row->limit->name);
    HR_JSON_PUT(out, ",\"allowed\":");
    hr_json_bool(out, row->allowed);
    HR_JSON_PUT(out, ",\"mode\":");
    hr_json_name(out, hr_span_of(hr_mode_name(hr_row_mode(row))));
    HR_JSON_PUT(out, ",\"limit\":");
    hr_json_whole(out, hr_row_capacity(row));
    HR_JSON_PUT(out, ",\"remaining\":");
    hr_json_whole(out, row->remaining);
    HR_JSON_PUT(out, ",\"retry_after_ms\":");
    put_signed(out, row->retry_after_ms);
    HR_JSON_PUT(out, ",\"reset_after_ms\":");
    put_signed(out, row->reset_after_ms);
    if (row->has_lease) {
        char digits[HR_LEASE_TEXT_BYTES];
        hr_hex_write(row->lease, digits);
        HR_JSON_PUT(out, ",\"lease\":");
        hr_json_name(out, (struct hr_span){digits, sizeof(digits)});
    }
    HR_JSON_PUT(out, "}");
}

/* All that follows the opening brace. */
static void put_decision(struct hr_packer *out, const struct hr_decision *decision)
{
    const struct hr_span decider = hr_decision_decider(decision);
    HR_JSON_PUT(out, "\"allowed\":");
    hr_json_bool(out, decision->allowed);
    HR_JSON_PUT(out, ",\"action\":");
    hr_json_name(out, hr_span_of(hr_action_name(decision->action)));
    HR_JSON_PUT(out, ",\"decided_by\":");
    if (decider.bytes == 0) {
        HR_JSON_PUT(out, "null");
    } else {
        hr_json_name(out, decider);
    }
    if (decision->reason != HR_REASON_NONE) {
        HR_JSON_PUT(out, ",\"reason\":");
        hr_json_name(out, hr_span_of(hr_reason_name(decision->reason)));
    }
    if (decision->warning) {
        HR_JSON_PUT(out, ",\"warning\":true");
    }
    if (decision->warning_percent > 0) {
        HR_JSON_PUT(out, ",\"warning_percent\":");
        hr_json_whole(out, decision->warning_percent);
    }
    HR_JSON_PUT(out, ",\"retry_after_ms\":");
    put_signed(out, decision->retry_after_ms);
    HR_JSON_PUT(out, ",\"delay_ms\":");
    put_signed(out, decision->delay_ms);
    HR_JSON_PUT(out, ",\"limits\":[");
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (i > 0) {
            HR_JSON_PUT(out, ",");
        }
        put_row(out, &decision->rows[i]);
    }
    HR_JSON_PUT(out, "]}\n");
}

size_t hr_answer_decision(const struct hr_decision *decision, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    HR_JSON_PUT(&out, "{");
    put_decision(&out, decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_numbered(const struct hr_decision *decision, uint64_t line, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    HR_JSON_PUT(&out, "{\"line\":");
    hr_json_whole(&out, line);
    HR_JSON_PUT(&out, ",");
    put_decision(&out, decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_flag(const char *key, bool value, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    HR_JSON_PUT(&out, "{");
    hr_json_name(&out, hr_span_of(key));
    HR_JSON_PUT(&out, ":");
    hr_json_bool(&out, value);
    HR_JSON_PUT(&out, "}\n");
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_usage(const struct hr_decision *reading, char *ret_line)
{
    char bytes[HR_ANSWER_BYTES_MAX];
    struct hr_packer packed = {.at = bytes, .room = sizeof(bytes)}, out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    hr_pack_usage(&packed, reading);
    enum hr_err err = hr_value_to_json(hr_packer_bytes(&packed), &out);
    hr_assert(err == HR_OK);
    HR_JSON_PUT(&out, "\n");
    return hr_packer_bytes(&out).bytes;
}

const char *hr_action_name(enum hr_action action)
{
    switch (action) {
    case HR_ALLOW:
        return "allow";
    case HR_DELAY:
        return "delay";
    case HR_DENY:
        break;
    }
    return "deny";
}

const char *hr_mode_name(enum hr_mode mode)
{
    return mode == HR_SHADOW ? "shadow" : "enforce";
}

#include "base/minmax.h"
#include "node/door/common/common.h"
#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"
#include "rpc/msgpack/scalar.h"

#define RATE_BYTES_MAX 48

static bool is_look(const struct hr_envoy_charge *charge)
{
    return charge->cost == 0 && !charge->is_refund;
}

/* The limit that the core is given. A look must tell a count at the limit from one above it, so it asks with room for
 * one more. The core has no limit of 0, but the hits still count: an override may share the counter. */
static uint64_t capacity_of(const struct hr_envoy_charge *charge)
{
    return (uint64_t)charge->rate.requests + (is_look(charge) || charge->rate.requests == 0);
}

/* The core's windows are multiples of their length. A calendar's month or week is therefore counted in a slightly
 * longer window that begins with it, to within seconds, and ends after it. The next month or week has a window of its
 * own. */
static uint64_t length_ms(const struct hr_envoy_charge *charge)
{
    int64_t begin_ms = charge->window.begin_s * 1000, end_ms = charge->window.end_s * 1000;
    if (!charge->is_on_calendar) {
        return (uint64_t)(end_ms - begin_ms);
    }
    int64_t index = begin_ms / (end_ms - begin_ms) - 1;
    return (uint64_t)(index > 0 ? begin_ms / index : end_ms);
}

/* "100/3600000ms" */
static struct hr_span rate_text(const struct hr_envoy_charge *charge, char room[RATE_BYTES_MAX])
{
    struct hr_digits digits;
    struct hr_packer out = {.at = room, .room = RATE_BYTES_MAX};
    struct hr_span number = hr_digits_of(capacity_of(charge), &digits);
    hr_pack_raw(&out, number.at, number.bytes);
    hr_pack_byte(&out, '/');
    number = hr_digits_of(length_ms(charge), &digits);
    hr_pack_raw(&out, number.at, number.bytes);
    hr_pack_raw(&out, "ms", 2);
    return hr_packer_bytes(&out);
}

static void pack_text_pair(struct hr_packer *params, struct hr_span key, struct hr_span value)
{
    hr_pack_text(params, key);
    hr_pack_text(params, value);
}

static void pack_true_pair(struct hr_packer *params, struct hr_span key)
{
    hr_pack_text(params, key);
    hr_pack_bool(params, true);
}

static void pack_throttle(const struct hr_envoy_charge *charge, struct hr_span key, struct hr_packer *params)
{
    bool is_global = charge->placement.scope == HR_SCOPE_GLOBAL;
    bool has_durability = charge->placement.durability != HR_PERIODIC;
    bool has_on_partition = charge->placement.on_partition != HR_PARTITION_SHARE;
    char room[RATE_BYTES_MAX];
    hr_pack_map(params, 5U + is_look(charge) + 2U * is_global + has_on_partition + has_durability);
    pack_text_pair(params, HR_SPAN("key"), key);
    pack_text_pair(params, HR_SPAN("rate"), rate_text(charge, room));
    pack_text_pair(params, HR_SPAN("algorithm"), HR_SPAN("fixed_window"));
    pack_true_pair(params, HR_SPAN("count_denied"));
    hr_pack_text(params, HR_SPAN("cost"));
    hr_pack_whole(params, charge->cost);
    if (is_look(charge)) {
        pack_true_pair(params, HR_SPAN("peek"));
    }
    if (is_global) {
        pack_text_pair(params, HR_SPAN("scope"), HR_SPAN("global"));
        pack_text_pair(params, HR_SPAN("cap"), HR_SPAN("loose"));
    }
    if (has_on_partition) {
        pack_text_pair(params, HR_SPAN("on_partition"),
                       charge->placement.on_partition == HR_PARTITION_WHOLE ? HR_SPAN("whole") : HR_SPAN("observed"));
    }
    if (has_durability) {
        pack_text_pair(params, HR_SPAN("durability"),
                       charge->placement.durability == HR_MEMORY ? HR_SPAN("memory") : HR_SPAN("reserved"));
    }
}

static void pack_strict(const struct hr_envoy_charge *charge, struct hr_span key, struct hr_span cap_name,
                        struct hr_packer *params)
{
    hr_pack_map(params, 3);
    hr_pack_text(params, HR_SPAN("attributes"));
    hr_pack_map(params, 2);
    pack_text_pair(params, HR_SPAN(HR_ENVOY_CAP_ATTRIBUTE), cap_name);
    pack_text_pair(params, HR_SPAN(HR_ENVOY_KEY_ATTRIBUTE), key);
    hr_pack_text(params, HR_SPAN("limits"));
    hr_pack_array(params, 1);
    hr_pack_text(params, cap_name);
    hr_pack_text(params, HR_SPAN("cost"));
    hr_pack_whole(params, charge->cost);
}

enum hr_method hr_envoy_charge_pack(const struct hr_envoy_charge *charge, struct hr_span key, struct hr_span cap_name,
                                    struct hr_packer *params)
{
    if (charge->is_strict) {
        pack_strict(charge, key, cap_name, params);
        return charge->is_refund ? HR_METHOD_REFUND : HR_METHOD_CHECK;
    }
    pack_throttle(charge, key, params);
    return charge->is_refund ? HR_METHOD_REFUND : HR_METHOD_THROTTLE;
}

static bool is_over(const struct hr_envoy_charge *charge, const struct hr_response_decision *decision)
{
    if (charge->is_refund) {
        return false;
    }
    if (!is_look(charge)) {
        return !decision->allowed || charge->rate.requests == 0;
    }
    /* A strict cap never counts above its limit, so there a look is over as soon as nothing is left. */
    return decision->degraded || decision->row_count == 0 ? !decision->allowed : decision->rows[0].remaining == 0;
}

static uint32_t reset_s(const struct hr_envoy_charge *charge, const struct hr_response_decision *decision, hr_ns now)
{
    if ((charge->is_strict || decision->degraded) && decision->retry_after_ms > 0) {
        return (uint32_t)hr_seconds_up(
            decision->retry_after_ms); /* a loan or a repair may come before the window ends */
    }
    if (!charge->is_on_calendar && decision->row_count > 0 && decision->rows[0].reset_after_ms > 0) {
        return (uint32_t)hr_seconds_up(decision->rows[0].reset_after_ms);
    }
    return (uint32_t)hr_max(charge->window.end_s - now / HR_NS_PER_S, INT64_C(1));
}

bool hr_envoy_charge_read(const struct hr_envoy_charge *charge, struct hr_span result, hr_ns now,
                          struct hr_envoy_status *status)
{
    struct hr_response_decision decision;
    if (charge->is_strict && charge->is_refund) {
        return true; /* its answer has no numbers */
    }
    if (hr_unpack_decision(&(struct hr_unpacker){result}, &decision) != HR_OK) {
        return false;
    }
    uint64_t remaining = decision.row_count == 0 ? 0 : decision.rows[0].remaining;
    if (!charge->is_strict) {
        (void)hr_subtract(&remaining, capacity_of(charge) - charge->rate.requests);
    }
    status->is_over = is_over(charge, &decision);
    status->remaining = status->is_over ? 0 : (uint32_t)(remaining < UINT32_MAX ? remaining : UINT32_MAX);
    status->reset_s = reset_s(charge, &decision, now);
    return true;
}

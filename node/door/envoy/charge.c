#include "node/door/envoy/charge.h"

#include "node/door/common/seconds.h"
#include "node/door/envoy/config/strict_caps.h"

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

/* Writes the digits before room[end], and returns where they begin. */
static size_t prepend_number(char *room, size_t end, uint64_t number)
{
    do {
        room[--end] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

/* "100/3600s" */
static struct hr_span rate_text(const struct hr_envoy_charge *charge, char room[RATE_BYTES_MAX])
{
    size_t start = RATE_BYTES_MAX - 1;
    room[start] = 's';
    start = prepend_number(room, start, hr_envoy_window_s(charge->rate));
    room[--start] = '/';
    start = prepend_number(room, start, capacity_of(charge));
    return (struct hr_span){room + start, RATE_BYTES_MAX - start};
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
    char room[RATE_BYTES_MAX];
    hr_pack_map(params, 5U + is_look(charge) + 2U * is_global + has_durability);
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
    if (charge->is_strict && decision->retry_after_ms > 0) {
        return (uint32_t)hr_seconds_up(decision->retry_after_ms); /* a loan may come before the window ends */
    }
    if (decision->row_count > 0 && decision->rows[0].reset_after_ms > 0) {
        return (uint32_t)hr_seconds_up(decision->rows[0].reset_after_ms);
    }
    uint64_t window_s = hr_envoy_window_s(charge->rate);
    return window_s == 0 ? 0 : (uint32_t)(window_s - (uint64_t)(now / HR_NS_PER_S) % window_s);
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

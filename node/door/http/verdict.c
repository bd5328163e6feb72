#include "base/u128.h"
#include "node/door/common/common.h"
#include "node/door/http/http.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/json_writer.h"

/* The largest integer of a structured field (RFC 9651, 3.3.1). */
#define FIELD_INTEGER_MAX UINT64_C(999999999999999)

/* nginx takes a response whose head is over 4 KiB for an outage, and may then let the request pass. */
#define POLICY_BYTES_MAX (2 * HR_LIMIT_NAME_BYTES_MAX + 96) /* a limit's two items */
#define OTHER_HEADERS_BYTES_MAX 320                         /* X-RateLimit-*, Retry-After, and the names of the rest */
static_assert(HR_HTTP_STATUS_BYTES_MAX + HR_HTTP_POLICIES_MAX * POLICY_BYTES_MAX + HR_HTTP_CORS_HEADERS_BYTES_MAX +
                      HR_API_REFUSAL_TYPE_BYTES_MAX + HR_API_REFUSAL_BODY_BYTES_MAX + OTHER_HEADERS_BYTES_MAX <=
                  4096,
              "the head of a denial fits nginx's buffer");

struct policies {
    uint32_t count;
    const struct hr_response_row *rows[HR_HTTP_POLICIES_MAX];
};

static bool is_by_rule(const struct hr_response_decision *decision)
{
    return hr_span_equal(decision->reason, HR_SPAN("rule"));
}

unsigned hr_http_verdict_status(const struct hr_response_decision *decision, const struct hr_api_refusal *refusal)
{
    if (decision->allowed) {
        return 200;
    }
    if (refusal != NULL) {
        return refusal->status;
    }
    return is_by_rule(decision) ? 403 : 429;
}

/* When the limit is whole again; for a limit that denies, when a retry fits, so that it agrees with Retry-After. */
static uint64_t reset_s(const struct hr_response_row *row)
{
    int64_t ms = !row->allowed && row->retry_after_ms > 0 ? row->retry_after_ms : row->reset_after_ms;
    return ms > 0 ? (uint64_t)hr_seconds_up(ms) : 0;
}

/* False for a lifetime quota, unless it denies for a while only. Its headers then name no time. */
static bool has_reset(const struct hr_response_row *row)
{
    return row->reset_after_ms != HR_NEVER_MS || reset_s(row) > 0;
}

/* The draft's `t`: until then the client has no more than `remaining`. A bucket or a sliding limit gains its next unit
 * long before it is whole, and a client that waited for that would use a fraction of its rate. */
static uint64_t more_in_s(const struct hr_response_row *row)
{
    if (row->allowed && row->more_after_ms > 0) {
        return (uint64_t)hr_seconds_up(row->more_after_ms);
    }
    if (!row->allowed || !row->refills || row->remaining >= row->limit || row->reset_after_ms <= 0) {
        return reset_s(row);
    }
    struct hr_u128 later = hr_u128_div(hr_u128_mul(row->limit - row->remaining - 1, row->window_ms), row->limit);
    uint64_t later_ms = hr_u128_saturate(later, (uint64_t)row->reset_after_ms - 1);
    return (uint64_t)hr_seconds_up(row->reset_after_ms - (int64_t)later_ms);
}

static bool is_tighter(const struct hr_response_row *a, const struct hr_response_row *b)
{
    if (a->allowed != b->allowed) {
        return !a->allowed;
    }
    if (a->allowed) {
        return a->remaining < b->remaining;
    }
    return has_reset(a) == has_reset(b) ? reset_s(a) > reset_s(b) : has_reset(b);
}

static void add_policy(struct policies *policies, const struct hr_response_row *row)
{
    uint32_t place = policies->count;
    policies->count += place < HR_HTTP_POLICIES_MAX;
    for (; place > 0 && is_tighter(row, policies->rows[place - 1]); place--) {
        if (place < HR_HTTP_POLICIES_MAX) {
            policies->rows[place] = policies->rows[place - 1];
        }
    }
    if (place < HR_HTTP_POLICIES_MAX) {
        policies->rows[place] = row;
    }
}

static void put_parameter(struct hr_packer *text, char name, uint64_t value)
{
    const char start[] = {';', name, '='};
    hr_pack_raw(text, start, sizeof(start));
    hr_http_put_number(text, value < FIELD_INTEGER_MAX ? value : FIELD_INTEGER_MAX);
}

static void put_item(struct hr_packer *text, uint32_t place, struct hr_span name)
{
    if (place > 0) {
        HR_HTTP_PUT(text, ", ");
    }
    HR_HTTP_PUT(text, "\"");
    for (size_t i = 0; i < name.bytes; i++) { /* a string of a structured field (RFC 8941): printable ASCII */
        uint8_t byte = (uint8_t)name.at[i];
        if (byte == '"' || byte == '\\') {
            hr_pack_byte(text, '\\');
        }
        hr_pack_byte(text, byte >= ' ' && byte < 0x7f ? byte : (uint8_t)'?');
    }
    HR_HTTP_PUT(text, "\"");
}

static void put_ratelimit(struct hr_packer *text, const struct policies *policies)
{
    HR_HTTP_PUT(text, "RateLimit-Policy: ");
    for (uint32_t i = 0; i < policies->count; i++) {
        const struct hr_response_row *row = policies->rows[i];
        put_item(text, i, row->name);
        put_parameter(text, 'q', row->limit);
        if (row->window_ms == 0) {
            HR_HTTP_PUT(text, ";qu=\"concurrent-requests\"");
        } else if (row->reset_after_ms != HR_NEVER_MS) {
            put_parameter(text, 'w', (uint64_t)hr_seconds_up((int64_t)row->window_ms));
        }
    }
    HR_HTTP_PUT(text, "\r\nRateLimit: ");
    for (uint32_t i = 0; i < policies->count; i++) {
        put_item(text, i, policies->rows[i]->name);
        put_parameter(text, 'r', policies->rows[i]->remaining);
        if (has_reset(policies->rows[i])) {
            put_parameter(text, 't', more_in_s(policies->rows[i]));
        }
    }
    HR_HTTP_PUT(text, "\r\n");
}

static void put_x_ratelimit(struct hr_packer *text, const struct hr_response_row *row)
{
    HR_HTTP_PUT(text, "X-RateLimit-Limit: ");
    hr_http_put_number(text, row->limit);
    HR_HTTP_PUT(text, "\r\nX-RateLimit-Remaining: ");
    hr_http_put_number(text, row->remaining);
    if (has_reset(row)) {
        HR_HTTP_PUT(text, "\r\nX-RateLimit-Reset: ");
        hr_http_put_number(text, reset_s(row));
    }
    HR_HTTP_PUT(text, "\r\n");
}

static void put_leases(struct hr_packer *text, const struct hr_response_decision *decision)
{
    struct hr_span before = HR_SPAN("X-Headroom-Lease: ");
    bool has_any = false;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        char digits[HR_LEASE_TEXT_BYTES];
        if (decision->rows[i].has_lease) {
            hr_hex_write(decision->rows[i].lease, digits);
            hr_pack_raw(text, before.at, before.bytes);
            hr_pack_raw(text, digits, sizeof(digits));
            before = HR_SPAN(", ");
            has_any = true;
        }
    }
    if (has_any) {
        HR_HTTP_PUT(text, "\r\n");
    }
}

void hr_http_write_verdict_headers(struct hr_packer *text, const struct hr_response_decision *decision,
                                   const struct hr_api_config *config)
{
    struct policies policies = {0};
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (decision->rows[i].mode == HR_ENFORCE && !decision->rows[i].hidden) {
            add_policy(&policies, &decision->rows[i]);
        }
    }
    if (policies.count > 0) {
        put_ratelimit(text, &policies);
    }
    if (policies.count > 0 && config->x_ratelimit_headers) {
        put_x_ratelimit(text, policies.rows[0]);
    }
    if (!decision->allowed && decision->retry_after_ms > 0) {
        HR_HTTP_PUT(text, "Retry-After: ");
        hr_http_put_number(text, (uint64_t)hr_seconds_up(decision->retry_after_ms));
        HR_HTTP_PUT(text, "\r\n");
    }
    if (decision->refundable) {
        HR_HTTP_PUT(text, "X-Headroom-Refundable: true\r\n");
    }
    if (config->hold_slots) {
        put_leases(text, decision);
    }
}

void hr_http_write_cors_headers(struct hr_packer *text, const char *origin)
{
    if (origin == NULL) {
        return;
    }
    HR_HTTP_PUT(text, "Access-Control-Expose-Headers: Retry-After, RateLimit, RateLimit-Policy, X-RateLimit-Limit, "
                      "X-RateLimit-Remaining, X-RateLimit-Reset\r\n");
    HR_HTTP_PUT(text, "Access-Control-Allow-Origin: ");
    hr_pack_raw(text, origin, strlen(origin));
    HR_HTTP_PUT(text, "\r\n");
    if (origin[0] != '*') {
        HR_HTTP_PUT(text, "Access-Control-Allow-Credentials: true\r\n");
    }
}

void hr_http_write_refusal_headers(struct hr_packer *text, const struct hr_api_refusal *refusal)
{
    HR_HTTP_PUT(text, "X-Headroom-Content-Type: ");
    hr_pack_raw(text, refusal->content_type, strlen(refusal->content_type));
    HR_HTTP_PUT(text, "\r\nX-Headroom-Body: ");
    for (const char *at = refusal->body; *at != '\0'; at++) {
        hr_pack_byte(text, *at == '\r' || *at == '\n' ? (uint8_t)' ' : (uint8_t)*at);
    }
    HR_HTTP_PUT(text, "\r\n");
}

static void put_detail(struct hr_json *json, const struct hr_response_decision *decision)
{
    if (hr_span_equal(decision->reason, HR_SPAN(HR_FULL_REASON))) {
        hr_json_name(json, "detail", HR_SPAN("the rate limiter has no room for this request"));
    } else if (hr_span_equal(decision->reason, HR_SPAN(HR_OVERLOADED_REASON))) {
        hr_json_name(json, "detail", HR_SPAN("the rate limiter is overloaded"));
    } else {
        const struct hr_span cause = is_by_rule(decision) ? HR_SPAN("denied by the rule ") : HR_SPAN("over the limit ");
        hr_json_joined(json, "detail", (struct hr_span[]){cause, decision->decided_by}, 2);
    }
}

void hr_http_write_denial(struct hr_packer *text, const struct hr_response_decision *decision, unsigned status)
{
    struct hr_json json = {.packer = text};
    hr_http_begin_problem(&json, status);
    put_detail(&json, decision);
    hr_json_text(&json, "decided_by", decision->decided_by);
    if (decision->reason.bytes > 0) {
        hr_json_text(&json, "reason", decision->reason);
    }
    hr_json_signed(&json, "retry_after_ms", decision->retry_after_ms < 0 ? -1 : decision->retry_after_ms);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

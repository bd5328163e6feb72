#include "rpc/api/reply.h"

#include "rpc/api/decision_fields.h"
#include "rpc/api/hex.h"
#include "rpc/api/message.h"
#include "rpc/api/remember.h"
#include "rpc/msgpack/put.h"

#define TEXT(literal) {(literal), sizeof(literal) - 1}

static const struct hr_span action_names[] = {
    [HR_ALLOW] = TEXT("allow"), [HR_DELAY] = TEXT("delay"), [HR_DENY] = TEXT("deny")};

/* Writes a key, of at most 31 bytes, which have a head of one byte. */
#define KEY(packer, name) pack_key((packer), "" name, sizeof(name) - 1)

static inline void pack_key(struct hr_packer *packer, const char *name, size_t bytes)
{
    char head = (char)(0xa0 | bytes);
    hr_pack_raw(packer, &head, 1);
    hr_pack_raw(packer, name, bytes);
}

enum hr_err hr_origin_init(struct hr_origin *origin, struct hr_span node, struct hr_span region)
{
    if (node.bytes > HR_NODE_NAME_BYTES_MAX || region.bytes > HR_NODE_NAME_BYTES_MAX) {
        return HR_E_RANGE;
    }
    struct hr_packer packer = {.at = origin->packed, .room = sizeof(origin->packed)};
    KEY(&packer, "node");
    hr_pack_text(&packer, node);
    KEY(&packer, "region");
    hr_pack_text(&packer, region);
    origin->bytes = (uint32_t)packer.wanted;
    origin->remember_ms_max = 0;
    return HR_OK;
}

/* The longest row, every name and number at its longest, must have room. It has a lease and
 * region_remaining, which are longer than the window_ms with refills or more_after_ms that other rows have. */
static_assert(
    sizeof(" name allowed mode limit remaining retry_after_ms reset_after_ms share lease region_remaining hidden") + 3 +
            HR_LIMIT_NAME_BYTES_MAX + 3 + sizeof(" enforce") + 5 * HR_PUT_INTEGER_BYTES + 2 + HR_LEASE_TEXT_BYTES <=
        HR_ROW_BYTES_MAX,
    "a row may outgrow its room");

static_assert(HR_ROW_KEY_COUNT <= 15 && HR_DECISION_KEY_COUNT + 1 <= 15,
              "a map's head is one byte, also with `refunded`");

/* As KEY, where there is room. */
#define PUT_KEY(at, name) HR_PUT_LITERAL(hr_put_byte((at), 0xa0 | (sizeof(name) - 1)), name)

/* A row's values, by type. */

static char *put_mode(char *at, enum hr_mode mode)
{
    return mode == HR_SHADOW ? PUT_KEY(at, "shadow") : PUT_KEY(at, "enforce");
}

static char *put_lease(char *at, struct hr_id128 lease)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(lease, digits);
    return hr_put_text(at, (struct hr_span){digits, sizeof(digits)});
}

#define put_text hr_put_text
#define put_flag hr_put_bool
#define put_whole hr_put_whole
#define put_in_region hr_put_whole
#define put_wait hr_put_signed

#define COUNT_IF_SET(key, member, type, ...) optional_count += HR_IS_SET_##type(&fields, member);
#define PUT_FIELD(key, member, type, ...) at = put_##type(PUT_KEY(at, key), fields.member);
#define PUT_IF_SET(key, member, type, ...)   \
    if (HR_IS_SET_##type(&fields, member)) { \
        PUT_FIELD(key, member, type, )       \
    }

/* Needs HR_ROW_BYTES_MAX of room. */
static char *put_row(char *at, const struct hr_row *row)
{
    struct hr_response_row fields;
    hr_row_fields(row, &fields);
    unsigned optional_count = 0;
    HR_ROW_OPTIONAL_LIST(COUNT_IF_SET)
    at = hr_put_byte(at, 0x80 | (HR_ROW_BASE_COUNT + optional_count));
    HR_ROW_BASE_LIST(PUT_FIELD)
    if (optional_count > 0) {
        HR_ROW_OPTIONAL_LIST(PUT_IF_SET)
    }
    return at;
}

/* In place, unless the packer is nearly full. */
static void pack_row(struct hr_packer *packer, const struct hr_row *row)
{
    char spare[HR_ROW_BYTES_MAX];
    bool has_room = hr_packer_has_room(packer, HR_ROW_BYTES_MAX);
    char *at = has_room ? packer->at + packer->wanted : spare;
    size_t bytes = (size_t)(put_row(at, row) - at);
    if (has_room) {
        packer->wanted += bytes;
    } else {
        hr_pack_raw(packer, spare, bytes);
    }
}

static void pack_rows(struct hr_packer *packer, const struct hr_decision *decision)
{
    KEY(packer, "limits");
    hr_pack_array(packer, decision->row_count);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        pack_row(packer, &decision->rows[i]);
    }
}

/* A map's head, of at most 15 pairs. */
static void pack_head(struct hr_packer *packer, uint32_t pairs)
{
    hr_pack_byte(packer, (uint8_t)(0x80 | pairs));
}

static void pack_verdict(struct hr_packer *packer, const struct hr_decision *decision)
{
    bool is_admitted = decision->allowed && decision->action == HR_ALLOW && decision->decided_by == NULL &&
                       decision->reason == HR_REASON_NONE;
    if (is_admitted && decision->retry_after_ms == 0 && decision->delay_ms == 0) {
        hr_pack_raw(packer, HR_REPLY_ADMITTED, sizeof(HR_REPLY_ADMITTED) - 1);
        return;
    }
    if (!decision->allowed && decision->action == HR_DENY) {
        hr_pack_raw(packer, HR_REPLY_DENIED, sizeof(HR_REPLY_DENIED) - 1);
    } else {
        KEY(packer, "allowed");
        hr_pack_bool(packer, decision->allowed);
        KEY(packer, "action");
        hr_pack_text(packer, action_names[decision->action]);
        KEY(packer, "decided_by");
    }
    struct hr_span decider = hr_decision_decider(decision);
    if (decider.bytes > 0) {
        hr_pack_text(packer, decider);
    } else {
        hr_pack_nil(packer);
    }
    KEY(packer, "retry_after_ms");
    hr_pack_signed(packer, decision->retry_after_ms);
    KEY(packer, "delay_ms");
    hr_pack_signed(packer, decision->delay_ms);
}

#define pack_text hr_pack_text
#define pack_flag hr_pack_bool
#define pack_whole hr_pack_whole
#define pack_wait hr_pack_signed

#define PACK_IF_SET(key, member, type, ...)  \
    if (HR_IS_SET_##type(&fields, member)) { \
        KEY(packer, key);                    \
        pack_##type(packer, fields.member);  \
    }

void hr_pack_decision_as(struct hr_packer *packer, const struct hr_decision *decision,
                         const struct hr_decision_form *form, uint32_t remember_ms)
{
    struct hr_response_decision fields;
    hr_decision_fields(decision, form, remember_ms, &fields);
    unsigned optional_count = 0;
    HR_DECISION_OPTIONAL_LIST(COUNT_IF_SET)

    pack_head(packer, HR_DECISION_REQUIRED_COUNT + (unsigned)form->detail + optional_count);
    pack_verdict(packer, decision);
    if (form->detail) {
        pack_rows(packer, decision);
    }
    hr_pack_raw(packer, form->origin->packed, form->origin->bytes);
    if (optional_count > 0) {
        HR_DECISION_OPTIONAL_LIST(PACK_IF_SET)
    }
}

void hr_pack_decision(struct hr_packer *packer, const struct hr_decision *decision, const struct hr_decision_form *form)
{
    bool is_firm_denial = !decision->allowed && !form->degraded;
    hr_pack_decision_as(packer, decision, form,
                        is_firm_denial ? hr_remember_ms(decision, form->origin->remember_ms_max) : 0);
}

void hr_pack_refunded_decision(struct hr_packer *packer, const struct hr_decision *decision,
                               const struct hr_decision_form *form, bool refunded)
{
    size_t head = packer->wanted;
    hr_pack_decision_as(packer, decision, form, 0);
    if (head < packer->room) {
        packer->at[head]++; /* the count of pairs */
    }
    KEY(packer, "refunded");
    hr_pack_bool(packer, refunded);
}

void hr_pack_released(struct hr_packer *packer, uint64_t msgid, bool released)
{
    hr_pack_result_head(packer, msgid);
    hr_pack_adjustment(packer, HR_METHOD_RELEASE, released, false);
}

void hr_pack_renewed(struct hr_packer *packer, uint64_t msgid, bool renewed, int64_t ttl_ms)
{
    hr_pack_result_head(packer, msgid);
    hr_pack_map(packer, 2);
    KEY(packer, "renewed");
    hr_pack_bool(packer, renewed);
    KEY(packer, "ttl_ms");
    hr_pack_signed(packer, ttl_ms);
}

struct hr_span hr_adjusted_key(enum hr_method method)
{
    return method == HR_METHOD_CHARGE    ? HR_SPAN("charged")
           : method == HR_METHOD_RESET   ? HR_SPAN("reset")
           : method == HR_METHOD_RELEASE ? HR_SPAN("released")
           : method == HR_METHOD_REPORT  ? HR_SPAN("reported")
                                         : HR_SPAN("refunded");
}

void hr_pack_adjustment(struct hr_packer *packer, enum hr_method method, bool is_changed, bool degraded)
{
    hr_pack_map(packer, 1 + (uint32_t)degraded);
    hr_pack_text(packer, hr_adjusted_key(method));
    hr_pack_bool(packer, is_changed || method == HR_METHOD_REPORT);
    if (degraded) {
        KEY(packer, "degraded");
        hr_pack_bool(packer, true);
    }
}

void hr_pack_adjusted(struct hr_packer *packer, uint64_t msgid, enum hr_method method, bool is_changed)
{
    hr_pack_result_head(packer, msgid);
    hr_pack_adjustment(packer, method, is_changed, false);
}

#include "region/routing/call_wire.h"

void hr_wire_begin(struct hr_le_writer *out)
{
    hr_le_write_u8(out, HR_CALL_WIRE_VERSION);
}

static enum hr_err open_version(struct hr_span body, uint8_t version, struct hr_le_reader *ret_in)
{
    *ret_in = hr_le_reader_of(body);
    uint8_t found = hr_le_read_u8(ret_in);
    if (ret_in->failed) {
        return HR_E_TRUNCATED;
    }
    return found == version ? HR_OK : HR_E_INVALID;
}

enum hr_err hr_wire_open(struct hr_span body, struct hr_le_reader *ret_in)
{
    return open_version(body, HR_CALL_WIRE_VERSION, ret_in);
}

/* The result of a read. `is_valid`: all values were within their bounds. */
static enum hr_err verdict(const struct hr_le_reader *in, bool is_valid)
{
    if (in->failed) {
        return HR_E_TRUNCATED;
    }
    return is_valid ? HR_OK : HR_E_CORRUPT;
}

/* Like verdict, for a body that must have no bytes left over. */
static enum hr_err whole_verdict(const struct hr_le_reader *in, bool is_valid)
{
    return verdict(in, is_valid && in->used == in->bytes);
}

/* --- calls and answers --- */

void hr_wire_begin_calls(struct hr_le_writer *out, struct hr_wire_age age)
{
    hr_wire_begin(out);
    hr_le_write_i64(out, age.stamp);
    hr_le_write_i64(out, age.ago_ns);
}

static bool is_time(hr_ns ns)
{
    return ns >= 0 && ns <= HR_TIME_NS_MAX;
}

enum hr_err hr_wire_open_calls(struct hr_span body, struct hr_le_reader *ret_in, struct hr_wire_age *ret_age)
{
    enum hr_err err = hr_wire_open(body, ret_in);
    if (err != HR_OK) {
        return err;
    }
    struct hr_wire_age age = {.stamp = hr_le_read_i64(ret_in)};
    age.ago_ns = hr_le_read_i64(ret_in);
    err = verdict(ret_in, is_time(age.stamp) && is_time(age.ago_ns));
    if (err == HR_OK) {
        *ret_age = age;
    }
    return err;
}

/* Flags in the hops byte. */
#define HOPS_SILENT 0x80U
#define HOPS_TAKES_COMPACT 0x40U

void hr_wire_put_call(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_call *call,
                      struct hr_span params)
{
    hr_le_write_u64(out, call->id);
    hr_le_write_u8(out, (uint8_t)(call->hops | (call->silent != 0 ? HOPS_SILENT : 0) |
                                  (call->takes_compact ? HOPS_TAKES_COMPACT : 0)));
    hr_le_write_u8(out, (uint8_t)call->method);
    hr_le_write_u32(out, call->left_us);
    if (call->hops > 1) {
        hr_le_write_u64(out, call->origin);
    }
    if (call->silent != 0) {
        hr_le_write_u64(out, call->silent);
    }
    hr_delta_coding_put(texts, params, out);
}

enum hr_err hr_wire_get_call(struct hr_le_reader *in, struct hr_delta_coding *texts, struct hr_wire_call *ret_call,
                             struct hr_pieces *ret_params)
{
    struct hr_wire_call call = {.id = hr_le_read_u64(in)};
    uint8_t hops = hr_le_read_u8(in), method = hr_le_read_u8(in);
    bool has_silent = (hops & HOPS_SILENT) != 0;
    call.left_us = hr_le_read_u32(in);
    call.method = (enum hr_method)method;
    call.takes_compact = (hops & HOPS_TAKES_COMPACT) != 0;
    call.hops = hops & (uint8_t)~(HOPS_SILENT | HOPS_TAKES_COMPACT);
    call.origin = call.hops > 1 ? hr_le_read_u64(in) : 0;
    call.silent = has_silent ? hr_le_read_u64(in) : 0;
    enum hr_routing routing = hr_method_info((enum hr_method)method)->routing;
    bool is_valid = call.hops >= 1 && call.hops <= HR_CALL_HOPS_MAX && (call.origin != 0) == (call.hops > 1) &&
                    (call.silent != 0) == has_silent && routing != HR_ROUTING_NONE && routing != HR_ROUTING_EACH &&
                    call.left_us <= HR_CALL_LEFT_US_MAX;
    is_valid = is_valid && hr_delta_coding_get(texts, in, HR_CALL_PARAMS_BYTES_MAX, ret_params);
    enum hr_err err = verdict(in, is_valid);
    if (err == HR_OK) {
        *ret_call = call;
    }
    return err;
}

void hr_wire_put_answer(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_answer *answer,
                        struct hr_span bytes)
{
    hr_le_write_u64(out, answer->id);
    hr_le_write_u8(out, (uint8_t)answer->verdict);
    hr_delta_coding_put(texts, bytes, out);
}

enum hr_err hr_wire_get_answer(struct hr_le_reader *in, struct hr_delta_coding *texts,
                               struct hr_wire_answer *ret_answer, struct hr_pieces *ret_bytes)
{
    struct hr_wire_answer answer = {.id = hr_le_read_u64(in)};
    uint8_t kind = hr_le_read_u8(in);
    answer.verdict = (enum hr_call_verdict)kind;
    bool is_valid = kind <= HR_VERDICT_NOT_NOW && hr_delta_coding_get(texts, in, HR_CALL_ANSWER_BYTES_MAX, ret_bytes);
    enum hr_err err = verdict(in, is_valid);
    if (err == HR_OK) {
        *ret_answer = answer;
    }
    return err;
}

/* --- holds --- */

#define VERB_DETAIL 0x80U
#define VERB_HAS_TERMS 0x40U
#define VERB_HAS_AGE 0x20U
#define VERB_MASK 0x1fU

enum hr_method hr_hold_verb_method(enum hr_hold_verb verb)
{
    static const enum hr_method methods[] = {[HR_HOLD_TAKE] = HR_METHOD_CHECK,    [HR_HOLD_PEEK] = HR_METHOD_CHECK,
                                             [HR_HOLD_DENIED] = HR_METHOD_CHECK,  [HR_HOLD_REFUND] = HR_METHOD_REFUND,
                                             [HR_HOLD_CHARGE] = HR_METHOD_CHARGE, [HR_HOLD_RESET] = HR_METHOD_RESET,
                                             [HR_HOLD_REPORT] = HR_METHOD_REPORT, [HR_HOLD_USAGE] = HR_METHOD_USAGE};
    return methods[verb];
}

enum hr_hold_verb hr_hold_verb_of(enum hr_method method, bool peek)
{
    switch ((int)method) {
    case HR_METHOD_REFUND:
        return HR_HOLD_REFUND;
    case HR_METHOD_CHARGE:
        return HR_HOLD_CHARGE;
    case HR_METHOD_RESET:
        return HR_HOLD_RESET;
    case HR_METHOD_REPORT:
        return HR_HOLD_REPORT;
    case HR_METHOD_USAGE:
        return HR_HOLD_USAGE;
    default:
        return peek ? HR_HOLD_PEEK : HR_HOLD_TAKE;
    }
}

static uint8_t verb_of(const struct hr_wire_hold *hold)
{
    bool has_terms = false;
    for (uint32_t i = 0; i < hold->counter_count; i++) {
        has_terms |= !hr_terms_are_plain(&hold->counters[i].terms);
    }
    return (uint8_t)(hold->verb | (hold->detail ? VERB_DETAIL : 0) | (has_terms ? VERB_HAS_TERMS : 0) |
                     ((hold->verb == HR_HOLD_REFUND || hold->verb == HR_HOLD_REPORT) && hold->age_ms > 0 ? VERB_HAS_AGE
                                                                                                         : 0));
}

void hr_wire_put_hold(struct hr_le_writer *out, const struct hr_wire_hold *hold)
{
    uint8_t verb = verb_of(hold);
    hr_le_write_u8(out, HR_HOLD_WIRE_VERSION);
    hr_le_write_u64(out, hold->serial);
    hr_le_write_u64(out, hold->priority);
    hr_le_write_u32(out, hold->left_us);
    hr_le_write_u8(out, verb);
    hr_le_write_u64(out, hold->cost);
    if ((verb & VERB_HAS_AGE) != 0) {
        hr_le_write_u64(out, hold->age_ms);
    }
    if (hold->verb == HR_HOLD_REPORT) {
        hr_le_write_u16(out, hold->status);
    }
    hr_le_write_u8(out, (uint8_t)hold->counter_count);
    for (uint32_t i = 0; i < hold->counter_count; i++) {
        hr_le_write_id(out, hold->counters[i].id);
        hr_le_write_u64(out, hold->counters[i].name);
        if ((verb & VERB_HAS_TERMS) != 0) {
            hr_terms_write(out, &hold->counters[i].terms);
        }
    }
}

static bool has_counter(const struct hr_wire_hold *hold, uint32_t count, struct hr_id128 id)
{
    for (uint32_t i = 0; i < count; i++) {
        if (hr_id128_equal(hold->counters[i].id, id)) {
            return true;
        }
    }
    return false;
}

/* Rejects a duplicate counter, which would be charged twice. */
static bool get_counters(struct hr_le_reader *in, bool has_terms, struct hr_wire_hold *hold)
{
    hold->counter_count = hr_le_read_u8(in);
    if (hold->counter_count < 1 || hold->counter_count > HR_TOUCHED_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < hold->counter_count && !in->failed; i++) {
        struct hr_id128 id = hr_le_read_id(in);
        hold->counters[i] = (struct hr_counter){.id = id, .name = hr_le_read_u64(in)};
        if (has_terms) {
            hold->counters[i].terms = hr_terms_read(in);
        }
        if (has_counter(hold, i, id)) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_wire_get_hold(struct hr_span body, struct hr_wire_hold *ret_hold)
{
    struct hr_le_reader in;
    enum hr_err err = open_version(body, HR_HOLD_WIRE_VERSION, &in);
    if (err != HR_OK) {
        return err;
    }
    ret_hold->serial = hr_le_read_u64(&in);
    ret_hold->priority = hr_le_read_u64(&in);
    ret_hold->left_us = hr_le_read_u32(&in);
    uint8_t verb = hr_le_read_u8(&in);
    ret_hold->verb = (enum hr_hold_verb)(verb & VERB_MASK);
    ret_hold->detail = (verb & VERB_DETAIL) != 0;
    ret_hold->cost = hr_le_read_u64(&in);
    ret_hold->age_ms = (verb & VERB_HAS_AGE) != 0 ? hr_le_read_u64(&in) : 0;
    ret_hold->status = ret_hold->verb == HR_HOLD_REPORT ? hr_le_read_u16(&in) : 0;
    bool is_valid = (verb & VERB_MASK) <= HR_HOLD_USAGE && ret_hold->age_ms <= HR_PERIOD_NS_MAX / HR_NS_PER_MS &&
                    ret_hold->status <= HR_STATUS_TIMEOUT && ret_hold->left_us <= HR_CALL_LEFT_US_MAX &&
                    ret_hold->cost <= HR_COST_MAX && get_counters(&in, (verb & VERB_HAS_TERMS) != 0, ret_hold) &&
                    (in.failed || verb == verb_of(ret_hold));
    return whole_verdict(&in, is_valid);
}

#define ROW_ALLOWED 1U
#define ROW_HAS_LEASE 2U
#define ROW_WANTS_SHARE 4U
#define ROW_HAS_NUMBERS 8U
#define ROW_IS_SHARED 16U
#define ROW_HAS_POLICY 32U
#define ROW_ASKS_LOAN 64U
#define ROW_LENDS 128U

#define POLICY_REASON_MASK 3U
#define POLICY_WARNING 4U
#define POLICY_HAS_CAPACITY 8U
#define POLICY_HAS_EARNED 16U
#define POLICY_HAS_MORE 32U
#define POLICY_HAS_LEVELS 64U

/* Bits 0 to 2: `warning`; 3 to 5: `reached`; 6: is_inexact. It is 0 or 1 if POLICY_WARNING says all. */
static uint8_t levels_of(const struct hr_held_row *row)
{
    return (uint8_t)(row->warning | row->reached << 3 | row->is_inexact << 6);
}

static bool has_more(const struct hr_held_row *row)
{
    return (row->more_before_ms | row->more_after_ms) != 0;
}

static uint8_t policy_of(const struct hr_held_row *row)
{
    return (uint8_t)(row->reason | (row->warning ? POLICY_WARNING : 0) | (row->has_capacity ? POLICY_HAS_CAPACITY : 0) |
                     (row->earned != 0 ? POLICY_HAS_EARNED : 0) | (has_more(row) ? POLICY_HAS_MORE : 0) |
                     (levels_of(row) > 1 ? POLICY_HAS_LEVELS : 0));
}

static bool has_numbers(const struct hr_held_row *row)
{
    return (row->remaining_before | row->remaining_after) != 0 || (row->reset_before_ms | row->reset_after_ms) != 0;
}

static uint8_t flags_of(const struct hr_held_row *row)
{
    return (uint8_t)((row->allowed ? ROW_ALLOWED : 0) | (row->has_lease ? ROW_HAS_LEASE : 0) |
                     (row->wants_share ? ROW_WANTS_SHARE : 0) | (has_numbers(row) ? ROW_HAS_NUMBERS : 0) |
                     (row->is_shared ? ROW_IS_SHARED : 0) | (policy_of(row) != 0 ? ROW_HAS_POLICY : 0) |
                     (row->asks_loan ? ROW_ASKS_LOAN : 0) | (row->lends ? ROW_LENDS : 0));
}

static void put_row(struct hr_le_writer *out, const struct hr_held_row *row)
{
    hr_le_write_u8(out, flags_of(row));
    if (!row->allowed || row->asks_loan) {
        hr_le_write_i64(out, row->retry_after_ms);
    }
    if (row->has_lease) {
        hr_le_write_id(out, row->lease);
    }
    if (has_numbers(row)) {
        hr_le_write_u64(out, row->remaining_before);
        hr_le_write_u64(out, row->remaining_after);
        hr_le_write_i64(out, row->reset_before_ms);
        hr_le_write_i64(out, row->reset_after_ms);
    }
    if (row->is_shared) {
        hr_le_write_u64(out, row->elsewhere);
    }
    if (row->lends) {
        hr_le_write_i64(out, row->loan_wait_ms);
    }
    if (policy_of(row) != 0) {
        hr_le_write_u8(out, policy_of(row));
    }
    if (row->has_capacity) {
        hr_le_write_u64(out, row->capacity);
    }
    if (row->earned != 0) {
        hr_le_write_u64(out, row->earned);
    }
    if (has_more(row)) {
        hr_le_write_i64(out, row->more_before_ms);
        hr_le_write_i64(out, row->more_after_ms);
    }
    if (levels_of(row) > 1) {
        hr_le_write_u8(out, levels_of(row));
    }
}

static bool is_wait(int64_t ms)
{
    return ms >= HR_NEVER_MS && ms <= HR_ANSWER_MAX;
}

static bool get_policy(struct hr_le_reader *in, struct hr_held_row *row)
{
    uint8_t policy = hr_le_read_u8(in);
    row->reason = policy & POLICY_REASON_MASK;
    row->has_capacity = (policy & POLICY_HAS_CAPACITY) != 0;
    row->capacity = row->has_capacity ? hr_le_read_u64(in) : 0;
    row->earned = (policy & POLICY_HAS_EARNED) != 0 ? hr_le_read_u64(in) : 0;
    row->more_before_ms = (policy & POLICY_HAS_MORE) != 0 ? hr_le_read_i64(in) : 0;
    row->more_after_ms = (policy & POLICY_HAS_MORE) != 0 ? hr_le_read_i64(in) : 0;
    const uint8_t levels = (policy & POLICY_HAS_LEVELS) != 0 ? hr_le_read_u8(in) : (policy & POLICY_WARNING) != 0;
    row->warning = levels & HR_ROW_LEVEL_MASK;
    row->reached = levels >> 3 & HR_ROW_LEVEL_MASK;
    row->is_inexact = levels >> 6 != 0;
    return policy == policy_of(row) && row->earned <= HR_COST_MAX - row->capacity && row->reason != HR_REASON_RULE &&
           row->capacity <= HR_COST_MAX && is_wait(row->more_before_ms) && is_wait(row->more_after_ms) &&
           !(has_more(row) && row->has_lease) && levels == levels_of(row);
}

static bool get_row(struct hr_le_reader *in, struct hr_held_row *row)
{
    uint8_t flags = hr_le_read_u8(in);
    *row = (struct hr_held_row){
        .allowed = (flags & ROW_ALLOWED) != 0,
        .has_lease = (flags & ROW_HAS_LEASE) != 0,
        .wants_share = (flags & ROW_WANTS_SHARE) != 0,
        .is_shared = (flags & ROW_IS_SHARED) != 0,
        .asks_loan = (flags & ROW_ASKS_LOAN) != 0,
        .lends = (flags & ROW_LENDS) != 0,
    };
    row->retry_after_ms = row->allowed && !row->asks_loan ? 0 : hr_le_read_i64(in);
    row->lease = row->has_lease ? hr_le_read_id(in) : (struct hr_id128){0, 0};
    if ((flags & ROW_HAS_NUMBERS) != 0) {
        row->remaining_before = hr_le_read_u64(in);
        row->remaining_after = hr_le_read_u64(in);
        row->reset_before_ms = hr_le_read_i64(in);
        row->reset_after_ms = hr_le_read_i64(in);
    }
    row->elsewhere = row->is_shared ? hr_le_read_u64(in) : 0;
    row->loan_wait_ms = row->lends ? hr_le_read_i64(in) : 0;
    bool is_valid = (flags & ROW_HAS_POLICY) == 0 || get_policy(in, row);
    return in->failed || (is_valid && flags == flags_of(row) && row->remaining_before <= HR_COST_MAX &&
                          row->remaining_after <= HR_COST_MAX && is_wait(row->retry_after_ms) &&
                          is_wait(row->loan_wait_ms) && is_wait(row->reset_before_ms) && is_wait(row->reset_after_ms));
}

void hr_wire_put_held(struct hr_le_writer *out, const struct hr_wire_held *held)
{
    hr_le_write_u8(out, HR_HOLD_WIRE_VERSION);
    hr_le_write_u64(out, held->serial);
    hr_le_write_u8(out, (uint8_t)held->result);
    hr_le_write_u8(out, (uint8_t)held->code);
    hr_le_write_i64(out, held->delay_ms);
    hr_le_write_u8(out, (uint8_t)held->row_count);
    for (uint32_t i = 0; i < held->row_count; i++) {
        put_row(out, &held->rows[i]);
    }
}

static bool get_rows(struct hr_le_reader *in, struct hr_wire_held *held)
{
    held->row_count = hr_le_read_u8(in);
    if (held->row_count > HR_TOUCHED_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < held->row_count && !in->failed; i++) {
        if (!get_row(in, &held->rows[i])) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_wire_get_held(struct hr_span body, struct hr_wire_held *ret_held)
{
    struct hr_le_reader in;
    enum hr_err err = open_version(body, HR_HOLD_WIRE_VERSION, &in);
    if (err != HR_OK) {
        return err;
    }
    ret_held->serial = hr_le_read_u64(&in);
    uint8_t result = hr_le_read_u8(&in), code = hr_le_read_u8(&in);
    ret_held->result = (enum hr_held_result)result;
    ret_held->code = (enum hr_code)code;
    ret_held->delay_ms = hr_le_read_i64(&in);
    bool is_valid = result <= HR_HELD_NOTHING && code <= HR_CODE_INTERNAL && is_wait(ret_held->delay_ms) &&
                    ret_held->delay_ms >= 0 && get_rows(&in, ret_held);
    return whole_verdict(&in, is_valid);
}

/* --- outcomes --- */

#define VERB_ASKED_AGAIN 0x80U
#define VERB_HAS_DELAY 0x40U

void hr_wire_put_outcome(struct hr_le_writer *out, const struct hr_wire_outcome *outcome)
{
    hr_le_write_u8(out, HR_HOLD_WIRE_VERSION);
    hr_le_write_u64(out, outcome->serial);
    hr_le_write_u8(out, (uint8_t)(outcome->verb | (outcome->is_asked_again ? VERB_ASKED_AGAIN : 0) |
                                  (outcome->delay_ms != 0 ? VERB_HAS_DELAY : 0)));
    if (outcome->delay_ms != 0) {
        hr_le_write_u32(out, outcome->delay_ms);
    }
}

enum hr_err hr_wire_get_outcome(struct hr_span body, struct hr_wire_outcome *ret_outcome)
{
    struct hr_le_reader in;
    enum hr_err err = open_version(body, HR_HOLD_WIRE_VERSION, &in);
    if (err != HR_OK) {
        return err;
    }
    ret_outcome->serial = hr_le_read_u64(&in);
    uint8_t verb = hr_le_read_u8(&in);
    ret_outcome->verb = (enum hr_outcome_verb)(verb & ~(VERB_ASKED_AGAIN | VERB_HAS_DELAY));
    ret_outcome->is_asked_again = (verb & VERB_ASKED_AGAIN) != 0;
    bool has_delay = (verb & VERB_HAS_DELAY) != 0;
    ret_outcome->delay_ms = has_delay ? hr_le_read_u32(&in) : 0;
    return whole_verdict(&in, ret_outcome->verb <= HR_OUTCOME_DENIED && has_delay == (ret_outcome->delay_ms != 0));
}

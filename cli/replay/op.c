#include "cli/replay/op.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/policy/amount_text.h"
#include "rpc/msgpack/scalar.h"

#define F(field) (1U << HR_FIELD_##field)
#define PATHS (F(FULL_PATH) | F(WRITTEN_PATH) | F(WRITTEN_FULL_PATH))
#define ADJUSTS (F(LIMITS) | F(ID) | PATHS | F(ACTUAL))

static const struct hr_op_form forms[HR_OP_KIND_COUNT] = {
    [HR_OP_CHECK] = {"check", NULL, F(ATTRIBUTES), F(COST) | F(PEEK) | F(LIMITS) | F(ID) | F(MAX_WAIT_MS) | PATHS},
    [HR_OP_RELEASE] = {"release", "released", F(LINE), 0},
    [HR_OP_RENEW] = {"renew", "renewed", F(LINE), 0},
    [HR_OP_CHARGE] = {"charge", "charged", F(ATTRIBUTES), F(COST) | ADJUSTS},
    [HR_OP_REFUND] = {"refund", "refunded", F(ATTRIBUTES) | F(COST),
                      ADJUSTS | F(AGE_MS) | F(DELAY_LEFT_MS) | F(STATUS)},
    [HR_OP_RESET] = {"reset", "reset", F(ATTRIBUTES) | F(LIMITS), 0},
    [HR_OP_REPORT] = {"report", "reported", F(ATTRIBUTES) | F(STATUS), PATHS | F(COST) | F(LIMITS) | F(ID) | F(AGE_MS)},
    [HR_OP_USAGE] = {"usage", NULL, F(ATTRIBUTES), F(LIMITS) | PATHS},
    [HR_OP_SIGNALS_SET] = {"signals.set", "set", F(NAME) | F(VALUE), 0},
    [HR_OP_LISTS_ADD] = {"lists.add", "added", F(NAME) | F(VALUES), F(TTL)},
    [HR_OP_LISTS_REMOVE] = {"lists.remove", "removed", F(NAME) | F(VALUES), F(TTL)},
    [HR_OP_OVERRIDES_SET] = {"overrides.set", "set", F(LIMIT) | F(AMOUNT), F(ATTRIBUTES) | F(TTL) | F(NOTE)},
    [HR_OP_OVERRIDES_DELETE] = {"overrides.delete", "deleted", F(LIMIT), F(ATTRIBUTES)},
};

const struct hr_op_form *hr_op_form(enum hr_op_kind kind)
{
    return &forms[kind];
}

const struct hr_op_field_spec hr_op_fields[HR_FIELD_COUNT] = {
#define X(field, name, type, max) {name, HR_OP_##type, max},
    HR_OP_FIELD_LIST(X)
#undef X
};

static bool refuse(struct hr_problem *problem, const char *words)
{
    hr_problem_what(problem, "%s", words);
    return false;
}

bool hr_op_kind_parse(struct hr_span name, enum hr_op_kind *ret_kind, struct hr_problem *ret_problem)
{
    for (unsigned kind = 0; kind < HR_OP_KIND_COUNT; kind++) {
        if (hr_span_equal(hr_span_of(forms[kind].name), name)) {
            *ret_kind = (enum hr_op_kind)kind;
            return true;
        }
    }
    return refuse(ret_problem, "op must be check, release, renew, charge, refund, reset, report, usage, signals.set, "
                               "lists.add, lists.remove, overrides.set or overrides.delete");
}

bool hr_op_parse_status(struct hr_span text, uint16_t *ret_status)
{
    unsigned status = 0;
    if (hr_span_equal(text, HR_SPAN("timeout"))) {
        *ret_status = HR_STATUS_TIMEOUT;
        return true;
    }
    if (text.bytes < 1 || text.bytes > 3) {
        return false;
    }
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] < '0' || text.at[i] > '9') {
            return false;
        }
        status = status * 10 + (unsigned)(text.at[i] - '0');
    }
    *ret_status = (uint16_t)status;
    return true;
}

bool hr_op_check_pair_count(size_t count, struct hr_problem *ret_problem)
{
    if (count < 1 || count > HR_ATTRIBUTES_MAX) {
        hr_problem_what(ret_problem, "attributes must hold 1 to %d pairs, not %zu", HR_ATTRIBUTES_MAX, count);
        return false;
    }
    return true;
}

static bool set_path(struct hr_span *path, enum hr_op_field field, struct hr_span text, struct hr_problem *ret_problem)
{
    if (text.bytes == 0 || !hr_attribute_value_is_valid(text)) {
        hr_problem_what(ret_problem, "%s must have 1 to 1024 bytes of UTF-8 without NUL", hr_op_fields[field].name);
        return false;
    }
    *path = text;
    return true;
}

static bool set_text(struct hr_op *op, enum hr_op_field field, struct hr_span text, struct hr_problem *ret_problem)
{
    switch ((unsigned)field) {
    case HR_FIELD_ID:
        op->id = text;
        return (text.bytes >= 1 && text.bytes <= HR_ID_BYTES_MAX) || refuse(ret_problem, "id must have 1 to 128 bytes");
    case HR_FIELD_FULL_PATH:
        return set_path(&op->request.full_path, field, text, ret_problem);
    case HR_FIELD_WRITTEN_PATH:
        return set_path(&op->request.written.path, field, text, ret_problem);
    case HR_FIELD_WRITTEN_FULL_PATH:
        return set_path(&op->request.written.full_path, field, text, ret_problem);
    case HR_FIELD_STATUS:
        return hr_op_parse_status(text, &op->status) ||
               refuse(ret_problem, "status must be a number from 0 to 999, such as 503, or timeout");
    case HR_FIELD_VALUE:
        return hr_millionths_parse(text, &op->value_millionths) == HR_OK ||
               refuse(ret_problem, "value must be a number of at most 9000000000000 either way, such as 85 or 0.25");
    case HR_FIELD_TTL:
        return hr_period_parse(text, &op->ttl_ns) == HR_OK ||
               refuse(ret_problem, "ttl must be a time with a unit, such as 90s or 1h, from 1ms to 366d");
    case HR_FIELD_AMOUNT:
        return hr_amount_parse_or_zero(text, &op->amount) == HR_OK ||
               refuse(ret_problem, "amount must be a whole number such as 600 or 10k, without a period");
    case HR_FIELD_NOTE:
        op->note = text;
        return text.bytes <= HR_OVERRIDE_NOTE_BYTES_MAX ||
               refuse(ret_problem, "note must have at most " HR_LITERAL(HR_OVERRIDE_NOTE_BYTES_MAX) " bytes");
    case HR_FIELD_LIMIT:
        op->name = text;
        return hr_limit_name_is_valid(text) || refuse(ret_problem, "limit must be 1 to 64 of A-Z, a-z, 0-9, _ . -");
    default:
        hr_assert(field == HR_FIELD_NAME);
        op->name = text;
        return hr_limit_name_is_valid(text) || refuse(ret_problem, "name must be 1 to 64 of A-Z, a-z, 0-9, _ . -");
    }
}

bool hr_op_set(struct hr_op *op, enum hr_op_field field, const struct hr_op_value *value,
               struct hr_problem *ret_problem)
{
    struct hr_request *request = &op->request;
    switch ((unsigned)field) {
    case HR_FIELD_ATTRIBUTES:
        request->attributes = value->pairs;
        request->attribute_count = value->count;
        return true;
    case HR_FIELD_COST:
        request->cost = value->number;
        return true;
    case HR_FIELD_PEEK:
        request->peek = value->flag;
        return true;
    case HR_FIELD_LIMITS:
        request->limits = value->texts;
        request->limit_count = value->count;
        return true;
    case HR_FIELD_ACTUAL:
        request->settles = true;
        request->actuals = value->amounts;
        request->actual_count = value->count;
        bool is_valid = value->count > 0;
        for (uint32_t i = 0; i < value->count; i++) {
            is_valid &= hr_attribute_name_is_valid(value->amounts[i].attribute);
        }
        return is_valid || refuse(ret_problem, "actual must map 1 to 32 names of attributes to whole numbers");
    case HR_FIELD_AGE_MS:
        request->age_ms = value->number;
        return true;
    case HR_FIELD_VALUES:
        op->values = value->texts;
        op->value_count = value->count;
        return true;
    case HR_FIELD_MAX_WAIT_MS:
    case HR_FIELD_DELAY_LEFT_MS:
        request->has_max_wait = true;
        request->may_wait = field == HR_FIELD_MAX_WAIT_MS && value->number > 0;
        request->max_wait_ms = (uint32_t)hr_min(value->number, UINT32_MAX);
        return true;
    case HR_FIELD_LINE:
        op->target = value->number;
        return true;
    default:
        return set_text(op, field, value->text, ret_problem);
    }
}

bool hr_op_has_form(enum hr_op_kind kind, unsigned fields, enum hr_op_field *ret_field, struct hr_problem *ret_problem)
{
    const struct hr_op_form *form = &forms[kind];
    const unsigned replaced = (fields & form->optional & F(ACTUAL)) != 0 ? F(COST) : 0;
    unsigned missing = form->required & ~fields & ~replaced;
    unsigned foreign = fields & (~(form->required | form->optional) | replaced);
    if ((missing | foreign) == 0) {
        return true;
    }
    *ret_field = (enum hr_op_field)__builtin_ctz(missing != 0 ? missing : foreign);
    if (missing != 0) {
        hr_problem_what(ret_problem, "%s is missing", hr_op_fields[*ret_field].name);
    } else {
        hr_problem_what(ret_problem, "%s is not allowed in a %s%s", hr_op_fields[*ret_field].name, form->name,
                        (foreign & replaced) != 0 ? " with actual" : "");
    }
    return false;
}

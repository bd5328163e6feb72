#include "rpc/api/response.h"

#include "rpc/api/decision_fields.h"
#include "rpc/api/hex.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/pairs.h"

#define TEXT(literal) {(literal), sizeof(literal) - 1}

/* A bit for each key that must be there. */
#define ROW_REQUIRED ((1U << HR_ROW_BASE_COUNT) - 1)
#define REQUIRED (((1U << HR_DECISION_BASE_COUNT) - 1) & ~(1U << HR_DECISION_KEY_row_count))

#define X(key, ...) TEXT(key),
static const struct hr_span row_keys[] = {HR_ROW_BASE_LIST(X) HR_ROW_OPTIONAL_LIST(X)};
static const struct hr_span keys[] = {HR_DECISION_BASE_LIST(X) HR_DECISION_OPTIONAL_LIST(X)};
#undef X

/* The values, by type. `fields` is the row or the decision that is being read. */
#define READ_text(member) hr_unpack_text(in, &fields->member)
#define READ_text_or_nil(member) read_text_or_nil(in, &fields->member)
#define READ_flag(member) hr_unpack_bool(in, &fields->member)
#define READ_whole(member) hr_unpack_whole(in, &fields->member)
#define READ_wait(member) hr_unpack_signed(in, &fields->member)
#define READ_mode(member) read_mode(in, &fields->member)
#define READ_action(member) read_action(in, &fields->member)
#define READ_in_region(member) read_in_region(in, fields)
#define READ_lease(member) read_lease(in, fields)
#define READ_rows(member) read_rows(in, fields)

/* The value of an optional field that is left out. */
#define CLEAR_text(member) fields->member = HR_SPAN("")
#define CLEAR_flag(member) fields->member = false
#define CLEAR_whole(member) fields->member = 0
#define CLEAR_wait(member) fields->member = 0
#define CLEAR_in_region(member) fields->is_shared = false
#define CLEAR_lease(member) fields->has_lease = false
#define CLEAR(key, member, type, ...) CLEAR_##type(member);

/* Where text is one of names, its index; else count. */
static unsigned find_name(struct hr_span text, const struct hr_span *names, unsigned count)
{
    unsigned i = 0;
    while (i < count && !hr_span_equal(names[i], text)) {
        i++;
    }
    return i;
}

/* A text that is one of names. */
static enum hr_err read_name(struct hr_unpacker *in, const struct hr_span *names, unsigned count, unsigned *ret_index)
{
    struct hr_span text;
    enum hr_err err = hr_unpack_text(in, &text);
    if (err != HR_OK) {
        return err;
    }
    unsigned index = find_name(text, names, count);
    if (index == count) {
        return HR_E_INVALID;
    }
    *ret_index = index;
    return HR_OK;
}

static enum hr_err read_mode(struct hr_unpacker *in, enum hr_mode *ret_mode)
{
    static const struct hr_span names[] = {[HR_ENFORCE] = TEXT("enforce"), [HR_SHADOW] = TEXT("shadow")};
    unsigned index = HR_ENFORCE;
    enum hr_err err = read_name(in, names, sizeof(names) / sizeof(names[0]), &index);
    *ret_mode = (enum hr_mode)index;
    return err;
}

static enum hr_err read_action(struct hr_unpacker *in, enum hr_action *ret_action)
{
    static const struct hr_span names[] = {
        [HR_ALLOW] = TEXT("allow"), [HR_DELAY] = TEXT("delay"), [HR_DENY] = TEXT("deny")};
    unsigned index = HR_DENY;
    enum hr_err err = read_name(in, names, sizeof(names) / sizeof(names[0]), &index);
    *ret_action = (enum hr_action)index;
    return err;
}

static enum hr_err read_lease(struct hr_unpacker *in, struct hr_response_row *row)
{
    struct hr_span digits;
    enum hr_err err = hr_unpack_text(in, &digits);
    if (err != HR_OK) {
        return err;
    }
    row->has_lease = hr_hex_read(digits, &row->lease);
    return row->has_lease ? HR_OK : HR_E_INVALID;
}

static enum hr_err read_in_region(struct hr_unpacker *in, struct hr_response_row *row)
{
    row->is_shared = true;
    return hr_unpack_whole(in, &row->region_remaining);
}

static enum hr_err read_row_value(struct hr_unpacker *in, unsigned key, struct hr_response_row *fields)
{
    struct hr_span unknown;
    switch (key) {
#define X(name, member, type, ...) \
    case HR_ROW_KEY_##member:      \
        return READ_##type(member);
        HR_ROW_BASE_LIST(X)
        HR_ROW_OPTIONAL_LIST(X)
#undef X
    default:
        return hr_unpack_skip(in, &unknown);
    }
}

static enum hr_err read_row(struct hr_unpacker *in, struct hr_response_row *fields)
{
    uint32_t count = 0;
    unsigned seen = 0;
    enum hr_err err = hr_unpack_map(in, &count);
    HR_ROW_OPTIONAL_LIST(CLEAR)
    for (uint32_t i = 0; err == HR_OK && i < count; i++) {
        struct hr_span text;
        err = hr_unpack_text(in, &text);
        if (err == HR_OK) {
            unsigned key = find_name(text, row_keys, HR_ROW_KEY_COUNT);
            seen |= 1U << key;
            err = read_row_value(in, key, fields);
        }
    }
    return err == HR_OK && (seen & ROW_REQUIRED) != ROW_REQUIRED ? HR_E_INVALID : err;
}

static enum hr_err read_rows(struct hr_unpacker *in, struct hr_response_decision *decision)
{
    uint32_t count = 0;
    enum hr_err err = hr_unpack_array(in, &count);
    if (err == HR_OK && count > HR_TOUCHED_MAX) {
        err = HR_E_TOO_MANY;
    }
    decision->row_count = count;
    for (uint32_t i = 0; err == HR_OK && i < count; i++) {
        err = read_row(in, &decision->rows[i]);
    }
    return err;
}

static enum hr_err read_text_or_nil(struct hr_unpacker *in, struct hr_span *ret_name)
{
    *ret_name = HR_SPAN("");
    return hr_unpack_text(in, ret_name) == HR_OK ? HR_OK : hr_unpack_nil(in);
}

static enum hr_err read_value(struct hr_unpacker *in, unsigned key, struct hr_response_decision *fields)
{
    struct hr_span unknown;
    switch (key) {
#define X(name, member, type, ...) \
    case HR_DECISION_KEY_##member: \
        return READ_##type(member);
        HR_DECISION_BASE_LIST(X)
        HR_DECISION_OPTIONAL_LIST(X)
#undef X
    default:
        return hr_unpack_skip(in, &unknown);
    }
}

/* Steps over these bytes, if they come next: a few comparisons, as their number is known when it is compiled. */
#define STEP_OVER(in, literal) step_over((in), "" literal, sizeof(literal) - 1)

static inline bool step_over(struct hr_unpacker *in, const char *packed, size_t bytes)
{
    uint64_t off = 0;
    if (in->left.bytes < bytes) {
        return false;
    }
    for (size_t i = 0; i + 8 < bytes; i += 8) {
        off |= hr_load64(in->left.at + i) ^ hr_load64(packed + i);
    }
    size_t rest = bytes < 8 ? bytes : 8; /* it may overlap what comes before it */
    if (off != 0 || memcmp(in->left.at + bytes - rest, packed + bytes - rest, rest) != 0) {
        return false;
    }
    hr_unpack_step(in, bytes);
    return true;
}

static bool read_admitted(struct hr_unpacker *in, struct hr_response_decision *decision)
{
    if (!STEP_OVER(in, HR_REPLY_ADMITTED)) {
        return false;
    }
    decision->allowed = true;
    decision->action = HR_ALLOW;
    decision->decided_by = HR_SPAN("");
    decision->retry_after_ms = decision->delay_ms = 0;
    return true;
}

static bool read_denied(struct hr_unpacker *in, struct hr_response_decision *decision)
{
    decision->allowed = false;
    decision->action = HR_DENY;
    return STEP_OVER(in, HR_REPLY_DENIED) && hr_unpack_text(in, &decision->decided_by) == HR_OK &&
           STEP_OVER(in, "\xae"
                         "retry_after_ms") &&
           hr_unpack_signed(in, &decision->retry_after_ms) == HR_OK &&
           STEP_OVER(in, "\xa8"
                         "delay_ms") &&
           hr_unpack_signed(in, &decision->delay_ms) == HR_OK;
}

/* All pairs that must be there, where they come first and in the order in which nodes write them if no detail is asked
 * for. False: none was read. */
static bool read_usual(struct hr_unpacker *unpacker, struct hr_response_decision *decision)
{
    struct hr_unpacker in = *unpacker;
    bool is_read = (read_admitted(&in, decision) || read_denied(&in, decision)) &&
                   STEP_OVER(&in, "\xa4"
                                  "node") &&
                   hr_unpack_text(&in, &decision->node) == HR_OK &&
                   STEP_OVER(&in, "\xa6"
                                  "region") &&
                   hr_unpack_text(&in, &decision->region) == HR_OK;
    if (is_read) {
        *unpacker = in;
    }
    return is_read;
}

static void clear_optional(struct hr_response_decision *fields)
{
    fields->row_count = 0;
    HR_DECISION_OPTIONAL_LIST(CLEAR)
}

enum hr_err hr_unpack_decision(struct hr_unpacker *unpacker, struct hr_response_decision *ret_decision)
{
    uint32_t count = 0;
    enum hr_err err = hr_unpack_map(unpacker, &count);
    clear_optional(ret_decision);
    unsigned seen = 0;
    if (err == HR_OK && count >= HR_DECISION_REQUIRED_COUNT && read_usual(unpacker, ret_decision)) {
        seen = REQUIRED;
        count -= HR_DECISION_REQUIRED_COUNT;
    }
    for (uint32_t i = 0; err == HR_OK && i < count; i++) {
        struct hr_span text;
        err = hr_unpack_text(unpacker, &text);
        if (err == HR_OK) {
            unsigned key = find_name(text, keys, HR_DECISION_KEY_COUNT);
            seen |= 1U << key;
            err = read_value(unpacker, key, ret_decision);
        }
    }
    return err == HR_OK && (seen & REQUIRED) != REQUIRED ? HR_E_INVALID : err;
}

/* The first value under this key. */
static enum hr_err find_value(struct hr_span map, struct hr_span key, struct hr_unpacker *ret_value)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    enum hr_err err = hr_pairs_begin(&pairs, map);
    while (err == HR_OK) {
        err = hr_pairs_next(&pairs, &pair);
        if (err == HR_OK && hr_span_equal(pair.key, key)) {
            ret_value->left = pair.value;
            return HR_OK;
        }
    }
    return err;
}

enum hr_err hr_unpack_flag(struct hr_span map, struct hr_span key, bool *ret_flag)
{
    struct hr_unpacker value;
    enum hr_err err = find_value(map, key, &value);
    return err == HR_OK ? hr_unpack_bool(&value, ret_flag) : err;
}

enum hr_err hr_unpack_number(struct hr_span map, struct hr_span key, int64_t *ret_number)
{
    struct hr_unpacker value;
    enum hr_err err = find_value(map, key, &value);
    return err == HR_OK ? hr_unpack_signed(&value, ret_number) : err;
}

enum hr_err hr_unpack_word(struct hr_span map, struct hr_span key, struct hr_span *ret_text)
{
    struct hr_unpacker value;
    enum hr_err err = find_value(map, key, &value);
    return err == HR_OK ? hr_unpack_text(&value, ret_text) : err;
}

#include "limiter/policy/path_key.h"

#include <string.h>

#include "base/assert.h"
#include "limiter/policy/decimal.h"
#include "limiter/policy/fold.h"

/* Doors cut a long path. Together these stay below the cut, so that padding cannot push a segment beyond it. */
#define PATTERN_BYTES_MAX 200
#define WILDCARD_END_MAX 768

/* A path that is not UTF-8 ends in '#' and 32 hexadecimal digits (node/text/attribute_text.h). */
#define HASH_BYTES 33

/* --- segments --- */

static struct hr_span after(struct hr_span text, size_t bytes)
{
    return (struct hr_span){text.at + bytes, text.bytes - bytes};
}

static struct hr_span before(struct hr_span text, char stop)
{
    const char *found = text.bytes == 0 ? NULL : memchr(text.at, stop, text.bytes);
    return found == NULL ? text : (struct hr_span){text.at, (size_t)(found - text.at)};
}

/* The number of bytes at the start of the text that are in the set. */
static size_t leading(struct hr_span text, const char *set)
{
    size_t count = 0;
    while (count < text.bytes && text.at[count] != '\0' && strchr(set, text.at[count]) != NULL) {
        count++;
    }
    return count;
}

/* Empty: none is left. */
static struct hr_span take_segment(struct hr_span *left)
{
    *left = after(*left, leading(*left, "/"));
    const struct hr_span segment = before(*left, '/');
    *left = after(*left, segment.bytes);
    return segment;
}

static bool is_value(struct hr_span part)
{
    return (part.bytes == 2 || (part.bytes == 4 && leading(after(part, 2), ".:-") == 1 && part.at[3] == '*')) &&
           memcmp(part.at, "{}", 2) == 0;
}

static const char *fault_of_name(struct hr_span name)
{
    for (size_t i = 0; i < name.bytes; i++) {
        if (leading(after(name, i), i == 0 ? "{}*:<" : "{}*") > 0) {
            return "takes only whole segments as placeholders: {} or {}.* for the value, and * for any other";
        }
        if (leading(after(name, i), "?#;%\\") > 0) {
            return "is compared with the decoded path, which has no query, parameters, escapes or backslashes";
        }
    }
    return name.bytes <= 2 && leading(name, ".") == name.bytes ? "has a dot segment, which no path keeps" : NULL;
}

const char *hr_path_pattern_fault(struct hr_span pattern)
{
    if (leading(pattern, "/") == 0 || pattern.bytes > PATTERN_BYTES_MAX || !hr_attribute_value_is_valid(pattern)) {
        return "must be a path of at most 200 bytes that begins with a slash, such as /orders/{}/*";
    }
    uint32_t values = 0;
    for (struct hr_span part = take_segment(&pattern); part.bytes > 0; part = take_segment(&pattern)) {
        const char *fault = is_value(part) || hr_span_equal(part, HR_SPAN("*")) ? NULL : fault_of_name(part);
        if (fault != NULL) {
            return fault;
        }
        values += is_value(part);
    }
    return values == 1 ? NULL : "needs exactly one {}, which stands for the attribute's value";
}

/* --- spellings --- */

static bool is_hex(struct hr_span text)
{
    return leading(text, "0123456789abcdefABCDEF") == text.bytes;
}

static int hex_value(char digit)
{
    return digit <= '9' ? digit - '0' : (digit | 0x20) - 'a' + 10;
}

/* Decodes escapes however often they were encoded. Each step shortens the text, so this is linear. */
static struct hr_span decode(struct hr_span text, char *room)
{
    size_t used = 0;
    for (size_t i = 0; i < text.bytes; i++) {
        room[used++] = text.at[i];
        for (; used >= 3 && room[used - 3] == '%' && is_hex((struct hr_span){room + used - 2, 2}); used -= 2) {
            room[used - 3] = (char)(hex_value(room[used - 2]) * 16 + hex_value(room[used - 1]));
        }
    }
    return (struct hr_span){room, used};
}

/* The value ends before `stop` or a NUL. Escapes that do not decode to UTF-8 stay. */
static struct hr_span normal(struct hr_span text, char stop, bool folds_case, char *room)
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    hr_assert(text.bytes <= sizeof(decoded));
    struct hr_span value = before(before(decode(text, decoded), '\0'), stop);
    value = hr_trim(hr_attribute_value_is_valid(value) ? value : before(text, stop));
    value = hr_decimal_plain(folds_case ? hr_fold_case(value, room) : value, room);
    memmove(room, value.at, value.bytes);
    return (struct hr_span){room, value.bytes};
}

struct hr_span hr_path_key_normal(struct hr_span value, bool folds_case, char *room)
{
    return normal(value, '\0', folds_case, room);
}

/* --- matching --- */

static bool is_same_name(struct hr_span a, struct hr_span b)
{
    char rooms[2][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    return hr_span_equal(a, b) ||
           hr_span_equal(hr_path_key_normal(a, true, rooms[0]), hr_path_key_normal(b, true, rooms[1]));
}

static struct hr_span without_hash(struct hr_span path)
{
    const size_t start = path.bytes - HASH_BYTES;
    const bool has_hash = path.bytes > HASH_BYTES && path.at[start] == '#' && is_hex(after(path, start + 1));
    return has_hash ? (struct hr_span){path.at, start} : path;
}

/* True for a segment such as `me`, `v2` or `@me`, which no parser of decimal numbers accepts. Text that is not ASCII
 * may be digits of another script. */
static bool is_word(struct hr_span value)
{
    bool may_have_digit = false;
    for (size_t i = 0; i < value.bytes; i++) {
        may_have_digit |= (value.at[i] >= '0' && value.at[i] <= '9') || (uint8_t)value.at[i] >= 0x80;
    }
    return value.bytes > 0 && (!may_have_digit || ((value.at[0] | 0x20) >= 'a' && (value.at[0] | 0x20) <= 'z'));
}

static bool find(const struct hr_declared_attribute *declared, struct hr_span path, char *room,
                 struct hr_span *ret_value)
{
    if (path.bytes == 0) {
        return false;
    }
    struct hr_span pattern = declared->match, left = without_hash(path), value = HR_SPAN("");
    char stop = '\0';
    for (;;) {
        const struct hr_span part = take_segment(&pattern), segment = take_segment(&left);
        const bool is_star = hr_span_equal(part, HR_SPAN("*"));
        if ((is_star && leading(pattern, "/") == pattern.bytes) || (part.bytes == 0 && segment.bytes == 0)) {
            break;
        }
        if (part.bytes == 0 || segment.bytes == 0 || (!is_star && !is_value(part) && !is_same_name(part, segment))) {
            return false;
        }
        if ((is_star || is_value(part)) && left.at - path.at > WILDCARD_END_MAX) {
            *ret_value = normal(HR_SPAN("(too long)"), '\0', false, room);
            return true;
        }
        if (is_value(part)) {
            value = segment;
            stop = (char)(part.bytes > 2 ? part.at[2] : '\0');
        }
    }
    value = normal(value, stop, declared->fold_case, room);
    if (declared->is_integer && is_word(value)) {
        return false;
    }
    *ret_value = value;
    return true;
}

bool hr_path_key_of(const struct hr_declared_attribute *declared, const struct hr_request *request,
                    struct hr_written_paths written, char *room, struct hr_span *ret_value)
{
    const bool is_of_path = hr_span_equal(declared->of, HR_SPAN("path"));
    for (uint32_t i = 0; i < request->attribute_count; i++) {
        const struct hr_attribute *sent = &request->attributes[i];
        if (!hr_span_equal(sent->name, declared->of)) {
            continue;
        }
        if (!is_of_path) {
            return find(declared, sent->value, room, ret_value);
        }
        return find(declared, written.path, room, ret_value) || find(declared, sent->value, room, ret_value) ||
               find(declared, written.full_path, room, ret_value) ||
               find(declared, request->full_path, room, ret_value);
    }
    return false;
}

bool hr_path_keys_differ(const struct hr_policy *policy, const struct hr_limit *limit, const struct hr_request *a,
                         const struct hr_request *b)
{
    char rooms[2][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_written_paths none = {0}; /* case makes no difference here */
    struct hr_span of_a, of_b;
    bool differ = false;
    for (uint32_t i = 0; i <= limit->key_count; i++) {
        const struct hr_declared_attribute *declared =
            hr_policy_attribute(policy, i < limit->key_count ? limit->key[i] : limit->shard_by);
        differ |= declared != NULL && declared->match.bytes > 0 && hr_path_key_of(declared, a, none, rooms[0], &of_a) &&
                  hr_path_key_of(declared, b, none, rooms[1], &of_b) && !is_same_name(of_a, of_b);
    }
    return differ;
}

#include "node/door/common/common.h"

/* The path so far. Bytes beyond the room are dropped, but their segments are counted, so that ".." still removes the
 * right ones: padding cannot hide what a path ends in. */
struct path {
    char *at;
    size_t bytes;
    size_t dropped_segments;
    size_t segment_bytes; /* of the current one, dropped bytes included */
    size_t segment_dots;
    bool keeps_dots; /* ".." is a name */
    bool in_parameters;
    bool ends_in_control; /* the current segment, so far */
    bool has_control;     /* one that servers strip or cut at: unencoded, NUL, or at either end of a segment */
    bool has_split_parameters;
    bool goes_up;              /* it has a ".." segment */
    bool has_unclear_segments; /* servers disagree on what its segments are, and so on what ".." removes */
};

static bool is_letter(char c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

static struct hr_span skip_authority(struct hr_span target)
{
    size_t i = 0;
    while (i < target.bytes && is_letter(target.at[i])) {
        i++;
    }
    if (i == 0 || target.bytes - i < 3 || memcmp(target.at + i, "://", 3) != 0) {
        return target;
    }
    for (i += 3; i < target.bytes && target.at[i] != '/';) {
        i++;
    }
    return (struct hr_span){target.at + i, target.bytes - i};
}

struct hr_span hr_http_target_path(struct hr_span target)
{
    return skip_authority(hr_http_before(hr_http_before(target, '?'), '#'));
}

static bool is_separator(char c)
{
    return c == '/' || c == '\\';
}

static bool is_control(char c)
{
    return (unsigned char)c < ' ' || c == 0x7f;
}

/* After an encoded '%': takes the rest of an escape that was encoded twice, if its byte can spell a route. Other bytes
 * stay encoded once, as in a URL within a path. */
static bool take_again(struct hr_span *text, char *ret_byte)
{
    size_t i = 0;
    while (text->bytes - i >= 4 && memcmp(text->at + i, "25", 2) == 0) {
        i += 2;
    }
    if (text->bytes - i < 2 || hr_http_digit_of(text->at[i]) < 0 || hr_http_digit_of(text->at[i + 1]) < 0) {
        return false;
    }
    char c = (char)(hr_http_digit_of(text->at[i]) * 16 + hr_http_digit_of(text->at[i + 1]));
    if (!is_letter(c) && !is_separator(c) && (c < '0' || c > '9') && c != '-' && c != '.' && c != '_' && c != '~') {
        return false;
    }
    *text = (struct hr_span){text->at + i + 2, text->bytes - i - 2};
    *ret_byte = c;
    return true;
}

static void begin_segment(struct path *path)
{
    if (path->bytes < HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        path->at[path->bytes++] = '/';
    } else {
        path->dropped_segments++;
    }
}

static void add(struct path *path, char c)
{
    path->ends_in_control = is_control(c);
    if (path->segment_bytes++ == 0) {
        path->has_control |= is_control(c);
        begin_segment(path);
    }
    path->segment_dots += c == '.';
    if (path->bytes < HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        path->at[path->bytes++] = c;
    }
}

static void remove_segment(struct path *path)
{
    if (path->dropped_segments > 0) {
        path->dropped_segments--;
        return;
    }
    while (path->bytes > 0 && path->at[path->bytes - 1] != '/') {
        path->bytes--;
    }
    path->bytes -= path->bytes > 0;
}

/* "." removes itself, ".." also the segment before it. True: the segment was a name, and stays. */
static bool end_segment(struct path *path)
{
    bool is_name = path->segment_bytes > (path->keeps_dots ? 1 : 2) || path->segment_dots < path->segment_bytes;
    for (size_t i = 0; !is_name && i < path->segment_dots; i++) {
        remove_segment(path);
    }
    path->goes_up |= path->segment_bytes == 2 && path->segment_dots == 2;
    path->has_unclear_segments |= !is_name && path->in_parameters;
    path->has_control |= path->ends_in_control;
    path->segment_bytes = path->segment_dots = 0;
    path->in_parameters = false;
    return is_name;
}

static struct hr_span value_in(struct hr_span bytes, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    struct hr_span value = hr_attribute_text(bytes, room);
    memmove(room, value.at, value.bytes);
    return (struct hr_span){room, value.bytes};
}

static void read_byte(struct path *path, struct hr_span *left)
{
    const char raw = left->at[0];
    const size_t bytes = left->bytes;
    char c = hr_http_take(left);
    if (c == '%' && bytes - left->bytes == 3 && take_again(left, &c)) {
        path->has_unclear_segments = true;
    }
    path->has_control |= is_control(raw) || c == '\0';
    path->in_parameters |= raw == ';';
    if (is_separator(c)) {
        path->has_split_parameters |= raw != '/' && path->in_parameters;
        path->has_unclear_segments |= raw != '/' || (path->segment_bytes == 0 && path->bytes > 0);
        end_segment(path);
    } else if (!path->in_parameters) {
        add(path, c);
    }
}

static void read_path(struct path *path, struct hr_span target)
{
    for (struct hr_span left = hr_http_target_path(target); left.bytes > 0;) {
        read_byte(path, &left);
    }
    if (!end_segment(path)) {
        begin_segment(path);
    }
}

struct hr_span hr_http_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct path path = {.at = decoded};
    read_path(&path, target);
    return value_in((struct hr_span){decoded, path.bytes}, room);
}

struct hr_span hr_http_other_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct path path = {.at = decoded, .keeps_dots = true};
    read_path(&path, target);
    return value_in((struct hr_span){decoded, path.goes_up ? path.bytes : 0}, room);
}

bool hr_http_path_is_clear(struct hr_span target, struct hr_fault *ret_fault)
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct path path = {.at = decoded};
    read_path(&path, target);
    const char *cause = path.has_control            ? "a control character"
                        : path.has_split_parameters ? "an encoded slash or a backslash after a semicolon"
                        : path.goes_up && path.has_unclear_segments
                            ? "\"..\" and segments that servers split differently"
                            : NULL;
    if (cause != NULL) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the path has ");
        hr_fault_add(ret_fault, cause);
    }
    return cause == NULL;
}

struct hr_span hr_http_literal_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    size_t bytes = 0;
    for (struct hr_span left = hr_http_target_path(target); left.bytes > 0 && bytes < sizeof(decoded);) {
        const struct hr_span before = left;
        char c = hr_http_take(&left);
        if (is_separator(c)) { /* its escape stays */
            c = before.at[0];
            left = (struct hr_span){before.at + 1, before.bytes - 1};
        }
        decoded[bytes++] = c;
    }
    return value_in(bytes > 0 ? (struct hr_span){decoded, bytes} : HR_SPAN("/"), room);
}

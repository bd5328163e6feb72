#include "node/door/common/path.h"

#include "node/door/common/value.h"

/* The path so far. Bytes beyond the room are dropped, but their segments are counted, so that ".." still removes the
 * right ones: padding cannot hide what a path ends in. */
struct path {
    char *at;
    size_t bytes;
    size_t dropped_segments;
    size_t segment_bytes; /* of the current one, dropped bytes included */
    size_t segment_dots;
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

static int digit_of(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

/* Takes one byte or one escape from the text, which is not empty. A malformed escape stands for itself. */
static char take(struct hr_span *text)
{
    const char *at = text->at;
    bool is_escape = at[0] == '%' && text->bytes >= 3 && digit_of(at[1]) >= 0 && digit_of(at[2]) >= 0;
    size_t taken = is_escape ? 3 : 1;
    *text = (struct hr_span){at + taken, text->bytes - taken};
    return is_escape ? (char)(digit_of(at[1]) * 16 + digit_of(at[2])) : at[0];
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
    if (path->segment_bytes++ == 0) {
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
    bool is_name = path->segment_bytes > 2 || path->segment_dots < path->segment_bytes;
    for (size_t i = 0; !is_name && i < path->segment_dots; i++) {
        remove_segment(path);
    }
    path->segment_bytes = path->segment_dots = 0;
    return is_name;
}

struct hr_span hr_http_path(struct hr_span target, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    char decoded[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct path path = {.at = decoded};
    bool in_parameters = false;
    for (struct hr_span left = hr_http_target_path(target); left.bytes > 0;) {
        in_parameters |= left.at[0] == ';';
        char c = take(&left);
        if (c == '/' || c == '\\') {
            end_segment(&path);
            in_parameters = false;
        } else if (!in_parameters) {
            add(&path, c);
        }
    }
    if (!end_segment(&path)) {
        begin_segment(&path);
    }
    struct hr_span value = hr_http_value((struct hr_span){decoded, path.bytes}, room);
    memmove(room, value.at, value.bytes);
    return (struct hr_span){room, value.bytes};
}

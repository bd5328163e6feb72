#include <ctype.h>

#include "node/door/resp/resp.h"

#define LOCALS_MAX 8

struct reader {
    struct hr_span rest, token; /* the token is empty at the end */
    uint32_t local_count;
    struct {
        struct hr_span name;
        struct hr_script_value value;
    } locals[LOCALS_MAX];
};

static bool is_name_byte(char byte)
{
    return isalnum((unsigned char)byte) || byte == '_';
}

/* A long comment, "--[[", is not skipped: it may end within a line. */
static const char *skip_blanks(const char *at, const char *end)
{
    bool in_comment = false;
    for (; at < end; at++) {
        bool has_dashes = end - at >= 2 && at[0] == '-' && at[1] == '-' && (end - at == 2 || at[2] != '[');
        in_comment = (in_comment || has_dashes) && *at != '\n' && *at != '\r';
        if (!in_comment && !isspace((unsigned char)*at)) {
            break;
        }
    }
    return at;
}

/* A token is a name, a number, a string with its quotes, or any other byte. */
static void advance(struct reader *reader)
{
    const char *end = reader->rest.at + reader->rest.bytes;
    const char *start = skip_blanks(reader->rest.at, end), *at = start < end ? start + 1 : end;
    if (start < end && (*start == '\'' || *start == '"')) {
        const char *quote = memchr(at, *start, (size_t)(end - at));
        if (quote != NULL) {
            at = quote + 1;
        }
    }
    while (at < end && (is_name_byte(*start) || *start == '-') && is_name_byte(*at)) {
        at++;
    }
    reader->token = (struct hr_span){start, (size_t)(at - start)};
    reader->rest = (struct hr_span){at, (size_t)(end - at)};
}

static bool take_if(struct reader *reader, bool is_wanted)
{
    if (is_wanted) {
        advance(reader);
    }
    return is_wanted;
}

static bool take(struct reader *reader, const char *token)
{
    return take_if(reader, hr_span_equal(reader->token, hr_span_of(token)));
}

static bool take_integer(struct reader *reader, int64_t *ret_integer)
{
    return take_if(reader, hr_resp_integer(reader->token, ret_integer));
}

static bool take_plain_value(struct reader *reader, struct hr_script_value *value)
{
    for (uint32_t i = reader->local_count; i-- > 0;) {
        if (take_if(reader, hr_span_equal(reader->token, reader->locals[i].name))) {
            *value = reader->locals[i].value;
            return true;
        }
    }
    value->source = take(reader, "KEYS") ? HR_SCRIPT_KEYS : take(reader, "ARGV") ? HR_SCRIPT_ARGV : HR_SCRIPT_INTEGER;
    if (value->source == HR_SCRIPT_INTEGER) {
        return take_integer(reader, &value->number);
    }
    return take(reader, "[") && take_integer(reader, &value->number) && value->number >= 1 && take(reader, "]");
}

static bool take_value(struct reader *reader, struct hr_script_value *value)
{
    if (take(reader, "tonumber")) {
        return take(reader, "(") && take_plain_value(reader, value) && take(reader, ")");
    }
    return take_plain_value(reader, value);
}

static bool take_local(struct reader *reader)
{
    struct hr_span name = reader->token;
    bool is_name = name.bytes > 0 && is_name_byte(name.at[0]) && !isdigit((unsigned char)name.at[0]);
    if (reader->local_count == LOCALS_MAX || !take_if(reader, is_name) || !take(reader, "=") ||
        !take_value(reader, &reader->locals[reader->local_count].value)) {
        return false;
    }
    reader->locals[reader->local_count++].name = name;
    (void)take(reader, ";");
    return true;
}

static bool take_call(struct reader *reader)
{
    return take(reader, "return") && take(reader, "redis") && take(reader, ".") &&
           (take(reader, "call") || take(reader, "pcall")) && take(reader, "(") &&
           take_if(reader, hr_resp_is(reader->token, "'CL.THROTTLE'") || hr_resp_is(reader->token, "\"CL.THROTTLE\""));
}

static bool take_argument(struct reader *reader, struct hr_script *script)
{
    if (take(reader, "unpack")) {
        script->unpacks_argv = true;
        return take(reader, "(") && take(reader, "ARGV") && take(reader, ")");
    }
    if (script->count == HR_THROTTLE_ARGUMENTS_MAX) {
        return false;
    }
    return take_value(reader, &script->values[script->count++]);
}

bool hr_script_read(struct hr_span text, struct hr_script *ret_script)
{
    struct reader reader = {.rest = text};
    struct hr_script script = {0};
    bool is_read = true;
    advance(&reader);
    while (is_read && take(&reader, "local")) {
        is_read = take_local(&reader);
    }
    is_read = is_read && take_call(&reader);
    while (is_read && !script.unpacks_argv && take(&reader, ",")) {
        is_read = take_argument(&reader, &script);
    }
    is_read = is_read && take(&reader, ")");
    (void)take(&reader, ";");
    if (!is_read || reader.token.bytes > 0) {
        return false;
    }
    *ret_script = script;
    return true;
}

#include "cli/gateway/template.h"

#include <string.h>

struct scope {
    const struct hr_template_value *values;
    const struct scope *outer;
    const char *text_start; /* of the whole template */
};

struct tag {
    char kind; /* '#', '^' or '/'; 0 for a value */
    struct hr_span name;
    const char *start, *end;
};

/* The first tag from `at` on. One that does not end has an empty name. */
static bool find_tag(const struct scope *scope, const char *at, const char *end, struct tag *ret_tag)
{
    const char *start = memmem(at, (size_t)(end - at), "{{", 2);
    if (start == NULL) {
        return false;
    }
    while (end - start > 2 && start[2] == '{') {
        start++;
    }

    struct tag tag = {.name = {start + 2, 0}, .start = start, .end = end};
    const char *close = memmem(start, (size_t)(end - start), "}}", 2);
    if (close != NULL) {
        if (start[2] == '#' || start[2] == '^' || start[2] == '/') {
            tag.kind = *tag.name.at++;
        }
        tag.name.bytes = (size_t)(close - tag.name.at);
        tag.end = close + 2;
    }
    const bool starts_line = start == scope->text_start || start[-1] == '\n';
    if (tag.kind != 0 && starts_line && tag.end < end && *tag.end == '\n') {
        tag.end++;
    }
    *ret_tag = tag;
    return true;
}

static bool find_closing(const struct scope *scope, const struct tag *opening, const char *end, struct tag *ret_tag)
{
    for (struct tag tag = *opening; find_tag(scope, tag.end, end, &tag);) {
        if (tag.kind == '/' && hr_span_equal(tag.name, opening->name)) {
            *ret_tag = tag;
            return true;
        }
    }
    return false;
}

static const struct hr_template_value *find_name(const struct scope *scope, struct hr_span name)
{
    for (; scope != NULL; scope = scope->outer) {
        for (const struct hr_template_value *value = scope->values; value->name != NULL; value++) {
            if (hr_span_equal(name, hr_span_of(value->name))) {
                return value;
            }
        }
    }
    return NULL;
}

static const struct hr_template_value *find_value(const struct scope *scope, struct hr_span path)
{
    const char *dot = memchr(path.at, '.', path.bytes);
    if (dot == NULL) {
        return find_name(scope, path);
    }
    const size_t bytes = (size_t)(dot - path.at);
    const struct hr_template_value *list = find_name(scope, (struct hr_span){path.at, bytes});
    if (list == NULL || list->items == NULL || list->number == 0) {
        return NULL;
    }
    return find_name(&(struct scope){.values = list->items[0]}, (struct hr_span){dot + 1, path.bytes - bytes - 1});
}

static void print_value(const struct hr_template_value *value, FILE *out)
{
    if (value->text != NULL) {
        (void)fputs(value->text, out);
    } else {
        (void)fprintf(out, "%u", value->number);
    }
}

static uint32_t repetitions(const struct tag *section, const struct hr_template_value *value)
{
    if (section->kind == '^') {
        return value->number == 0;
    }
    return value->items != NULL ? value->number : value->number != 0;
}

/* Goes no deeper than there are names. NOLINTNEXTLINE(misc-no-recursion) */
static bool print_part(const struct scope *scope, const char *at, const char *end, FILE *out)
{
    for (struct tag tag, closing; find_tag(scope, at, end, &tag);) {
        (void)fwrite(at, 1, (size_t)(tag.start - at), out);
        const struct hr_template_value *value = find_value(scope, tag.name);
        if (value == NULL || tag.kind == '/') {
            return false;
        }
        if (tag.kind == 0) {
            print_value(value, out);
            at = tag.end;
            continue;
        }

        if (!find_closing(scope, &tag, end, &closing)) {
            return false;
        }
        for (uint32_t i = 0; i < repetitions(&tag, value); i++) {
            const bool is_item = tag.kind == '#' && value->items != NULL;
            const struct scope inner = {is_item ? value->items[i] : scope->values, scope, scope->text_start};
            if (!print_part(&inner, tag.end, closing.start, out)) {
                return false;
            }
        }
        at = closing.end;
    }
    (void)fwrite(at, 1, (size_t)(end - at), out);
    return true;
}

bool hr_template_print(struct hr_span text, const struct hr_template_value *values, FILE *out)
{
    return text.bytes == 0 || print_part(&(struct scope){values, NULL, text.at}, text.at, text.at + text.bytes, out);
}

#include "node/config/doc/env_doc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/text/file_bytes.h"

/* In {name: ${NAME}} YAML would take the reference's braces for a map. While it parses, they are hidden behind the
 * noncharacters U+FDD0 and U+FDD1, which Unicode reserves for such internal use. Each takes one column, as a brace. */
#define HIDDEN_OPEN "\xef\xb7\x90"
#define HIDDEN_CLOSE "\xef\xb7\x91"
#define HIDDEN_BYTES 3

static bool starts_with(struct hr_span text, const char *prefix)
{
    return text.bytes >= strlen(prefix) && memcmp(text.at, prefix, strlen(prefix)) == 0;
}

static struct hr_span after(struct hr_span text, size_t bytes)
{
    return (struct hr_span){text.at + bytes, text.bytes - bytes};
}

static bool contains(struct hr_span text, const char *part)
{
    return text.bytes > 0 && memmem(text.at, text.bytes, part, strlen(part)) != NULL;
}

/* Closes a stream of open_memstream. False: memory ran out. */
static bool close_stream(FILE *out)
{
    bool is_whole = out != NULL && ferror(out) == 0;
    return out != NULL && fclose(out) == 0 && is_whole;
}

/* --- before parsing --- */

/* The place of the brace that ends the reference at the start of the text; 0: there is none to hide. */
static size_t find_close(struct hr_span text)
{
    size_t at = strlen("${");
    if (!starts_with(text, "${")) {
        return 0;
    }
    while (at < text.bytes && strchr("{}\"'\r\n", text.at[at]) == NULL) {
        at++;
    }
    return at < text.bytes && text.at[at] == '}' ? at : 0;
}

static void write_hidden(struct hr_span text, FILE *out)
{
    while (text.bytes > 0) {
        size_t close = find_close(text);
        if (close == 0) {
            (void)fputc(text.at[0], out); /* close_stream notices a failure */
        } else {
            (void)fprintf(out, "$" HIDDEN_OPEN "%.*s" HIDDEN_CLOSE, (int)close - 2, text.at + 2);
        }
        text = after(text, close + 1);
    }
}

/* --- in each scalar --- */

/* In place. Returns the new length. */
static size_t restore_braces(char *text, size_t bytes)
{
    size_t used = 0;
    for (size_t at = 0; at < bytes; used++) {
        const struct hr_span rest = {text + at, bytes - at};
        bool is_open = starts_with(rest, HIDDEN_OPEN);
        if (is_open || starts_with(rest, HIDDEN_CLOSE)) {
            text[used] = is_open ? '{' : '}';
            at += HIDDEN_BYTES;
        } else {
            text[used] = text[at++];
        }
    }
    return used;
}

struct reference {
    char name[HR_ENV_NAME_BYTES_MAX + 1];
    bool has_default;
    struct hr_span fallback;
    size_t bytes; /* from $ to } */
};

static size_t name_length(struct hr_span text)
{
    size_t bytes = 0;
    for (; bytes < text.bytes; bytes++) {
        char c = text.at[bytes];
        if (c != '_' && !(c >= 'A' && c <= 'Z') && !(c >= 'a' && c <= 'z') && !(bytes > 0 && c >= '0' && c <= '9')) {
            break;
        }
    }
    return bytes;
}

/* False: the text does not start with a reference. */
static bool parse_reference(struct hr_span text, struct reference *ret_reference)
{
    const char *close = starts_with(text, "${") ? memchr(text.at, '}', text.bytes) : NULL;
    if (close == NULL) {
        return false;
    }
    const struct hr_span inner = {text.at + 2, (size_t)(close - text.at) - 2};
    size_t name_bytes = name_length(inner);
    const struct hr_span rest = after(inner, name_bytes);
    if (name_bytes == 0 || name_bytes > HR_ENV_NAME_BYTES_MAX || (rest.bytes > 0 && !starts_with(rest, ":-"))) {
        return false;
    }
    *ret_reference = (struct reference){
        .has_default = rest.bytes > 0, .fallback = after(rest, rest.bytes > 0 ? 2 : 0), .bytes = inner.bytes + 3};
    memcpy(ret_reference->name, inner.at, name_bytes);
    return true;
}

static bool write_value(const struct reference *reference, FILE *out, struct hr_problem *problem)
{
    const char *value = getenv(reference->name);
    if (contains(reference->fallback, "${")) {
        hr_problem_what(problem, "the default of %s cannot refer to another variable", reference->name);
        return false;
    }
    if (value == NULL && !reference->has_default) {
        hr_problem_what(problem, "the environment variable %s is not set; set it, or write ${%s:-DEFAULT}",
                        reference->name, reference->name);
        return false;
    }
    const struct hr_span text = value == NULL || value[0] == '\0' ? reference->fallback : hr_span_of(value);
    if ((size_t)ftell(out) + text.bytes > HR_ENV_SCALAR_BYTES_MAX) {
        hr_problem_what(problem, "with %s the value is longer than %d bytes", reference->name, HR_ENV_SCALAR_BYTES_MAX);
        return false;
    }
    (void)fwrite(text.at, 1, text.bytes, out); /* close_stream notices a failure */
    return true;
}

static bool write_expanded(struct hr_span text, FILE *out, struct hr_problem *problem)
{
    while (text.bytes > 0) {
        struct reference reference;
        if (starts_with(text, "$${")) {
            (void)fputs("${", out);
            text = after(text, strlen("$${"));
        } else if (!parse_reference(text, &reference)) {
            (void)fputc(text.at[0], out);
            text = after(text, 1);
        } else if (write_value(&reference, out, problem)) {
            text = after(text, reference.bytes);
        } else {
            return false;
        }
    }
    return true;
}

/* An hr_doc_rewrite. */
static bool expand_scalar(struct hr_doc_raw *scalar, struct hr_problem *problem)
{
    scalar->bytes = restore_braces(scalar->text, scalar->bytes);
    const struct hr_span text = {scalar->text, scalar->bytes};
    if (!contains(text, "${")) {
        return true;
    }
    struct hr_doc_raw expanded = {.is_plain = false}; /* so a value such as "null" or "<<" is only text */
    FILE *out = open_memstream(&expanded.text, &expanded.bytes);
    bool is_expanded = out == NULL || write_expanded(text, out, problem);
    if (!close_stream(out)) {
        hr_problem_what(problem, "not enough memory to read the file");
        is_expanded = false;
    }
    free(is_expanded ? scalar->text : expanded.text);
    if (is_expanded) {
        *scalar = expanded;
    }
    return is_expanded;
}

/* An hr_doc_rewrite. */
static bool keep_scalar(struct hr_doc_raw *scalar, struct hr_problem *problem)
{
    (void)problem;
    scalar->bytes = restore_braces(scalar->text, scalar->bytes);
    return true;
}

/* --- the whole --- */

static struct hr_doc *parse(struct hr_span text, const char *path, hr_doc_rewrite *rewrite, struct hr_problem *problem)
{
    struct hr_file_bytes hidden = {NULL, 0};
    struct hr_doc *doc = NULL;
    FILE *out = open_memstream(&hidden.at, &hidden.bytes);
    if (out != NULL) {
        write_hidden(text, out);
    }
    if (close_stream(out)) {
        doc = hr_doc_parse_rewriting((struct hr_span){hidden.at, hidden.bytes}, path, rewrite, problem);
    } else {
        (void)hr_problem_set(problem, path, "not enough memory to read the file");
    }
    free(hidden.at);
    return doc;
}

static struct hr_doc *load(const char *path, hr_doc_rewrite *rewrite, struct hr_problem *problem)
{
    struct hr_file_bytes file;
    if (!hr_file_read(path, HR_DOC_BYTES_MAX, &file, problem)) {
        return NULL;
    }
    struct hr_doc *doc = parse((struct hr_span){file.at, file.bytes}, path, rewrite, problem);
    free(file.at);
    return doc;
}

struct hr_doc *hr_env_doc_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    return parse(text, path, expand_scalar, ret_problem);
}

struct hr_doc *hr_env_doc_load(const char *path, struct hr_problem *ret_problem)
{
    return load(path, expand_scalar, ret_problem);
}

struct hr_doc *hr_env_doc_load_unexpanded(const char *path, struct hr_problem *ret_problem)
{
    return load(path, keep_scalar, ret_problem);
}

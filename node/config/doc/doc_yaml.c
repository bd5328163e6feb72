#include "node/config/doc/doc_yaml.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/utf8.h"
#include "node/text/file_bytes.h"
#include "node/text/suggestion.h"

#define NODES_COUNT_FIRST 16 /* each limit that was put keeps a document of its own */
#define NO_BREAK_SPACE "\xc2\xa0"
#define ANCHORS_MAX 1024
#define MERGED_KEYS_MAX 64
#define TAG_DIRECTIVES_MAX 64
#define SHOWN_BYTES_MAX 64  /* of the input in a message: leaves room for the rest of it */
#define NAMES_BYTES_MAX 408 /* of a list of expected words in a message */

struct node {
    uint8_t kind; /* enum hr_doc_kind */
    bool is_plain;
    bool is_copy;          /* made by an alias or a merge: it shares text and children with the original */
    uint32_t line, column; /* from 1 */
    uint32_t count;        /* items or pairs */
    hr_doc_node first;     /* item or key of a list or map */
    hr_doc_node next;      /* item or key beside this one */
    hr_doc_node value;     /* of a key */
    uint32_t text_bytes;
    char *text; /* owned unless is_copy; NULL for a list or map */
};

struct hr_doc {
    char *path;
    struct node *nodes; /* [0] is not used, so that 0 can name no node */
    uint32_t node_count, node_room;
};

/* How much a value stands for with its aliases expanded. A few nested aliases could stand for a billion values. */
struct extent {
    uint64_t values, bytes;
    uint32_t depth;
};

struct anchor {
    char *name;
    hr_doc_node node;
    struct extent extent; /* zero until the value has ended */
};

/* A list or map whose end has not come yet. */
struct level {
    hr_doc_node node;
    hr_doc_node last; /* item or key */
    bool is_value_due;
    struct extent extent;  /* so far */
    struct anchor *anchor; /* or NULL */
};

struct builder {
    struct hr_doc *doc;
    struct hr_problem *problem;
    struct hr_span text;
    hr_doc_rewrite *rewrite; /* or NULL */
    yaml_parser_t parser;
    uint32_t depth, depth_max, document_count;
    yaml_mark_t document_start;
    struct level levels[HR_DOC_DEEP_MAX];
    uint32_t anchor_count;
    struct anchor anchors[ANCHORS_MAX];
};

static const struct node *node_of(const struct hr_doc *doc, hr_doc_node node)
{
    return &doc->nodes[node];
}

/* Problems. */

static bool fault_at(const struct hr_doc *doc, size_t line, size_t column, struct hr_problem *problem)
{
    hr_problem_where(problem, "%s:%zu:%zu", doc->path, line, column);
    return false;
}

static bool fault_at_mark(const struct builder *builder, yaml_mark_t mark)
{
    return fault_at(builder->doc, mark.line + 1, mark.column + 1, builder->problem);
}

void hr_doc_where(const struct hr_doc *doc, hr_doc_node node, struct hr_problem *ret_problem)
{
    (void)fault_at(doc, node_of(doc, node)->line, node_of(doc, node)->column, ret_problem);
}

bool hr_doc_fault(const struct hr_doc *doc, hr_doc_node node, struct hr_problem *ret_problem, const char *format, ...)
{
    char what[sizeof(ret_problem->what)];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof(what), format, args); /* a cut line is still a line */
    va_end(args);
    hr_problem_what(ret_problem, "%s", what);
    hr_doc_where(doc, node, ret_problem);
    return false;
}

/* Cut between characters: never before a continuation byte of UTF-8. */
int hr_doc_shown(struct hr_span text)
{
    size_t bytes = SHOWN_BYTES_MAX;
    if (text.bytes <= bytes) {
        return (int)text.bytes;
    }
    while (bytes > 0 && ((unsigned char)text.at[bytes] & 0xc0) == 0x80) {
        bytes--;
    }
    return (int)bytes;
}

/* The reader of raw bytes counts them, not lines. Continuation bytes of UTF-8 make no column. */
static bool fault_at_byte(const struct builder *builder, size_t offset)
{
    size_t line = 1, column = 1;
    for (size_t i = 0; i < offset && i < builder->text.bytes; i++) {
        unsigned char byte = (unsigned char)builder->text.at[i];
        if (byte == '\n') {
            line++;
            column = 1;
        } else if ((byte & 0xc0) != 0x80) {
            column++;
        }
    }
    return fault_at(builder->doc, line, column, builder->problem);
}

static struct hr_span line_at(struct hr_span text, size_t number)
{
    const char *at = text.at, *end = text.at + text.bytes;
    for (size_t line = 0; at < end; line++) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        if (line == number) {
            return (struct hr_span){at, (size_t)((stop == NULL ? end : stop) - at)};
        }
        at = stop == NULL ? end : stop + 1;
    }
    return HR_SPAN("");
}

static bool has_no_break_space(struct hr_span text)
{
    return memmem(text.at, text.bytes, NO_BREAK_SPACE, sizeof(NO_BREAK_SPACE) - 1) != NULL;
}

/* What pasted text brings along, and libyaml's messages do not name. NULL: none of it is at the mark. A key with a
 * no-break space after it is noticed only on the next line. */
static const char *cause_at(struct hr_span text, yaml_mark_t mark)
{
    struct hr_span line = line_at(text, mark.line);
    size_t indent = 0;
    while (indent < line.bytes && line.at[indent] == ' ') {
        indent++;
    }
    if (indent < line.bytes && line.at[indent] == '\t') {
        return "a tab where YAML wants spaces";
    }
    if (line.bytes >= 3 && HR_SPAN_IS(line, "```")) {
        return "a Markdown code fence; remove this line";
    }
    if (has_no_break_space(line) || (mark.line > 0 && has_no_break_space(line_at(text, mark.line - 1)))) {
        return "a no-break space where YAML wants a plain one";
    }
    return NULL;
}

static bool fault_of_parser(struct builder *builder)
{
    const yaml_parser_t *parser = &builder->parser;
    const char *problem = parser->problem == NULL ? "no reason is known" : parser->problem;
    if (parser->error == YAML_MEMORY_ERROR) {
        hr_problem_what(builder->problem, "not enough memory to read the file");
        return fault_at_byte(builder, 0);
    }
    if (parser->error == YAML_READER_ERROR) {
        hr_problem_what(builder->problem, "not valid YAML: %s", problem);
        return fault_at_byte(builder, parser->problem_offset);
    }
    const char *cause = cause_at(builder->text, parser->problem_mark);
    if (cause != NULL) {
        hr_problem_what(builder->problem, "not valid YAML: %s", cause);
    } else {
        hr_problem_what(builder->problem, "not valid YAML: %s%s%s", problem, parser->context == NULL ? "" : " ",
                        parser->context == NULL ? "" : parser->context);
    }
    return fault_at_mark(builder, parser->problem_mark);
}

/* Building: one event of the parser after the other, each held against the bounds before anything is kept of it. */

static bool grow(struct hr_doc *doc)
{
    if (doc->node_count < doc->node_room) {
        return true;
    }
    uint32_t room = doc->node_room == 0 ? NODES_COUNT_FIRST : doc->node_room * 2;
    struct node *nodes = realloc(doc->nodes, room * sizeof(*nodes));
    if (nodes == NULL) {
        return false;
    }
    doc->nodes = nodes;
    doc->node_room = room;
    return true;
}

static bool node_new(struct builder *builder, const yaml_event_t *event, enum hr_doc_kind kind, hr_doc_node *ret_node)
{
    struct hr_doc *doc = builder->doc;
    if (doc->node_count > HR_DOC_NODES_MAX) {
        hr_problem_what(builder->problem, "the file has more than %d values", HR_DOC_NODES_MAX);
        return fault_at_mark(builder, event->start_mark);
    }
    if (!grow(doc)) {
        hr_problem_what(builder->problem, "not enough memory to read the file");
        return fault_at_mark(builder, event->start_mark);
    }
    *ret_node = doc->node_count++;
    doc->nodes[*ret_node] = (struct node){.kind = (uint8_t)kind,
                                          .line = (uint32_t)event->start_mark.line + 1,
                                          .column = (uint32_t)event->start_mark.column + 1};
    return true;
}

static bool add_to_map(struct builder *builder, struct level *level, hr_doc_node node)
{
    struct node *nodes = builder->doc->nodes;
    if (level->is_value_due) {
        nodes[level->last].value = node;
        level->is_value_due = false;
        return true;
    }
    if (nodes[node].kind != HR_DOC_SCALAR) {
        return hr_doc_fault(builder->doc, node, builder->problem, "a key must be text");
    }
    level->is_value_due = true;
    return true;
}

/* Hangs a new node under the list or map that is open. */
static bool add(struct builder *builder, hr_doc_node node)
{
    if (builder->depth == 0) {
        return true; /* the root */
    }
    struct level *level = &builder->levels[builder->depth - 1];
    struct node *nodes = builder->doc->nodes;
    if (nodes[level->node].kind == HR_DOC_MAP) {
        bool is_value = level->is_value_due;
        if (!add_to_map(builder, level, node)) {
            return false;
        }
        if (is_value) {
            return true;
        }
    }
    if (level->last == 0) {
        nodes[level->node].first = node;
    } else {
        nodes[level->last].next = node;
    }
    level->last = node;
    nodes[level->node].count++;
    return true;
}

/* Takes the anchor's name out of the event. *ret_anchor is NULL if there is none. */
static bool add_anchor(struct builder *builder, yaml_char_t **name, hr_doc_node node, struct anchor **ret_anchor)
{
    *ret_anchor = NULL;
    if (*name == NULL) {
        return true;
    }
    if (builder->anchor_count == ANCHORS_MAX) {
        return hr_doc_fault(builder->doc, node, builder->problem, "the file has more than %d anchors", ANCHORS_MAX);
    }
    *ret_anchor = &builder->anchors[builder->anchor_count++];
    **ret_anchor = (struct anchor){.name = (char *)*name, .node = node};
    *name = NULL;
    return true;
}

/* A value has ended: it counts towards the list or map around it. */
static bool end_value(struct builder *builder, hr_doc_node node, struct extent extent, struct anchor *anchor)
{
    if (anchor != NULL) {
        anchor->extent = extent;
    }
    if (builder->depth == 0) {
        return true;
    }
    struct extent *sum = &builder->levels[builder->depth - 1].extent;
    sum->values += extent.values;
    sum->bytes += extent.bytes;
    if (extent.depth >= sum->depth) {
        sum->depth = extent.depth + 1;
    }
    if (sum->values > HR_DOC_NODES_MAX || sum->bytes > 2 * (uint64_t)HR_DOC_BYTES_MAX ||
        builder->depth + extent.depth > builder->depth_max) {
        return hr_doc_fault(builder->doc, node, builder->problem, "aliases make the file too large or too deep");
    }
    return true;
}

/* Adds a copy to the open list or map. Problems with it are reported at the original. */
static bool add_copy(struct builder *builder, const yaml_event_t *event, hr_doc_node original)
{
    hr_doc_node node;
    if (!node_new(builder, event, HR_DOC_SCALAR, &node)) {
        return false;
    }
    struct node *copy = &builder->doc->nodes[node];
    *copy = builder->doc->nodes[original];
    copy->is_copy = true;
    copy->next = copy->value = 0;
    return add(builder, node);
}

static bool on_alias(struct builder *builder, const yaml_event_t *event)
{
    const char *name = (const char *)event->data.alias.anchor;
    for (uint32_t i = builder->anchor_count; i-- > 0;) {
        const struct anchor *anchor = &builder->anchors[i];
        if (anchor->extent.values > 0 && strcmp(anchor->name, name) == 0) {
            return add_copy(builder, event, anchor->node) && end_value(builder, anchor->node, anchor->extent, NULL);
        }
    }
    hr_problem_what(builder->problem, "the alias *%.*s has no complete anchor before it; quote it if it is a pattern",
                    hr_doc_shown(hr_span_of(name)), name);
    return fault_at_mark(builder, event->start_mark);
}

static bool has_key(const struct hr_doc *doc, hr_doc_node map, struct hr_span text)
{
    hr_doc_node key = hr_doc_first(doc, map);
    while (key != 0 && !hr_span_equal(hr_doc_text(doc, key), text)) {
        key = hr_doc_next(doc, key);
    }
    return key != 0;
}

/* Adds to the open map those pairs of `source` whose keys it does not have yet. */
static bool merge(struct builder *builder, const yaml_event_t *event, hr_doc_node map, hr_doc_node source)
{
    const struct hr_doc *doc = builder->doc;
    if (hr_doc_kind(doc, source) != HR_DOC_MAP) {
        return hr_doc_fault(doc, source, builder->problem, "<< takes a map or a list of maps");
    }
    for (hr_doc_node key = hr_doc_first(doc, source); key != 0; key = hr_doc_next(doc, key)) {
        if (hr_doc_count(doc, map) > MERGED_KEYS_MAX) {
            return hr_doc_fault(doc, map, builder->problem, "a map with << may have at most %d keys", MERGED_KEYS_MAX);
        }
        if (!has_key(doc, map, hr_doc_text(doc, key)) &&
            !(add_copy(builder, event, key) && add_copy(builder, event, hr_doc_value(doc, key)))) {
            return false;
        }
    }
    return true;
}

/* Removes the key << from a map, and returns its value; 0: there is none. */
static hr_doc_node take_merge_key(struct hr_doc *doc, struct level *map)
{
    hr_doc_node before = 0;
    for (hr_doc_node *link = &doc->nodes[map->node].first; *link != 0; link = &doc->nodes[before].next) {
        const struct node *key = &doc->nodes[*link];
        if (key->is_plain && hr_span_equal(hr_doc_text(doc, *link), HR_SPAN("<<"))) {
            if (map->last == *link) {
                map->last = before;
            }
            doc->nodes[map->node].count--;
            *link = key->next;
            return key->value;
        }
        before = *link;
    }
    return 0;
}

static bool on_end(struct builder *builder, const yaml_event_t *event)
{
    struct level *level = &builder->levels[builder->depth - 1];
    hr_doc_node source = event->type == YAML_MAPPING_END_EVENT ? take_merge_key(builder->doc, level) : 0;
    if (source != 0 && hr_doc_kind(builder->doc, source) == HR_DOC_LIST) {
        source = hr_doc_first(builder->doc, source);
    }
    for (; source != 0; source = hr_doc_next(builder->doc, source)) {
        if (!merge(builder, event, level->node, source)) {
            return false;
        }
    }
    builder->depth--;
    return end_value(builder, level->node, level->extent, level->anchor);
}

static bool on_scalar(struct builder *builder, yaml_event_t *event)
{
    hr_doc_node node;
    if (!node_new(builder, event, HR_DOC_SCALAR, &node)) {
        return false;
    }
    struct hr_doc_raw raw = {(char *)event->data.scalar.value, event->data.scalar.length,
                             event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE};
    event->data.scalar.value = NULL; /* moved */
    bool is_good = builder->rewrite == NULL || builder->rewrite(&raw, builder->problem);
    struct node *scalar = &builder->doc->nodes[node];
    scalar->is_plain = raw.is_plain;
    scalar->text_bytes = (uint32_t)raw.bytes; /* of the order of the file's size */
    scalar->text = raw.text;
    if (!is_good) {
        return fault_at_mark(builder, event->start_mark);
    }
    struct anchor *anchor;
    return add(builder, node) && add_anchor(builder, &event->data.scalar.anchor, node, &anchor) &&
           end_value(builder, node, (struct extent){.values = 1, .bytes = scalar->text_bytes}, anchor);
}

static bool on_start(struct builder *builder, yaml_event_t *event, enum hr_doc_kind kind)
{
    if (builder->depth == builder->depth_max) {
        hr_problem_what(builder->problem, "lists and maps are nested deeper than %u", builder->depth_max);
        return fault_at_mark(builder, event->start_mark);
    }
    hr_doc_node node;
    if (!node_new(builder, event, kind, &node) || !add(builder, node)) {
        return false;
    }
    struct level *level = &builder->levels[builder->depth++];
    *level = (struct level){.node = node, .extent = {.values = 1, .depth = 1}};
    yaml_char_t **name = kind == HR_DOC_MAP ? &event->data.mapping_start.anchor : &event->data.sequence_start.anchor;
    return add_anchor(builder, name, node, &level->anchor);
}

/* Templates often end a file with `---`. Such a document holds one scalar that takes no room. */
static bool on_later_document(struct builder *builder, const yaml_event_t *event)
{
    bool is_empty = event->type == YAML_SCALAR_EVENT && event->start_mark.index == event->end_mark.index;
    if (is_empty || event->type == YAML_DOCUMENT_END_EVENT || event->type == YAML_STREAM_END_EVENT ||
        event->type == YAML_DOCUMENT_START_EVENT) {
        return true;
    }
    hr_problem_what(builder->problem, "a second YAML document begins here; a file holds one");
    return fault_at_mark(builder, builder->document_start);
}

static const yaml_char_t *tag_of(const yaml_event_t *event)
{
    switch ((int)event->type) {
    case YAML_SCALAR_EVENT:
        return event->data.scalar.tag;
    case YAML_SEQUENCE_START_EVENT:
        return event->data.sequence_start.tag;
    case YAML_MAPPING_START_EVENT:
        return event->data.mapping_start.tag;
    default:
        return NULL;
    }
}

static bool on_event(struct builder *builder, yaml_event_t *event)
{
    if (event->type == YAML_DOCUMENT_START_EVENT) {
        builder->document_count++;
        builder->document_start = event->start_mark;
    }
    if (builder->document_count > 1) {
        return on_later_document(builder, event);
    }
    if (tag_of(event) != NULL) {
        hr_problem_what(builder->problem, "YAML tags (!...) are not supported");
        return fault_at_mark(builder, event->start_mark);
    }
    switch ((int)event->type) {
    case YAML_ALIAS_EVENT:
        return on_alias(builder, event);
    case YAML_SCALAR_EVENT:
        return on_scalar(builder, event);
    case YAML_SEQUENCE_START_EVENT:
        return on_start(builder, event, HR_DOC_LIST);
    case YAML_MAPPING_START_EVENT:
        return on_start(builder, event, HR_DOC_MAP);
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT:
        return on_end(builder, event);
    default:
        return true;
    }
}

static bool build(struct builder *builder)
{
    for (;;) {
        yaml_event_t event;
        if (yaml_parser_parse(&builder->parser, &event) == 0) {
            return fault_of_parser(builder);
        }
        bool is_end = event.type == YAML_STREAM_END_EVENT;
        bool is_good = on_event(builder, &event);
        yaml_event_delete(&event);
        if (!is_good) {
            return false;
        }
        if (is_end) {
            break;
        }
    }
    if (builder->doc->node_count == 1 || hr_doc_is_null(builder->doc, hr_doc_root(builder->doc))) {
        hr_problem_what(builder->problem, "the file is empty");
        return fault_at_byte(builder, 0);
    }
    return true;
}

static struct hr_doc *doc_new(const char *path)
{
    struct hr_doc *doc = calloc(1, sizeof(*doc));
    if (doc == NULL) {
        return NULL;
    }
    doc->path = strdup(path);
    if (doc->path == NULL || !grow(doc)) {
        hr_doc_free(doc);
        return NULL;
    }
    doc->nodes[0] = (struct node){0};
    doc->node_count = 1;
    return doc;
}

static struct hr_doc *fail(struct hr_doc *doc, const char *path, struct hr_problem *ret_problem, const char *what)
{
    hr_problem_what(ret_problem, "%s", what);
    hr_problem_where(ret_problem, "%s", path);
    hr_doc_free(doc);
    return NULL;
}

/* libyaml compares each %TAG directive with all before it, and does so before it gives an event. A directive begins a
 * line, and the line breaks NEL, LS and PS end in a byte beyond ASCII. */
static bool has_too_many_directives(struct hr_span text)
{
    uint32_t count = 0;
    const char *end = text.at + text.bytes;
    for (const char *at = text.at; at < end && (at = memmem(at, (size_t)(end - at), "%TAG", 4)) != NULL; at++) {
        count += at == text.at || at[-1] == '\n' || at[-1] == '\r' || (unsigned char)at[-1] >= 0x80;
    }
    return count > TAG_DIRECTIVES_MAX;
}

static struct hr_doc *parse(struct hr_span text, const char *path, uint32_t depth_max, hr_doc_rewrite *rewrite,
                            struct hr_problem *ret_problem)
{
    if (text.bytes > HR_DOC_BYTES_MAX) {
        return fail(NULL, path, ret_problem, "the file is too long");
    }
    text = hr_utf8_skip_bom(text);
    if (has_too_many_directives(text)) {
        return fail(NULL, path, ret_problem, "the file has too many %TAG directives; YAML tags are not supported");
    }
    struct hr_doc *doc = doc_new(path);
    struct builder builder = {
        .doc = doc, .problem = ret_problem, .text = text, .rewrite = rewrite, .depth_max = depth_max};
    if (doc == NULL || yaml_parser_initialize(&builder.parser) == 0) {
        return fail(doc, path, ret_problem, "not enough memory to read the file");
    }
    /* Left to itself, libyaml would read UTF-16 too, and its offsets would no longer be ours. */
    yaml_parser_set_encoding(&builder.parser, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&builder.parser, (const unsigned char *)text.at, text.bytes);
    bool is_built = build(&builder);
    yaml_parser_delete(&builder.parser);
    for (uint32_t i = 0; i < builder.anchor_count; i++) {
        free(builder.anchors[i].name);
    }
    if (!is_built) {
        hr_doc_free(doc);
        return NULL;
    }
    return doc;
}

struct hr_doc *hr_doc_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    return parse(text, path, HR_DOC_DEPTH_MAX, NULL, ret_problem);
}

struct hr_doc *hr_doc_parse_rewriting(struct hr_span text, const char *path, hr_doc_rewrite *rewrite,
                                      struct hr_problem *ret_problem)
{
    return parse(text, path, HR_DOC_DEPTH_MAX, rewrite, ret_problem);
}

struct hr_doc *hr_doc_parse_deep(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    return parse(text, path, HR_DOC_DEEP_MAX, NULL, ret_problem);
}

struct hr_doc *hr_doc_load(const char *path, struct hr_problem *ret_problem)
{
    struct hr_file_bytes file;
    if (!hr_file_read(path, HR_DOC_BYTES_MAX, &file, ret_problem)) {
        return NULL;
    }
    struct hr_doc *doc = hr_doc_parse((struct hr_span){file.at, file.bytes}, path, ret_problem);
    free(file.at);
    return doc;
}

void hr_doc_free(struct hr_doc *doc)
{
    if (doc == NULL) {
        return;
    }
    for (uint32_t i = 1; i < doc->node_count; i++) {
        if (!doc->nodes[i].is_copy) {
            free(doc->nodes[i].text);
        }
    }
    free(doc->nodes);
    free(doc->path);
    free(doc);
}

/* Walking. */

hr_doc_node hr_doc_root(const struct hr_doc *doc)
{
    (void)doc; /* every doc that comes out of parse has one, and it came first */
    return 1;
}

enum hr_doc_kind hr_doc_kind(const struct hr_doc *doc, hr_doc_node node)
{
    return (enum hr_doc_kind)node_of(doc, node)->kind;
}

uint32_t hr_doc_count(const struct hr_doc *doc, hr_doc_node node)
{
    return node_of(doc, node)->count;
}

hr_doc_node hr_doc_first(const struct hr_doc *doc, hr_doc_node list_or_map)
{
    return node_of(doc, list_or_map)->first;
}

hr_doc_node hr_doc_next(const struct hr_doc *doc, hr_doc_node item_or_key)
{
    return node_of(doc, item_or_key)->next;
}

hr_doc_node hr_doc_value(const struct hr_doc *doc, hr_doc_node key)
{
    return node_of(doc, key)->value;
}

hr_doc_node hr_doc_find(const struct hr_doc *doc, hr_doc_node map, struct hr_span key)
{
    hr_doc_node at = map != 0 && hr_doc_kind(doc, map) == HR_DOC_MAP ? hr_doc_first(doc, map) : 0;
    while (at != 0 && !hr_span_equal(hr_doc_text(doc, at), key)) {
        at = hr_doc_next(doc, at);
    }
    return at == 0 ? 0 : hr_doc_value(doc, at);
}

uint32_t hr_doc_line(const struct hr_doc *doc, hr_doc_node node)
{
    return node_of(doc, node)->line;
}

struct hr_span hr_doc_text(const struct hr_doc *doc, hr_doc_node node)
{
    const struct node *scalar = node_of(doc, node);
    return scalar->text == NULL ? HR_SPAN("") : (struct hr_span){scalar->text, scalar->text_bytes};
}

bool hr_doc_is_plain(const struct hr_doc *doc, hr_doc_node node)
{
    return node_of(doc, node)->is_plain;
}

bool hr_doc_is_null(const struct hr_doc *doc, hr_doc_node node)
{
    static const char *const nulls[] = {"", "~", "null", "Null", "NULL"};
    if (hr_doc_kind(doc, node) != HR_DOC_SCALAR || !node_of(doc, node)->is_plain) {
        return false;
    }
    for (size_t i = 0; i < sizeof(nulls) / sizeof(nulls[0]); i++) {
        if (hr_span_equal(hr_doc_text(doc, node), hr_span_of(nulls[i]))) {
            return true;
        }
    }
    return false;
}

/* Typed reading. */

static bool find_word(const struct hr_doc_keys *words, struct hr_span text, uint32_t *ret_index)
{
    for (uint32_t i = 0; i < words->count; i++) {
        if (hr_span_equal(text, hr_span_of(words->names[i]))) {
            *ret_index = i;
            return true;
        }
    }
    return false;
}

/* "a, b, c", cut where it would not fit. */
static void join_words(const struct hr_doc_keys *words, char ret_text[NAMES_BYTES_MAX])
{
    size_t used = 0;
    ret_text[0] = '\0';
    for (uint32_t i = 0; i < words->count && used < NAMES_BYTES_MAX; i++) {
        int count = snprintf(ret_text + used, NAMES_BYTES_MAX - used, "%s%s", i == 0 ? "" : ", ", words->names[i]);
        used += count < 0 ? 0 : (size_t)count;
    }
}

static bool fault_of_key(const struct hr_doc *doc, hr_doc_node key, const struct hr_doc_keys *keys,
                         struct hr_problem *ret_problem)
{
    char names[NAMES_BYTES_MAX];
    struct hr_span text = hr_doc_text(doc, key);
    if (has_no_break_space(text)) {
        return hr_doc_fault(doc, key, ret_problem, "the key \"%.*s\" has a no-break space in it; type a plain one",
                            hr_doc_shown(text), text.at);
    }
    const struct hr_suggestion suggestion = hr_suggestion_among(text, keys->names, keys->count);
    bool is_typo = suggestion.text[0] != '\0';
    join_words(keys, names);
    return hr_doc_fault(doc, key, ret_problem, "unknown key \"%.*s\" in %s%s%s", hr_doc_shown(text), text.at,
                        keys->what, is_typo ? suggestion.text : "; expected: ", is_typo ? "" : names);
}

/* The values found so far tell a key that comes twice; only where it first stood has to be looked for. */
static bool fault_of_twice(const struct hr_doc *doc, hr_doc_node map, hr_doc_node key, struct hr_problem *ret_problem)
{
    struct hr_span text = hr_doc_text(doc, key);
    hr_doc_node first = hr_doc_first(doc, map);
    while (!hr_span_equal(hr_doc_text(doc, first), text)) {
        first = hr_doc_next(doc, first);
    }
    return hr_doc_fault(doc, key, ret_problem, "\"%.*s\" is given twice; first on line %u", hr_doc_shown(text), text.at,
                        hr_doc_line(doc, first));
}

bool hr_doc_fields(const struct hr_doc *doc, hr_doc_node map, const struct hr_doc_keys *keys, hr_doc_node *ret_values,
                   struct hr_problem *ret_problem)
{
    if (!hr_doc_expect(doc, map, HR_DOC_MAP, keys->what, ret_problem)) {
        return false;
    }
    for (uint32_t i = 0; i < keys->count; i++) {
        ret_values[i] = 0;
    }
    for (hr_doc_node key = hr_doc_first(doc, map); key != 0; key = hr_doc_next(doc, key)) {
        uint32_t index = 0;
        if (!find_word(keys, hr_doc_text(doc, key), &index)) {
            return fault_of_key(doc, key, keys, ret_problem);
        }
        if (ret_values[index] != 0) {
            return fault_of_twice(doc, map, key, ret_problem);
        }
        ret_values[index] = hr_doc_value(doc, key);
    }
    return true;
}

bool hr_doc_expect(const struct hr_doc *doc, hr_doc_node node, enum hr_doc_kind kind, const char *what,
                   struct hr_problem *ret_problem)
{
    static const char *const kinds[] = {"a single value", "a list", "a map of keys and values"};
    if (hr_doc_kind(doc, node) == kind) {
        return true;
    }
    const char *found = hr_doc_is_null(doc, node) ? "nothing" : kinds[hr_doc_kind(doc, node)];
    return hr_doc_fault(doc, node, ret_problem, "%s must be %s, not %s", what, kinds[kind], found);
}

bool hr_doc_scalar(const struct hr_doc *doc, hr_doc_node node, const char *what, struct hr_span *ret_text,
                   struct hr_problem *ret_problem)
{
    if (!hr_doc_expect(doc, node, HR_DOC_SCALAR, what, ret_problem)) {
        return false;
    }
    if (hr_doc_is_null(doc, node)) {
        return hr_doc_fault(doc, node, ret_problem, "%s has no value", what);
    }
    *ret_text = hr_doc_text(doc, node);
    return true;
}

static bool parse_number(struct hr_span text, uint64_t max, uint64_t *ret_number)
{
    uint64_t number = 0;
    if (text.bytes > 1 && text.at[0] == '0') {
        return false; /* to some readers of YAML an octal number */
    }
    for (size_t i = 0; i < text.bytes; i++) {
        unsigned digit = (unsigned)(unsigned char)text.at[i] - '0';
        if (digit > 9 || digit > max || number > max / 10 || number * 10 > max - digit) {
            return false;
        }
        number = number * 10 + digit;
    }
    *ret_number = number;
    return text.bytes > 0;
}

bool hr_doc_number(const struct hr_doc *doc, hr_doc_node node, const char *what, uint64_t max, uint64_t *ret_number,
                   struct hr_problem *ret_problem)
{
    struct hr_span text = {0};
    if (!hr_doc_scalar(doc, node, what, &text, ret_problem)) {
        return false;
    }
    if (!parse_number(text, max, ret_number)) {
        return hr_doc_fault(doc, node, ret_problem, "%s must be a whole number from 0 to %llu, not \"%.*s\"", what,
                            (unsigned long long)max, hr_doc_shown(text), text.at);
    }
    return true;
}

bool hr_doc_bool(const struct hr_doc *doc, hr_doc_node node, const char *what, bool *ret_value,
                 struct hr_problem *ret_problem)
{
    static const char *const names[] = {"false", "true", "False", "True", "FALSE", "TRUE"};
    const struct hr_doc_keys words = {what, 2, names}, capitalized = {what, 4, names + 2};
    uint32_t index = 0;
    if (!find_word(&capitalized, hr_doc_text(doc, node), &index) &&
        !hr_doc_choice(doc, node, &words, &index, ret_problem)) {
        return false;
    }
    *ret_value = index % 2 == 1;
    return true;
}

bool hr_doc_choice(const struct hr_doc *doc, hr_doc_node node, const struct hr_doc_keys *words, uint32_t *ret_index,
                   struct hr_problem *ret_problem)
{
    struct hr_span text = {0};
    if (!hr_doc_scalar(doc, node, words->what, &text, ret_problem)) {
        return false;
    }
    if (!find_word(words, text, ret_index)) {
        char names[NAMES_BYTES_MAX];
        join_words(words, names);
        return hr_doc_fault(doc, node, ret_problem, "%s must be one of %s, not \"%.*s\"%s", words->what, names,
                            hr_doc_shown(text), text.at, hr_suggestion_among(text, words->names, words->count).text);
    }
    return true;
}

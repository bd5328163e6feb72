#include "cli/audit/audit.h"

#include <stdlib.h>
#include <string.h>

#include "node/audit/entry.h"

static bool grow(struct hr_audit_found *found)
{
    size_t room = 2 * found->room + 64;
    struct hr_audit_line *grown = reallocarray(found->lines, room, sizeof(*grown));
    if (grown == NULL) {
        return false;
    }
    found->lines = grown;
    found->room = room;
    return true;
}

bool hr_audit_found_add(struct hr_audit_found *found, struct hr_span line)
{
    char *text = found->count < found->room || grow(found) ? strndup(line.at, line.bytes) : NULL;
    if (text == NULL) {
        (void)hr_cmd_fail_errno("cannot hold all entries; use --since or --last", "");
        return false;
    }
    found->lines[found->count] = (struct hr_audit_line){text, found->count};
    found->count++;
    return true;
}

void hr_audit_found_cut(struct hr_audit_found *found, size_t count)
{
    while (found->count > count) {
        free(found->lines[--found->count].text);
    }
}

void hr_audit_found_note_reach(struct hr_audit_found *found, const char *source, const char *reached)
{
    int64_t unix_us = 0;
    if (found->notes != NULL && hr_instant_parse(hr_span_of(reached), &unix_us)) {
        (void)fprintf(found->notes, "Searched %s back to %s.\n", source, reached); /* a note may be lost */
    }
}

/* The line from its node's name on. A line of a damaged file may have none. */
static const char *node_of(const char *line)
{
    const char *node = strstr(line, "\"node\":\"");
    return node != NULL ? node : "";
}

/* By time. Within a millisecond by node, so that the order is the same whichever node is asked; then as written. */
static int compare_lines(const void *a, const void *b)
{
    const struct hr_audit_line *first = a, *second = b;
    const char *node = node_of(first->text);
    int order = hr_entry_compare_times(first->text, second->text);
    if (order == 0) {
        order = strncmp(node, node_of(second->text), strcspn(node, ",") + 1);
    }
    return order != 0 ? order : (first->number < second->number) - (first->number > second->number);
}

void hr_audit_found_print(const struct hr_audit_request *request, struct hr_audit_found *found)
{
    size_t first = request->last > 0 && found->count > request->last ? found->count - (size_t)request->last : 0;
    if (found->count > 0) {
        qsort(found->lines, found->count, sizeof(*found->lines), compare_lines);
    }
    for (size_t i = 0; i < found->count; i++) {
        if (i >= first && request->ask.json) {
            (void)puts(found->lines[i].text); /* main asks whether all was written */
        } else if (i >= first) {
            hr_audit_print(stdout, hr_span_of(found->lines[i].text), &request->params);
        }
        free(found->lines[i].text);
    }
    free(found->lines);
    found->lines = NULL;
    found->count = found->room = 0;
}

static void pack_text(struct hr_packer *out, const char *key, struct hr_span text)
{
    hr_pack_text(out, hr_span_of(key));
    if (text.bytes == 0) {
        hr_pack_nil(out);
    } else {
        hr_pack_text(out, text);
    }
}

/* A time is cut to what the node would quote of it. */
static struct hr_span option_text(const char *text)
{
    return text == NULL ? HR_SPAN("") : (struct hr_span){text, strnlen(text, 64)};
}

struct hr_span hr_audit_request_pack(const struct hr_audit_request *request, const struct hr_audit_source *source)
{
    static char room[HR_ATTRIBUTES_MAX * (HR_ATTRIBUTE_NAME_BYTES_MAX + HR_ATTRIBUTE_VALUE_BYTES_MAX + 8) + 1024];
    struct hr_packer out = {.at = room, .room = sizeof(room)};
    const struct hr_params *params = &request->params;
    uint64_t left = request->last == 0 ? UINT64_MAX : request->last - source->taken;
    hr_pack_map(&out, 5U + (params->attribute_count > 0 ? 1 : 0) + (source->node != NULL ? 2 : 0) +
                          (source->after[0] != '\0' ? 1 : 0));
    if (source->after[0] != '\0') {
        pack_text(&out, "after", hr_span_of(source->after));
    }
    if (source->node != NULL) {
        pack_text(&out, "node", hr_span_of(source->node));
        pack_text(&out, "region", hr_span_of(source->region));
    }
    pack_text(&out, "since", option_text(request->since));
    pack_text(&out, "until", option_text(request->until));
    pack_text(&out, "kind", option_text(request->kind));
    pack_text(&out, "cursor", hr_span_of(source->cursor));
    hr_pack_text(&out, HR_SPAN("count"));
    hr_pack_whole(&out, left < HR_QUERY_COUNT_MAX ? left : HR_QUERY_COUNT_MAX);
    if (params->attribute_count > 0) {
        hr_pack_text(&out, HR_SPAN("attributes"));
        hr_pack_map(&out, params->attribute_count);
    }
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        hr_pack_text(&out, params->attributes[i].name);
        hr_pack_text(&out, params->attributes[i].value);
    }
    return hr_packer_bytes(&out);
}

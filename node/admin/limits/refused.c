#include "node/admin/limits/refused.h"

#include <stdio.h>
#include <stdlib.h>

#include "rpc/msgpack/writer.h"

#define SHOWN_MAX 32

void hr_refused_add(struct hr_refused **list, struct hr_span name, uint64_t ordinal, const struct hr_problem *problem)
{
    hr_refused_remove(list, name);
    struct hr_refused *entry = malloc(sizeof(*entry));
    if (entry != NULL) {
        *entry = (struct hr_refused){.next = *list, .ordinal = ordinal, .problem = *problem};
        (void)snprintf(entry->name, sizeof(entry->name), "%.*s", (int)name.bytes, name.at);
        *list = entry;
    }
}

void hr_refused_remove(struct hr_refused **list, struct hr_span name)
{
    while (*list != NULL && !hr_span_equal(hr_span_of((*list)->name), name)) {
        list = &(*list)->next;
    }
    struct hr_refused *entry = *list;
    if (entry != NULL) {
        *list = entry->next;
        free(entry);
    }
}

void hr_refused_free(struct hr_refused *list)
{
    while (list != NULL) {
        struct hr_refused *next = list->next;
        free(list);
        list = next;
    }
}

void hr_refused_pack(const struct hr_refused *list, struct hr_packer *out)
{
    struct hr_array array = hr_array_begin(out);
    for (uint32_t i = 0; list != NULL && i < SHOWN_MAX; list = list->next, i++) {
        struct hr_map map = hr_map_begin(hr_array_add(&array));
        hr_map_add_text(&map, "name", list->name);
        hr_map_add_text(&map, "reason", list->problem.what);
    }
}

#include "node/admin/limits/refused.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/admin/fields.h"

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
    uint32_t count = 0;
    for (const struct hr_refused *entry = list; entry != NULL && count < SHOWN_MAX; entry = entry->next) {
        count++;
    }
    hr_pack_array(out, count);
    for (; list != NULL && count > 0; list = list->next, count--) {
        hr_pack_map(out, 2);
        hr_pack_text_field(out, "name", list->name);
        hr_pack_text_field(out, "reason", list->problem.what);
    }
}

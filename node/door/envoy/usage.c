#include "node/door/envoy/usage.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "rpc/msgpack/pack_msgpack.h"

#define LABEL_COUNT 3
#define LABELS_BYTES_MAX (LABEL_COUNT * (2 * HR_ENVOY_LABEL_BYTES_MAX + 16))

enum { UNKNOWN_NONE, UNKNOWN_BEING_WRITTEN, UNKNOWN_WRITTEN };

void hr_envoy_usage_free(struct hr_envoy_usage *usage)
{
    for (uint32_t i = 0; usage != NULL && usage->series_count > 0 && i < HR_ENVOY_SERIES_SLOTS; i++) {
        free(usage->series[i]);
    }
    free(usage);
}

void hr_envoy_usage_count_unknown(struct hr_envoy_usage *usage, struct hr_span domain)
{
    int state = UNKNOWN_NONE;
    atomic_fetch_add_explicit(&usage->unknown_requests, 1, memory_order_relaxed);
    if (atomic_compare_exchange_strong(&usage->unknown_state, &state, UNKNOWN_BEING_WRITTEN)) {
        (void)snprintf(usage->unknown_domain, sizeof(usage->unknown_domain), "%.*s", (int)domain.bytes, domain.at);
        usage->unknown_state = UNKNOWN_WRITTEN;
    }
}

bool hr_envoy_usage_take_unknown(struct hr_envoy_usage *usage, char ret_domain[HR_ENVOY_LABEL_BYTES_MAX])
{
    if (usage->unknown_state != UNKNOWN_WRITTEN) {
        return false;
    }
    memcpy(ret_domain, usage->unknown_domain, sizeof(usage->unknown_domain));
    usage->unknown_state = UNKNOWN_NONE;
    return true;
}

/* The length of the IPv4 address that starts the text, or 0. Like the service, it takes any four groups of 1 to 3
 * digits. */
static size_t ipv4_bytes(struct hr_span text)
{
    size_t at = 0;
    for (unsigned group = 0; group < 4; group++) {
        if (group > 0) {
            if (at == text.bytes || text.at[at] != '.') {
                return 0;
            }
            at++;
        }
        size_t start = at;
        while (at < text.bytes && at < start + 3 && isdigit((unsigned char)text.at[at])) {
            at++;
        }
        if (at == start) {
            return 0;
        }
    }
    return at;
}

struct labels {
    struct hr_packer out;
    uint32_t count;
    bool hides_dots;
};

static void begin_label(struct labels *labels)
{
    static const char *const before[LABEL_COUNT] = {"domain=\"", "\",key1=\"", "\",key2=\""};
    if (labels->count < LABEL_COUNT) {
        hr_pack_raw(&labels->out, before[labels->count], strlen(before[labels->count]));
    }
    labels->count++;
}

/* The service joins all levels with dots and cuts its labels from that name, so a dot in a text begins the next label
 * too. StatsD's separators become `_` as they do there, and so does what a label would have to escape. */
static void put_text(struct labels *labels, struct hr_span text)
{
    text.bytes = hr_min(text.bytes, (size_t)HR_ENVOY_LABEL_BYTES_MAX);
    for (size_t i = 0, address_end = 0; i < text.bytes && labels->count <= LABEL_COUNT; i++) {
        uint8_t byte = (uint8_t)text.at[i];
        if (i >= address_end) {
            address_end = i + ipv4_bytes((struct hr_span){text.at + i, text.bytes - i});
        }
        if (byte == '.' && !labels->hides_dots && i >= address_end) {
            begin_label(labels);
        } else {
            hr_pack_byte(&labels->out, byte >= ' ' && byte <= '~' && strchr(".:|\"\\", byte) == NULL ? byte : '_');
        }
    }
}

/* The domain, then each level as KEY or KEY_VALUE. `descriptor` NULL: only values from the files. */
static struct hr_span labels_of(const struct hr_envoy_node *node, const struct hr_envoy_descriptor *descriptor,
                                bool hides_dots, char room[LABELS_BYTES_MAX])
{
    const struct hr_envoy_node *path[HR_ENVOY_DEPTH_MAX + 1];
    struct labels labels = {.out = {.at = room, .room = LABELS_BYTES_MAX}};
    uint32_t count = hr_envoy_node_path(node, path);
    for (uint32_t i = 0; i < count; i++) {
        const bool is_detailed = i > 0 && !path[i]->is_shared && (node->is_detailed || path[i]->has_value_in_metric);
        struct hr_span value = path[i]->value;
        if (descriptor != NULL && is_detailed) {
            value = descriptor->entries[i - 1].value;
        }
        labels.hides_dots = hides_dots && i > 0;
        begin_label(&labels);
        put_text(&labels, path[i]->key);
        put_text(&labels, value.bytes > 0 ? HR_SPAN("_") : value);
        put_text(&labels, value);
    }
    hr_pack_raw(&labels.out, "\"", sizeof("\""));
    return hr_packer_bytes(&labels.out);
}

/* `labels` end in a NUL. Threads that race may exceed count_max by one each, which the spare slots allow for. */
static struct hr_envoy_series *find_or_add(struct hr_envoy_usage *usage, struct hr_span labels, unsigned count_max)
{
    uint64_t slot = hr_plain_hash(labels.at, labels.bytes, (uintptr_t)usage);
    for (;; slot++) {
        struct hr_envoy_series *_Atomic *place = &usage->series[slot % HR_ENVOY_SERIES_SLOTS];
        struct hr_envoy_series *found = *place;
        if (found == NULL) {
            struct hr_envoy_series *added =
                usage->series_count < count_max ? calloc(1, sizeof(*added) + labels.bytes) : NULL;
            if (added == NULL) {
                return NULL;
            }
            memcpy(added->labels, labels.at, labels.bytes);
            if (atomic_compare_exchange_strong(place, &found, added)) {
                usage->series_count++;
                return added;
            }
            free(added);
        }
        if (strcmp(found->labels, labels.at) == 0) {
            return found;
        }
    }
}

struct hr_envoy_series *hr_envoy_usage_series(struct hr_envoy_usage *usage, const struct hr_envoy_node *node,
                                              const struct hr_envoy_descriptor *descriptor, bool hides_dots)
{
    char room[LABELS_BYTES_MAX];
    struct hr_envoy_series *series =
        find_or_add(usage, labels_of(node, descriptor, hides_dots, room), HR_ENVOY_DETAILED_SERIES_MAX);
    return series != NULL ? series : find_or_add(usage, labels_of(node, NULL, hides_dots, room), HR_ENVOY_SERIES_MAX);
}

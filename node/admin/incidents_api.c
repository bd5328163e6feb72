#include <stdlib.h>

#include "base/assert.h"
#include "limiter/memory/estimates.h"
#include "node/admin/admin.h"
#include "node/net/connection_uv.h"

/* Each list also has a sum. */
#define ENTRIES_MAX (HR_REGIONS_MAX * HR_CAUSES * (HR_INCIDENTS_KEPT + 1))
#define ENTRY_BYTES_MAX (2 * HR_CONFIG_NAME_BYTES_MAX + 256)
static_assert(ENTRY_BYTES_MAX <= HR_ANSWER_BYTES_MAX / ENTRIES_MAX, "the answer fits with full lists");

struct entry {
    struct hr_incident incident;
    const char *region;
};

static int compare_latest_first(const void *a, const void *b)
{
    const struct hr_incident *left = &((const struct entry *)a)->incident;
    const struct hr_incident *right = &((const struct entry *)b)->incident;
    if (left->start_s != right->start_s) {
        return left->start_s > right->start_s ? -1 : 1;
    }
    return (int)left->cause - (int)right->cause;
}

/* NULL: it is not known. */
static const char *node_name(const struct hr_control *control, const struct hr_incident *incident)
{
    if (control->cluster == NULL) {
        return incident->is_sum ? NULL : control->config->name;
    }
    const struct hr_members *members = control->cluster->members;
    for (uint32_t i = 0; incident->node != 0 && i < members->count; i++) {
        if (hr_incident_node(members->all[i].id) == incident->node) {
            return members->all[i].name;
        }
    }
    return NULL;
}

/* A failover lasts while its node is absent. */
static bool is_ongoing(const struct hr_estimates *estimates, const struct hr_incident *incident)
{
    struct hr_absence absence;
    bool is_absent = false;
    for (uint32_t cursor = 0; !is_absent && hr_estimates_next_absence(estimates, &cursor, &absence);) {
        is_absent = hr_incident_node(absence.member) == incident->node && incident->end_s >= absence.state.at_s;
    }
    return is_absent && incident->cause == HR_CAUSE_FAILOVER;
}

static void pack_entry(const struct hr_control *control, const struct hr_estimates *estimates,
                       const struct entry *entry, struct hr_packer *out)
{
    const struct hr_incident *incident = &entry->incident;
    /* A brief incident includes the whole of its last second. */
    const uint64_t last_ms = hr_cause_class(incident->cause) == HR_ACCURACY_BRIEF ? 1000 : 0;
    struct hr_map map = hr_map_begin(out);
    hr_map_add_number(&map, "start_ms", (uint64_t)incident->start_s * 1000);
    hr_map_add_number(&map, "end_ms", (uint64_t)incident->end_s * 1000 + last_ms);
    hr_map_add_number(&map, "length_ms", (uint64_t)incident->length_s * 1000 + last_ms * incident->count);
    hr_map_add_text(&map, "region", entry->region);
    hr_map_add_text(&map, "node", node_name(control, incident));
    hr_map_add_text(&map, "cause", hr_cause_name(incident->cause));
    hr_map_add_text(&map, "class", hr_accuracy_name(hr_cause_class(incident->cause)));
    hr_map_add_number(&map, "count", incident->count);
    if (is_ongoing(estimates, incident)) {
        hr_map_add_flag(&map, "ongoing", true);
    }
}

void hr_incidents_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    static struct entry entries[ENTRIES_MAX];
    const struct hr_estimates *estimates = hr_limiter_estimates(hr_shard_limiter(hr_core_shard(control->cores[0])));
    uint32_t count = 0;
    for (uint32_t i = 0; i < control->config->region_count; i++) {
        struct entry entry = {.region = control->config->regions[i].name};
        const struct hr_span name = hr_span_of(entry.region);
        const bool is_own = hr_span_equal(name, hr_span_of(control->config->region));
        const uint64_t region = is_own ? estimates->region : hr_estimates_region_of(name);
        for (enum hr_cause cause = 0; cause < HR_CAUSES; cause++) {
            for (uint32_t cursor = 0; hr_incidents_next(estimates->marks, region, cause, &cursor, &entry.incident);) {
                hr_assert(count < ENTRIES_MAX);
                entries[count++] = entry;
            }
        }
    }
    qsort(entries, count, sizeof(entries[0]), compare_latest_first);
    struct hr_map result = hr_pack_result_map(out, msgid);
    hr_pack_array(hr_map_add(&result, "incidents"), count);
    for (uint32_t i = 0; i < count; i++) {
        pack_entry(control, estimates, &entries[i], out);
    }
}

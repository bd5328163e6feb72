#include <stdio.h>

#include "node/daemon/store/store.h"
#include "region/global/strict/keeper/cap_refusals.h"

/* One record for each region, whose key ends in its tag. The payload is its name. */
static struct hr_store_key key_of(uint32_t tag)
{
    struct hr_store_key key = {.bytes = 9, .at = {HR_RECORD_META, 'n', 'a', 'm', 'e'}};
    struct hr_le_writer writer = hr_le_writer_of(key.at + 5, sizeof(tag));
    hr_le_write_u32(&writer, tag);
    return key;
}

enum hr_err hr_region_names_put(const struct hr_node_config *config, struct hr_store_batch *batch)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < config->region_count && config->region_count > 1 && err == HR_OK; i++) {
        const struct hr_span name = hr_span_of(config->regions[i].name);
        const struct hr_store_key key = key_of(hr_cap_tag_of(name));
        err = hr_batch_put(batch, &key, name);
    }
    return err;
}

struct reading {
    struct hr_cap_stored_regions stored;
    struct hr_region_config regions[HR_REGIONS_MAX]; /* of stored.tags, with weight 0; a name may be empty */
};

static enum hr_err visit_cap(void *stored, const struct hr_record *record)
{
    hr_cap_stored_regions_read(stored, record);
    return HR_OK;
}

static enum hr_err visit_name(void *user, const struct hr_record *record)
{
    struct reading *reading = user;
    const struct hr_span name = record->payload;
    const uint32_t tag = hr_cap_tag_of(name), k = hr_cap_tags_find(&reading->stored.tags, tag);
    const struct hr_store_key key = key_of(tag);
    if (k < reading->stored.tags.count && hr_span_equal(record->key, hr_store_key_span(&key)) &&
        hr_node_name_is_valid(name)) {
        (void)snprintf(reading->regions[k].name, sizeof(reading->regions[k].name), "%.*s", (int)name.bytes, name.at);
    }
    return HR_OK;
}

static bool has_region(const struct hr_node_config *config, uint32_t tag)
{
    for (uint32_t i = 0; i < config->region_count; i++) {
        if (hr_cap_tag_of(hr_span_of(config->regions[i].name)) == tag) {
            return true;
        }
    }
    return false;
}

static bool keep(struct hr_node_config *config, const struct hr_region_config *region, struct hr_problem *problem)
{
    const bool has_name = region->name[0] != '\0';
    if (has_name && config->region_count < HR_REGIONS_MAX && config->listen.gossip.host[0] != '\0') {
        config->regions[config->region_count++] = *region;
        return true;
    }
    hr_problem_what(problem,
                    "the node file lacks %s%s, which still has a share of the strict caps: put it back with weight 0 "
                    "until status --all shows adopted, or until you have removed it with --lost",
                    has_name ? "the region " : "a region", region->name);
    hr_problem_where(problem, "regions");
    return false;
}

bool hr_kept_regions_add(struct hr_store *store, struct hr_node_config *config, struct hr_problem *ret_problem)
{
    struct reading reading = {0};
    struct hr_store_loaded loaded;
    /* The restore reads these records again, and reports an error or damage. */
    if (hr_store_load(store, HR_RECORD_CAP, visit_cap, &reading.stored, &loaded) != HR_OK ||
        hr_store_load(store, HR_RECORD_META, visit_name, &reading, &loaded) != HR_OK) {
        return true;
    }
    for (uint32_t k = 0; k < reading.stored.tags.count; k++) {
        if (hr_cap_stored_region_has_share(&reading.stored, k) && !has_region(config, reading.stored.tags.of[k]) &&
            !keep(config, &reading.regions[k], ret_problem)) {
            return false;
        }
    }
    return true;
}

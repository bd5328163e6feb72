#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "node/daemon/store/store.h"

static const struct hr_store_key mark_key = {.bytes = 7, .at = {HR_RECORD_META, 'r', 'e', 'g', 'i', 'o', 'n'}};

static enum hr_err visit(void *region, const struct hr_record *record)
{
    if (!hr_span_equal(record->key, hr_store_key_span(&mark_key))) {
        return HR_OK;
    }
    if (!hr_node_name_is_valid(record->payload)) {
        return HR_E_CORRUPT;
    }
    (void)snprintf(region, HR_MEMBER_NAME_BYTES_MAX + 1, "%.*s", (int)record->payload.bytes, record->payload.at);
    return HR_OK;
}

bool hr_region_mark_check(const struct hr_control *control, struct hr_problem *ret_problem)
{
    const struct hr_node_config *config = control->config;
    char region[HR_MEMBER_NAME_BYTES_MAX + 1] = "";
    struct hr_store_loaded loaded;
    enum hr_err err = hr_store_load(control->store, HR_RECORD_META, visit, region, &loaded);
    if (err != HR_OK) {
        hr_problem_what(ret_problem, "cannot read the store: %s", hr_err_text(err));
    } else if (region[0] != '\0' && strcmp(region, config->region) != 0 && config->listen.gossip.host[0] != '\0') {
        hr_problem_what(ret_problem,
                        "node.region is %s, but the store belongs to region %s: set it back, or move the store away to "
                        "start without its counters",
                        config->region, region);
    } else {
        return true;
    }
    hr_problem_where(ret_problem, "%s/store", config->data);
    return false;
}

bool hr_region_mark_save(struct hr_control *control)
{
    uint8_t memory[256 * (1 + HR_REGIONS_MAX)];
    struct hr_store_batch batch;
    hr_batch_init(&batch, memory, sizeof(memory));
    enum hr_err err = hr_batch_put(&batch, &mark_key, hr_span_of(control->config->region));
    if (err == HR_OK) {
        err = hr_region_names_put(control->config, &batch);
    }
    hr_assert(err == HR_OK);
    return hr_store_commit(control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch) == HR_OK;
}

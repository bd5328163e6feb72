#include <stdio.h>

#include "node/admin/status/status.h"
#include "node/daemon/start/start.h"

void hr_announce_doubt(const struct hr_control *control, const char *doubt)
{
    if (doubt != NULL) {
        hr_control_log(control, HR_LOG_WARN, "config", HR_LOG_FIELDS(hr_log_text("doubt", hr_span_of(doubt))));
    }
}

static void announce_unused_refusals(const struct hr_control *control)
{
    const struct hr_api_refusals *refusals = &control->config->api.refusals;
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    for (uint32_t i = 0; i < refusals->count; i++) {
        if (hr_api_refusal_is_unused(&refusals->at[i], set->limits, set->limit_count, set->policy)) {
            char doubt[sizeof(HR_API_REFUSAL_UNUSED_FORMAT) + HR_LIMIT_NAME_BYTES_MAX];
            (void)snprintf(doubt, sizeof(doubt), HR_API_REFUSAL_UNUSED_FORMAT, refusals->at[i].name);
            hr_announce_doubt(control, doubt);
        }
    }
}

/* An address is empty if its door is off. */
struct addresses {
    char of[HR_DOOR_COUNT][HR_ADDRESS_TEXT_BYTES];
};

static void log_ready(const struct hr_control *control, const struct addresses *addresses)
{
    struct hr_log_field fields[HR_DOOR_COUNT + 4] = {hr_log_text("node", hr_span_of(control->config->name))};
    size_t count = 1;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        if (door <= HR_DOOR_OPERATOR || addresses->of[door][0] != '\0') {
            fields[count++] = hr_log_text(hr_door_name(door), hr_span_of(addresses->of[door]));
        }
    }
    fields[count++] = hr_log_uint("limits", hr_catalog_set(control->catalog)->limit_count);
    fields[count++] = hr_log_uint("workers", control->worker_count);
    fields[count++] = hr_log_uint("restored", hr_total_counts(control).restored);
    hr_control_log(control, HR_LOG_INFO, "ready", count, fields);
}

static void print_addresses(const struct addresses *addresses, const char *data)
{
    (void)printf("headroomd: ");
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        const char *scheme = door == HR_DOOR_OPERATOR || door == HR_DOOR_API ? "http://" : "";
        if (addresses->of[door][0] != '\0') {
            (void)printf("%s %s%s, ", hr_door_name(door), scheme, addresses->of[door]);
        }
    }
    (void)printf("data %s\nstop it with Ctrl-C\n", data);
    (void)fflush(stdout);
}

void hr_announce_ready(const struct hr_control *control, const char *dev_data)
{
    struct addresses addresses = {{""}};
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        struct hr_address address = *hr_door_address(control->config, door);
        address.port = hr_worker_door_port(control->workers[0], door);
        if (address.host[0] != '\0') {
            (void)hr_address_text(&address, addresses.of[door]);
        }
    }
    hr_announce_doubt(control, hr_node_config_doubt(control->config));
    hr_announce_doubt(control, hr_node_config_exposure(control->config));
    announce_unused_refusals(control);
    const char *note;
    bool serves_envoy = addresses.of[HR_DOOR_GRPC][0] != '\0' || control->config->envoy.folder[0] != '\0' ||
                        control->config->envoy.native_domain_count > 0;
    for (size_t cursor = 0; serves_envoy && (note = hr_envoy_config_note(&cursor)) != NULL;) {
        hr_announce_doubt(control, note);
    }
    log_ready(control, &addresses);
    if (dev_data != NULL) {
        print_addresses(&addresses, dev_data);
    }
}

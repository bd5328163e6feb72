#include "node/admin/metrics/metrics.h"
#include "region/global/loose/exchange.h"

void hr_metrics_read_members(const struct hr_control *control, struct hr_metrics_tally tallies[HR_MEMBER_LEFT + 1])
{
    for (int state = HR_MEMBER_ALIVE; state <= HR_MEMBER_LEFT; state++) {
        const char *name = hr_member_state_name((enum hr_member_state)state);
        tallies[state] = (struct hr_metrics_tally){.name = hr_span_of(name)};
    }
    if (control->cluster == NULL) {
        tallies[HR_MEMBER_ALIVE].count = 1;
        return;
    }
    const struct hr_members *members = control->cluster->members;
    for (uint32_t i = 0; i < members->count; i++) {
        tallies[members->all[i].state].count++;
    }
}

struct hr_metrics_tallies hr_metrics_read_certificates(const struct hr_doors *doors,
                                                       struct hr_metrics_tally tallies[HR_DOOR_COUNT + 1])
{
    uint32_t count = 0;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        if (doors->tls[door] != NULL) {
            tallies[count++] = (struct hr_metrics_tally){hr_span_of(hr_door_name(door)),
                                                         (uint64_t)hr_tls_context_expiry_s(doors->tls[door])};
        }
    }
    if (doors->node_server != NULL) {
        int64_t expiry_s = hr_tls_context_expiry_s(doors->node_server);
        tallies[count++] = (struct hr_metrics_tally){HR_SPAN("cluster"), (uint64_t)expiry_s};
    }
    return (struct hr_metrics_tallies){tallies, count};
}

struct live_nodes {
    uint32_t count;
    uint64_t weight;
};

static struct live_nodes live_nodes_of(const struct hr_control *control, struct hr_span region)
{
    struct live_nodes live = {0};
    for (uint32_t i = 0; control->cluster != NULL && i < control->cluster->members->count; i++) {
        const struct hr_member *member = &control->cluster->members->all[i];
        if (hr_member_is_live(member) && hr_span_equal(hr_span_of(member->region), region)) {
            live.count++;
            live.weight += member->weight;
        }
    }
    return live;
}

static bool has_weight(const struct hr_node_config *config, struct hr_span region)
{
    for (uint32_t i = 0; i < config->region_count; i++) {
        if (hr_span_equal(hr_span_of(config->regions[i].name), region)) {
            return config->regions[i].weight > 0;
        }
    }
    return false;
}

uint32_t hr_metrics_read_regions(const struct hr_control *control, hr_ns now,
                                 struct hr_metrics_region regions[HR_REGIONS_MAX])
{
    const struct hr_cap_keeper *caps = hr_core_caps(control->cores[0]);
    if (caps == NULL) {
        return 0;
    }
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(control->cores[0]));
    struct hr_cap_status strict;
    hr_cap_keeper_status(caps, now, &strict);
    uint32_t count = 0;
    for (uint32_t k = 0; k < strict.region_count; k++) {
        const struct hr_span name = strict.regions[k].name;
        if (k == strict.self) {
            continue;
        }
        const struct hr_dead_links links = hr_detours_dead_links(hr_core_detours(control->cores[0]), name, now);
        regions[count] = (struct hr_metrics_region){
            .name = name,
            .is_expected = has_weight(control->config, name) && (hr_cap_keeper_removed(caps) >> k & 1) == 0,
            .live_nodes = live_nodes_of(control, name).count,
            .is_inbound_down = links.is_inbound_down,
            .is_outbound_down = links.is_outbound_down,
            .contact_age_ns = strict.regions[k].contact_age_ns,
            .strict_age_ns = strict.hot > 0 ? strict.regions[k].contact_age_ns : -1, /* idle regions send nothing */
            .loose_age_ns = loose.is_active ? now - loose.heard_at[k] : -1,
        };
        memcpy(regions[count++].report_age_ns, loose.reports[k].age_ns, sizeof(loose.reports[k].age_ns));
    }
    return count;
}

uint64_t hr_metrics_read_partitions(const struct hr_control *control, struct hr_metrics_shard shards[HR_WORKERS_MAX])
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    uint64_t held = 0;
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        if (ownership == NULL || hr_ownership_holding(ownership, partition) != HR_HOLDING_NOT) {
            shards[hr_slice_of(partition, control->worker_count)].partitions++;
            held++;
        }
    }
    if (control->cluster == NULL) {
        return 1000;
    }
    if (ownership != NULL && hr_ownership_counts(ownership, 0).layout == HR_LAYOUT_SINGLE_OWNER) {
        return 1000 * held / HR_PARTITIONS;
    }
    const struct hr_member *self = &control->cluster->members->all[control->cluster->members->self];
    return 1000 * held * live_nodes_of(control, hr_span_of(self->region)).weight /
           ((uint64_t)HR_PARTITIONS * self->weight);
}

#include "node/admin/status/status.h"
#include "rpc/msgpack/writer.h"

static uint64_t sum_refused(const struct hr_core *first)
{
    uint64_t refused = hr_detours_counts(hr_core_detours(first)).refused;
    for (int reason = HR_REFUSED_NOT + 1; reason < HR_REFUSALS; reason++) {
        refused += hr_core_refused(first, (enum hr_refusal)reason);
    }
    return refused;
}

/* Sums over the cores, of what is told. */
static void sum_counts(struct hr_core *const *cores, uint32_t count, struct hr_router_counts *ret_router,
                       struct hr_holds_counts *ret_holds)
{
    *ret_router = (struct hr_router_counts){0};
    *ret_holds = (struct hr_holds_counts){0};
    for (uint32_t i = 0; i < count; i++) {
        struct hr_router_counts router = hr_router_counts(hr_core_router(cores[i]));
        struct hr_holds_counts holds = hr_holds_counts(hr_core_holds(cores[i]));
        ret_router->sent += router.sent;
        ret_router->received += router.received;
        ret_router->silent += router.silent;
        ret_router->late += router.late;
        ret_router->kept += router.kept;
        ret_holds->coordinated += holds.coordinated;
        ret_holds->degraded += holds.degraded;
    }
}

static uint64_t sum_open_holds(struct hr_core *const *cores, uint32_t count)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += hr_holds_open_count(hr_core_holds(cores[i]));
    }
    return sum;
}

static struct hr_hot_counts sum_hot(struct hr_core *const *cores, uint32_t count)
{
    struct hr_hot_counts sum = {0};
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_hot_counts hot = hr_core_hot_counts(cores[i]);
        sum.counters += hot.counters;
        sum.blocks += hot.blocks;
        sum.grantor.issued += hot.grantor.issued;
        sum.grantor.returned += hot.grantor.returned;
        sum.grantor.lost += hot.grantor.lost;
        sum.grantor.recalls += hot.grantor.recalls;
    }
    return sum;
}

void hr_pack_region_status(struct hr_core *const *cores, uint32_t core_count, struct hr_worker_traffic traffic,
                           struct hr_now now, struct hr_packer *out)
{
    if (hr_core_ownership(cores[0]) == NULL) {
        hr_pack_nil(out);
        return;
    }
    struct hr_ownership_counts ownership = hr_ownership_counts(hr_core_ownership(cores[0]), now.steady);
    struct hr_router_counts router;
    struct hr_holds_counts holds;
    sum_counts(cores, core_count, &router, &holds);
    const struct hr_core_journals journals = hr_core_journals(cores[0], now.steady);
    const struct hr_hot_counts hot = sum_hot(cores, core_count);
    const struct hr_detour_counts detours = hr_detours_counts(hr_core_detours(cores[0]));
    struct hr_map map = hr_map_begin(out);
    hr_map_add_flag(&map, "has_lease", ownership.has_lease);
    hr_map_add_number(&map, "charter", ownership.version);
    hr_map_add_text(&map, "layout", hr_layout_name(ownership.layout));
    hr_map_add_number(&map, "partitions_held", ownership.held);
    hr_map_add_number(&map, "partitions_taken", ownership.taken);
    hr_map_add_number(&map, "partitions_given", ownership.given);
    hr_map_add_number(&map, "partitions_inherited", ownership.inherited);
    hr_map_add_number(&map, "lease_lapses", ownership.lapses);
    hr_map_add_number(&map, "left_out", ownership.left_out);
    hr_map_add_number(&map, "calls_sent", router.sent);
    hr_map_add_number(&map, "calls_received", router.received);
    hr_map_add_number(&map, "calls_unanswered", router.silent);
    hr_map_add_number(&map, "calls_late", router.late);
    hr_map_add_number(&map, "requests_kept", router.kept);
    hr_map_add_number(&map, "requests_led", holds.coordinated);
    hr_map_add_number(&map, "requests_degraded", holds.degraded);
    hr_map_add_number(&map, "holds_open", sum_open_holds(cores, core_count));
    hr_map_add_number(&map, "fallback_pending", journals.entries);
    hr_map_add_number(&map, "fallback_pending_max", journals.entries_max);
    hr_map_add_number(&map, "fallback_retries", 0); /* these two keys are released */
    hr_map_add_number(&map, "fallback_retries_max", 0);
    hr_map_add_number(&map, "fallback_oldest_ms", (uint64_t)(journals.age_ns / HR_NS_PER_MS));
    hr_map_add_number(&map, "fallback_charged", journals.charged);
    hr_map_add_number(&map, "fallback_dropped", journals.dropped);
    hr_map_add_number(&map, "nodes_away", journals.away);
    hr_map_add_number(&map, "hot_counters", hot.counters);
    hr_map_add_number(&map, "hot_blocks", hot.blocks);
    hr_map_add_number(&map, "hot_advanced", hot.grantor.issued);
    hr_map_add_number(&map, "hot_returned", hot.grantor.returned);
    hr_map_add_number(&map, "hot_lost", hot.grantor.lost);
    hr_map_add_number(&map, "hot_recalls", hot.grantor.recalls);
    hr_map_add_number(&map, "gossip_sent", traffic.gossip_sent);
    hr_map_add_number(&map, "gossip_received", traffic.gossip_received);
    hr_map_add_number(&map, "peer_packets_sent", traffic.peer_sent);
    hr_map_add_number(&map, "packets_dropped", traffic.dropped);
    hr_map_add_number(&map, "clock_off_s", hr_clock_off_s(hr_ownership_clock_doubt(hr_core_ownership(cores[0]))));
    hr_map_add_number(&map, "packets_refused", sum_refused(cores[0]));
    hr_map_add_number(&map, "packets_detoured", detours.copied);
    hr_map_add_number(&map, "packets_forwarded", detours.forwarded);
}

#include "node/admin/status/region_status.h"

#include <stdint.h>

#include "base/minmax.h"

#define NUMBER_MAX ((UINT64_C(1) << 53) - 1)

static void pack_refused(const struct hr_core *first, struct hr_packer *out)
{
    uint64_t refused = 0;
    for (int reason = HR_REFUSED_NOT + 1; reason < HR_REFUSALS; reason++) {
        refused += hr_core_refused(first, (enum hr_refusal)reason);
    }
    hr_pack_text(out, HR_SPAN("packets_refused"));
    hr_pack_whole(out, hr_min(refused, NUMBER_MAX));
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

static struct hr_late_charges_counts sum_ledgers(struct hr_core *const *cores, uint32_t count)
{
    struct hr_late_charges_counts sum = {0};
    for (uint32_t i = 0; i < count; i++) {
        struct hr_late_charges_counts ledger = hr_late_charges_counts(hr_holds_late_charges(hr_core_holds(cores[i])));
        sum.entries += ledger.entries;
        sum.charged += ledger.charged;
        sum.dropped += ledger.dropped;
    }
    return sum;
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
    const struct hr_late_charges_counts ledger = sum_ledgers(cores, core_count);
    const struct hr_hot_counts hot = sum_hot(cores, core_count);
    const struct {
        const char *key;
        uint64_t number;
    } numbers[] = {
        {"charter", ownership.version},
        {"partitions_held", ownership.held},
        {"partitions_taken", ownership.taken},
        {"partitions_given", ownership.given},
        {"partitions_inherited", ownership.inherited},
        {"lease_lapses", ownership.lapses},
        {"left_out", ownership.left_out},
        {"calls_sent", router.sent},
        {"calls_received", router.received},
        {"calls_unanswered", router.silent},
        {"calls_late", router.late},
        {"requests_kept", router.kept},
        {"requests_led", holds.coordinated},
        {"requests_degraded", holds.degraded},
        {"holds_open", sum_open_holds(cores, core_count)},
        {"fallback_pending", ledger.entries},
        {"fallback_charged", ledger.charged},
        {"fallback_dropped", ledger.dropped},
        {"hot_counters", hot.counters},
        {"hot_blocks", hot.blocks},
        {"hot_advanced", hot.grantor.issued},
        {"hot_returned", hot.grantor.returned},
        {"hot_lost", hot.grantor.lost},
        {"hot_recalls", hot.grantor.recalls},
        {"gossip_sent", traffic.gossip_sent},
        {"gossip_received", traffic.gossip_received},
        {"peer_packets_sent", traffic.peer_sent},
        {"packets_dropped", traffic.dropped},
        {"clock_off_s", hr_clock_off_s(hr_ownership_clock_doubt(hr_core_ownership(cores[0])))},
    };
    const uint32_t count = sizeof(numbers) / sizeof(numbers[0]);
    hr_pack_map(out, count + 2);
    hr_pack_text(out, HR_SPAN("has_lease"));
    hr_pack_bool(out, ownership.has_lease);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, hr_span_of(numbers[i].key));
        hr_pack_whole(out, hr_min(numbers[i].number, NUMBER_MAX));
    }
    pack_refused(cores[0], out);
}

#include "node/admin/status/status.h"
#include "rpc/msgpack/writer.h"

static bool has_live_node(const struct hr_members *members, struct hr_span region)
{
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        if (hr_member_is_live(&members->all[i]) && hr_span_equal(hr_span_of(members->all[i].region), region)) {
            return true;
        }
    }
    return false;
}

/* Regions send nothing about caps while no counter borrows or lends, so membership then tells whether one is up. */
static void pack_regions(struct hr_packer *out, const struct hr_cap_status *status, const struct hr_members *members)
{
    struct hr_array regions = hr_array_begin(out);
    for (uint32_t k = 0; k < status->region_count; k++) {
        if (k == status->self) {
            continue;
        }
        hr_ns age = status->regions[k].contact_age_ns;
        struct hr_map map = hr_map_begin(hr_array_add(&regions));
        hr_map_add_span(&map, "name", status->regions[k].name);
        hr_map_add_flag(&map, "up",
                        status->regions[k].is_up ||
                            (status->hot == 0 && has_live_node(members, status->regions[k].name)));
        hr_map_add_flag(&map, "removed", status->regions[k].is_stopped);
        if (age < 0) {
            hr_map_add_nil(&map, "word_age_ms");
        } else {
            hr_map_add_number(&map, "word_age_ms", (uint64_t)(age / HR_NS_PER_MS));
        }
    }
}

static void pack_limit(struct hr_packer *out, struct hr_span name, const struct hr_cap_limit_status *status)
{
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", name);
    hr_map_add_flag(&map, "known", status->is_known);
    hr_map_add_number(&map, "home", status->base_share);
    hr_map_add_number(&map, "reserve", status->reserve);
    hr_map_add_number(&map, "hot", status->hot);
    hr_map_add_number(&map, "share", status->share);
    hr_map_add_number(&map, "lent", status->lent);
    hr_map_add_number(&map, "borrowed", status->borrowed);
}

static void pack_limits(struct hr_cap_keeper *keeper, const struct hr_limit_set *set, struct hr_now now,
                        struct hr_packer *out)
{
    struct hr_array limits = hr_array_begin(out);
    struct hr_cap_limit_status status;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        if (hr_limit_is_strict(&set->limits[i])) {
            hr_cap_keeper_limit_status(keeper, i, now, &status);
            pack_limit(hr_array_add(&limits), set->limits[i].name, &status);
        }
    }
}

void hr_pack_caps_status(const struct hr_core *core, const struct hr_limit_set *set, struct hr_now now,
                         struct hr_packer *out)
{
    static const char *const origins[] = {
        [HR_CAP_ORIGIN_UNKNOWN] = "unknown", [HR_CAP_ORIGIN_NEW] = "new", [HR_CAP_ORIGIN_OLD] = "old"};
    struct hr_cap_keeper *keeper = hr_core_caps(core);
    struct hr_cap_status status;
    if (keeper == NULL) {
        hr_pack_nil(out);
        return;
    }
    hr_cap_keeper_status(keeper, now.steady, &status);
    struct hr_map map = hr_map_begin(out);
    hr_map_add_number(&map, "epoch", status.epoch);
    hr_map_add_flag(&map, "adopted", status.is_adopted);
    hr_map_add_flag(&map, "agreed", status.is_agreed);
    hr_map_add_text(&map, "origin", origins[status.origin]);
    hr_map_add_number(&map, "forfeited", hr_cap_keeper_forfeited(keeper, now));
    hr_map_add_number(&map, "hot", status.hot);
    hr_map_add_number(&map, "hot_max", status.hot_max);
    hr_map_add_number(&map, "counters", status.counters);
    hr_map_add_number(&map, "counters_max", status.counters_max);
    hr_map_add_number(&map, "letters_sent", status.counts.messages_out);
    hr_map_add_number(&map, "letters_received", status.counts.messages_in);
    hr_map_add_number(&map, "bytes_sent", status.counts.bytes_out);
    pack_regions(hr_map_add(&map, "regions"), &status, hr_core_members(core));
    pack_limits(keeper, set, now, hr_map_add(&map, "limits"));
}

#include "node/admin/status/status.h"
#include "region/global/loose/exchange.h"
#include "rpc/msgpack/writer.h"

void hr_pack_report_ages(const struct hr_loose_reports *reports, struct hr_packer *out)
{
    struct hr_map map = hr_map_begin(out);
    for (enum hr_usage_class priority = 0; priority < HR_USAGE_CLASSES; priority++) {
        hr_map_add_number(&map, hr_usage_class_name(priority), (uint64_t)(reports->age_ns[priority] / HR_NS_PER_MS));
    }
}

static void pack_regions(const struct hr_loose_status *status, struct hr_packer *out)
{
    struct hr_array regions = hr_array_begin(out);
    for (uint32_t region = 0; region < status->regions->count; region++) {
        if (region != status->regions->self) {
            struct hr_map map = hr_map_begin(hr_array_add(&regions));
            hr_map_add_span(&map, "name", status->regions->names[region]);
            hr_map_add_flag(&map, "up", (status->in_contact >> region & 1) != 0);
            hr_map_add_flag(&map, "stopped", (status->stopped >> region & 1) != 0);
        }
    }
}

static void pack_links(const struct hr_loose_status *status, struct hr_packer *out)
{
    struct hr_array links = hr_array_begin(out);
    for (uint32_t region = 0; region < status->regions->count; region++) {
        const struct hr_loose_reports *reports = &status->reports[region];
        if (region != status->regions->self) {
            struct hr_map map = hr_map_begin(hr_array_add(&links));
            hr_map_add_span(&map, "name", status->regions->names[region]);
            hr_map_add_number(&map, "waiting", reports->waiting);
            hr_pack_report_ages(reports, hr_map_add(&map, "report_age_ms"));
            hr_map_add_number(&map, "incoming_late_ms", (uint64_t)(reports->incoming_late_ns / HR_NS_PER_MS));
        }
    }
}

void hr_pack_loose_status(const struct hr_core *core, struct hr_packer *out)
{
    struct hr_loose_status status = hr_loose_status(hr_core_loose(core));
    if (!status.is_active) {
        hr_pack_nil(out);
        return;
    }
    struct hr_map map = hr_map_begin(out);
    hr_map_add_number(&map, "share_percent", status.share_ppm / (HR_PPM / 100));
    hr_map_add_number(&map, "counters", status.counters);
    hr_map_add_number(&map, "backlog", status.backlog);
    hr_map_add_number(&map, "reports_sent", status.sent);
    hr_map_add_number(&map, "reports_received", status.received);
    hr_map_add_number(&map, "reports_failed", status.failed);
    hr_map_add_number(&map, "bytes_sent", status.sent_bytes);
    hr_map_add_number(&map, "malformed", status.malformed);
    pack_regions(&status, hr_map_add(&map, "regions"));
    pack_links(&status, hr_map_add(&map, "links"));
}

struct hr_metrics_loose hr_loose_metrics(const struct hr_core *core)
{
    struct hr_loose_status status = hr_loose_status(hr_core_loose(core));
    return (struct hr_metrics_loose){
        .is_active = status.is_active,
        .is_partitioned = status.share_ppm < HR_PPM,
        .counters = status.counters,
        .backlog = status.backlog,
        .sent = status.sent,
        .received = status.received,
        .failed = status.failed,
        .sent_bytes = status.sent_bytes,
    };
}

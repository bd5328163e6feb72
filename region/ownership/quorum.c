#include "region/ownership/quorum.h"

#include "base/defect.h"
#include "base/le.h"

#define HEARTBEAT_VERSION 1
#define FLAG_HEARS 1U
#define FLAG_LEAVING 2U
#define FLAG_HELD 4U
#define FLAG_STUCK 8U
#define FLAG_MUTE 16U
#define FLAG_LEASE 32U
#define FLAG_STARTING 64U /* discovering if the sender has no partition map, else recovering */
#define FLAG_MORE 128U    /* there is a last byte, which is not 0: */
#define MORE_BACKLOG 3U
#define MORE_STORE 12U
#define MORE_STORE_SHIFT 2
#define MORE_SINGLE_OWNER 16U
#define MORE_RELAY 32U
#define MORE_WAITING 64U
#define MORE_COPIES_LAG 128U

size_t hr_heartbeat_encode(const struct hr_heartbeat *heartbeat, uint8_t out[HR_HEARTBEAT_BYTES_MAX])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_HEARTBEAT_BYTES_MAX);
    bool is_starting = heartbeat->cluster_id == 0 ? heartbeat->is_discovering : heartbeat->is_recovering;
    uint32_t more = heartbeat->backlog | (heartbeat->wanted_layout == HR_LAYOUT_SINGLE_OWNER ? MORE_SINGLE_OWNER : 0) |
                    (heartbeat->offers_relay ? MORE_RELAY : 0) | (heartbeat->is_waiting ? MORE_WAITING : 0) |
                    (heartbeat->copies_lag ? MORE_COPIES_LAG : 0) | (uint32_t)heartbeat->store << MORE_STORE_SHIFT;
    uint32_t flags = (heartbeat->hears_receiver ? FLAG_HEARS : 0) | (heartbeat->is_leaving ? FLAG_LEAVING : 0) |
                     (heartbeat->held != NULL ? FLAG_HELD : 0) | (heartbeat->is_stuck ? FLAG_STUCK : 0) |
                     (heartbeat->is_mute ? FLAG_MUTE : 0) | (heartbeat->has_lease ? FLAG_LEASE : 0) |
                     (is_starting ? FLAG_STARTING : 0) | (more != 0 ? FLAG_MORE : 0);
    hr_le_write_u8(&writer, HEARTBEAT_VERSION);
    hr_le_write_u8(&writer, (uint8_t)flags);
    hr_le_write_u64(&writer, heartbeat->boot);
    hr_le_write_i64(&writer, heartbeat->stamp);
    hr_le_write_u64(&writer, heartbeat->granted_boot);
    hr_le_write_i64(&writer, heartbeat->granted);
    hr_le_write_u64(&writer, heartbeat->cluster_id);
    hr_le_write_u64(&writer, heartbeat->version);
    hr_le_write_u64(&writer, heartbeat->hears);
    if (heartbeat->held != NULL) {
        hr_le_write_bytes(&writer, heartbeat->held, HR_PARTITION_SET_BYTES);
    }
    if (more != 0) {
        hr_le_write_u8(&writer, (uint8_t)more);
    }
    return writer.used;
}

static bool is_time(hr_ns at)
{
    return at >= 0 && at <= HR_TIME_NS_MAX;
}

enum hr_err hr_heartbeat_decode(struct hr_span body, struct hr_heartbeat *ret_heartbeat)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint8_t version = hr_le_read_u8(&reader), flags = hr_le_read_u8(&reader);
    struct hr_heartbeat heartbeat = {
        .boot = hr_le_read_u64(&reader),
        .hears_receiver = (flags & FLAG_HEARS) != 0,
        .is_leaving = (flags & FLAG_LEAVING) != 0,
        .is_stuck = (flags & FLAG_STUCK) != 0,
        .is_mute = (flags & FLAG_MUTE) != 0,
        .has_lease = (flags & FLAG_LEASE) != 0,
    };
    heartbeat.stamp = hr_le_read_i64(&reader);
    heartbeat.granted_boot = hr_le_read_u64(&reader);
    heartbeat.granted = hr_le_read_i64(&reader);
    heartbeat.cluster_id = hr_le_read_u64(&reader);
    heartbeat.version = hr_le_read_u64(&reader);
    heartbeat.hears = hr_le_read_u64(&reader);
    heartbeat.is_discovering = (flags & FLAG_STARTING) && heartbeat.cluster_id == 0;
    heartbeat.is_recovering = (flags & FLAG_STARTING) && heartbeat.cluster_id != 0;
    if (flags & FLAG_HELD) {
        heartbeat.held = (const uint8_t *)hr_le_read_bytes(&reader, HR_PARTITION_SET_BYTES).at;
    }
    const uint8_t more = (flags & FLAG_MORE) != 0 ? hr_le_read_u8(&reader) : 0;
    heartbeat.backlog = more & MORE_BACKLOG;
    heartbeat.store = (enum hr_store_state)((more & MORE_STORE) >> MORE_STORE_SHIFT);
    heartbeat.offers_relay = (more & MORE_RELAY) != 0;
    heartbeat.is_waiting = (more & MORE_WAITING) != 0;
    heartbeat.copies_lag = (more & MORE_COPIES_LAG) != 0;
    heartbeat.wanted_layout = (more & MORE_SINGLE_OWNER) != 0 ? HR_LAYOUT_SINGLE_OWNER : HR_LAYOUT_SPREAD;
    bool is_known = version == HEARTBEAT_VERSION && ((flags & FLAG_MORE) != 0) == (more != 0) &&
                    (more & MORE_STORE) != MORE_STORE && heartbeat.boot != 0;
    bool has_map = (heartbeat.cluster_id != 0) == (heartbeat.version != 0);
    if (!hr_le_is_at_end(&reader) || !is_known || !has_map || !is_time(heartbeat.stamp) ||
        !is_time(heartbeat.granted)) {
        return HR_E_CORRUPT;
    }
    *ret_heartbeat = heartbeat;
    return HR_OK;
}

static hr_node_set granters(const struct hr_partition_map *map, const hr_ns *granted, hr_ns since)
{
    hr_node_set set = 0;
    for (uint32_t i = 0; i < map->count; i++) {
        set |= (hr_node_set)(granted[i] >= since) << i;
    }
    return set;
}

/* Finds the latest stamp such that a majority has granted it or a later one. */
hr_ns hr_quorum_lease(const struct hr_partition_map *map, const hr_ns granted[HR_REGION_NODES_MAX], hr_node_set gone)
{
    hr_ns best = hr_defect(LEASE_ALONE) ? INT64_MAX : -1;
    for (uint32_t i = 0; i < map->count; i++) {
        if (granted[i] > best && hr_partition_map_is_majority(map, granters(map, granted, granted[i]), gone)) {
            best = granted[i];
        }
    }
    return best < 0 ? INT64_MIN : best == INT64_MAX ? INT64_MAX : best + HR_LEASE_NS;
}

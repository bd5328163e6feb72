#include "region/view/partition_map.h"

#include "base/defect.h"
#include "base/le.h"

uint8_t hr_partition_map_find(const struct hr_partition_map *map, uint64_t member)
{
    for (uint32_t i = 0; i < map->count; i++) {
        if (map->members[i] == member) {
            return (uint8_t)i;
        }
    }
    return HR_NODE_NONE;
}

static uint8_t least_of(const struct hr_partition_map *map, hr_node_set nodes)
{
    uint8_t least = HR_NODE_NONE;
    for (uint8_t i = 0; i < map->count; i++) {
        bool is_less = least == HR_NODE_NONE || map->members[i] < map->members[least];
        if ((nodes >> i & 1) && is_less) {
            least = i;
        }
    }
    return least;
}

bool hr_partition_map_is_majority(const struct hr_partition_map *map, hr_node_set nodes, hr_node_set gone)
{
    hr_node_set counted = hr_partition_map_all(map) & ~gone;
    if ((nodes & counted) == counted) {
        return counted != 0; /* the usual case: unanimous */
    }
    int all = __builtin_popcountll(counted), in_favour = __builtin_popcountll(nodes & counted);
    if (2 * in_favour != all) {
        return 2 * in_favour > all;
    }
    return all > 0 && (nodes & hr_node_bit(least_of(map, counted))) != 0;
}

bool hr_partition_map_outranks(uint64_t cluster_id, uint64_t version, uint64_t other_cluster_id, uint64_t other_version)
{
    if (cluster_id == 0 || other_cluster_id == 0) {
        return cluster_id != 0 && other_cluster_id == 0;
    }
    if (hr_defect(MAP_OLDER)) {
        return version != other_version;
    }
    return version != other_version ? version > other_version : cluster_id < other_cluster_id;
}

void hr_partition_map_found(struct hr_partition_map *map, uint64_t cluster_id, uint64_t member)
{
    map->cluster_id = cluster_id;
    map->version = 1;
    map->evicted = 0;
    map->has_other_members = true;
    map->count = 1;
    map->members[0] = member;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        map->assignments[p] =
            (struct hr_assignment){.epoch = 1, .owner = 0, .source = HR_NODE_NONE, .standby = HR_NODE_NONE};
    }
}

bool hr_partition_map_has_source(const struct hr_partition_map *map)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (map->assignments[p].source != HR_NODE_NONE) {
            return true;
        }
    }
    return false;
}

size_t hr_partition_map_encode(const struct hr_partition_map *map, uint8_t out[HR_PARTITION_MAP_BYTES_MAX])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_PARTITION_MAP_BYTES_MAX);
    hr_le_write_u64(&writer, map->cluster_id);
    hr_le_write_u64(&writer, map->version);
    hr_le_write_u64(&writer, map->evicted);
    hr_le_write_u8(&writer, map->has_other_members);
    hr_le_write_u8(&writer, map->count);
    for (uint32_t i = 0; i < map->count; i++) {
        hr_le_write_u64(&writer, map->members[i]);
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        const uint8_t names[4] = {assignment->owner, assignment->source, assignment->standby, assignment->mode};
        hr_le_write_u32(&writer, assignment->epoch);
        hr_le_write_bytes(&writer, names, sizeof(names));
    }
    return writer.used;
}

static bool is_name(const struct hr_partition_map *map, uint8_t node)
{
    return node < map->count || node == HR_NODE_NONE;
}

static bool is_sound(const struct hr_partition_map *map, const struct hr_assignment *assignment)
{
    bool has_owner = assignment->owner < map->count;
    bool is_apart = assignment->owner != assignment->source && assignment->owner != assignment->standby;
    bool has_mode =
        assignment->source == HR_NODE_NONE ? assignment->mode == 0 : assignment->mode < HR_SOURCE_MODE_COUNT;
    return has_owner && is_apart && has_mode && is_name(map, assignment->source) && is_name(map, assignment->standby);
}

static bool read_members(struct hr_le_reader *reader, struct hr_partition_map *map)
{
    uint8_t count = hr_le_read_u8(reader);
    map->count = 0;
    if (count < 1 || count > HR_REGION_NODES_MAX) {
        return false;
    }
    for (uint8_t i = 0; i < count; i++) {
        uint64_t member = hr_le_read_u64(reader);
        if (member == 0 || hr_partition_map_find(map, member) != HR_NODE_NONE) {
            return false;
        }
        map->members[map->count++] = member;
    }
    return true;
}

static bool read_assignments(struct hr_le_reader *reader, struct hr_partition_map *map)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &map->assignments[p];
        assignment->epoch = hr_le_read_u32(reader);
        assignment->owner = hr_le_read_u8(reader);
        assignment->source = hr_le_read_u8(reader);
        assignment->standby = hr_le_read_u8(reader);
        assignment->mode = hr_le_read_u8(reader);
        if (!is_sound(map, assignment)) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_partition_map_decode(struct hr_span bytes, struct hr_partition_map *ret_map)
{
    struct hr_le_reader reader = hr_le_reader_of(bytes);
    ret_map->cluster_id = hr_le_read_u64(&reader);
    ret_map->version = hr_le_read_u64(&reader);
    ret_map->evicted = hr_le_read_u64(&reader);
    uint8_t has_other_members = hr_le_read_u8(&reader);
    ret_map->has_other_members = has_other_members != 0;
    if (ret_map->cluster_id == 0 || ret_map->version == 0 || has_other_members > 1 || !read_members(&reader, ret_map) ||
        !read_assignments(&reader, ret_map) || !hr_le_is_at_end(&reader)) {
        return HR_E_CORRUPT;
    }
    return HR_OK;
}

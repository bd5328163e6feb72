/* Reads bytes as rules of global caps, as a snapshot or the receipts of a count, and as a floor or a share. What is
 * read is written again as the same bytes. Also reads them as published weights, and as a missing quota. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "region/global/strict/keeper/cap_refusals.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/global/strict/keeper/cap_snapshots.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* The input is the payload of each record that tells about the regions. */
static void read_stored_regions(struct hr_span input)
{
    struct hr_cap_stored_regions stored = {.tags.count = 2};
    for (const char *what = "Rair"; *what != '\0'; what++) {
        const char key[] = {HR_RECORD_CAP, *what, 0};
        hr_cap_stored_regions_read(&stored, &(struct hr_record){.key = {key, sizeof(key)}, .payload = input});
    }
    require(stored.tags.count <= HR_REGIONS_MAX && stored.weighted >> stored.tags.count == 0);
}

/* The input is the record's payload. The map gets an entry only if the record is accepted. */
static void restore_removed_quota(struct hr_span input)
{
    static uint64_t memory[(64U << 10) / 8];
    struct hr_bump bump = {.at = memset(memory, 0, sizeof(memory))};
    struct hr_replicated_map map;
    hr_replicated_map_init(&map, 4, 1024, 1, 1, &bump);
    require(bump.taken <= sizeof(memory));

    const char key[] = {HR_RECORD_CUSTODY, 'm', 1, 2, 3, 4};
    const struct hr_record record = {HR_RECORD_CUSTODY, {key, sizeof(key)}, input};
    require(hr_cap_is_removed_quota(&record));
    const enum hr_err err = hr_cap_restore_removed_quota(&map, &record);
    struct hr_span value;
    if (hr_replicated_map_find(&map, HR_SPAN(".missing.\1\2\3\4"), &value)) {
        require(err == HR_OK && value.bytes == 4 && memcmp(value.at, input.at + input.bytes - 4, 4) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_cap_rules rules;
    static uint8_t again[HR_CAP_RULES_BYTES_MAX];
    static struct hr_cap_limit limit;
    struct hr_caps_write write;
    struct hr_cap_floor_snapshot floor;
    struct hr_span input = {(const char *)data, bytes};
    read_stored_regions(input);
    restore_removed_quota(input);
    if (hr_cap_rules_decode(input, &rules) == HR_OK) {
        require(hr_cap_rules_encode(&rules, again) == bytes && memcmp(again, data, bytes) == 0);
        for (uint32_t i = 0; i < rules.count; i++) {
            hr_cap_rule_fill(&rules, &rules.at[i], &limit);
            require((limit.number & ~UINT32_C(1)) == rules.at[i].number);
        }
    }
    struct hr_cap_tags tags;
    if (hr_cap_snapshot_decode(input, &write, &tags) == HR_OK) {
        require(hr_cap_snapshot_encode(&write, tags.count > 0 ? &tags : NULL, again) == bytes &&
                memcmp(again, data, bytes) == 0);
    }
    if (hr_cap_receipts_decode(input, &write) == HR_OK) {
        require(hr_cap_receipts_encode(&write, again) == bytes && memcmp(again, data, bytes) == 0);
    }
    if (hr_cap_floor_decode(input, &floor) == HR_OK) {
        require(hr_cap_floor_encode(&floor, again) == bytes && memcmp(again, data, bytes) == 0);
        require(hr_cap_instant_of(floor.offset, floor.uptime_ns) >= HR_CAP_LONG_AGO);
    }
    const struct hr_cap_weights weights = hr_cap_weights_decode(input, &(struct hr_cap_tags){3, {1, 2, 3}});
    uint32_t any = 0;
    for (uint32_t k = 0; k < HR_REGIONS_MAX; k++) {
        require(weights.of[k] <= (k < 3 ? INT32_MAX : 0));
        any |= weights.of[k];
    }
    require(any != 0 || !weights.are_usable);
    return 0;
}

/* Dashboard: samples decisions and assembles the data of the dashboard's page, for the daemon and the operator's
 * pages.
 *
 * Thread: each worker samples its own decisions. Each section says where the rest runs. */
#ifndef HR_NODE_ADMIN_DASHBOARD_DASHBOARD_H
#define HR_NODE_ADMIN_DASHBOARD_DASHBOARD_H

#include <stdint.h>

#include "base/hash.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/policy/limit.h"
#include "node/admin/control.h"
#include "node/admin/metrics/metrics.h"
#include "node/metrics/observer.h"
#include "node/metrics/safe_attributes.h"
#include "rpc/msgpack/writer.h"

/* --- dashboard.c ---
 * Dashboard: the data behind the operator's page at / (docs/internals/observability.md). Each node records a sample
 * of its own decisions every two seconds. The node that serves the page fetches those of the others, and the browser
 * adds them up. node/door/web/api.js describes the JSON.
 * Thread: the state is the first worker's; others use it while all are paused. Memory: heap. */

/* When the cores are made, and before the workers run. NULL: no memory. */
struct hr_dashboard *hr_dashboard_new(const struct hr_control *control, const struct hr_hash_key *secret);

/* After the workers have stopped. NULL is fine. */
void hr_dashboard_free(struct hr_dashboard *dashboard);

/* In each turn of the first worker. */
void hr_dashboard_turn(struct hr_dashboard *dashboard, struct hr_now now);

/* The region's state and the samples from `cursor` on, as JSON, on the thread of that worker. The text lies in the
 * buffer; empty: no memory. */
struct hr_span hr_dashboard_read(struct hr_dashboard *dashboard, uint32_t worker, uint64_t cursor,
                                 struct hr_page_buffer *buffer);

/* For `hot_keys`, while the other workers are paused. The first adds a counter's name, if it is known. The second adds
 * the lists `denied` and `near_quota`. */
void hr_dashboard_add_name(const struct hr_dashboard *dashboard, struct hr_id128 counter, struct hr_map *map);
void hr_dashboard_add_lists(const struct hr_dashboard *dashboard, struct hr_map *map);

/* --- sightings.c ---
 * Sightings: the keys that a worker's sample has lately met, with the values of their safe attributes. A table is an
 * array whose length is a multiple of 4. A new key replaces the least recently seen of four entries.
 * Thread: one at a time. Memory: the caller's; zero-filled, a table or a list is empty. */

#define HR_SIGHTINGS_MAX 128U /* of a table that is listed */
#define HR_SIGHTINGS_LISTED_MAX 20U
#define HR_KEY_NAME_BYTES_MAX 224U
#define HR_KEY_ATTRIBUTES_MAX 15U /* so that a map's head is one byte */

/* The attributes that select a counter, or that a rule looks at. */
struct hr_key_attributes {
    uint32_t count;
    struct hr_attribute at[HR_KEY_ATTRIBUTES_MAX];
};

/* Two MessagePack maps: the key's attributes, and the other safe attributes of one of its requests, which may select a
 * tier. A value is nil if it is not safe, does not fit or is no UTF-8. */
struct hr_key_name {
    uint8_t key_bytes, bytes;
    char packed[HR_KEY_NAME_BYTES_MAX];
};

struct hr_sighting {
    struct hr_id128 id; /* the counter's; for a rule, a keyed hash of its name and the attributes */
    hr_ns seen_at, rename_at;
    uint64_t decisions;                      /* that its observations stand for; 0: the entry is free */
    uint64_t used, capacity;                 /* of a quota; 0 for a denial */
    enum hr_reason reason;                   /* of a denial */
    char limit[HR_LIMIT_NAME_BYTES_MAX + 1]; /* or the rule */
    struct hr_key_name name;
};

/* Denials by recency and then by number; quotas by how full they are. */
struct hr_sighting_list {
    uint32_t count;
    struct hr_sighting at[HR_SIGHTINGS_LISTED_MAX + 1]; /* the last is scratch */
};

/* Counts the observation in the id's entry, which is made if need be. The caller names it if rename_at is due. */
struct hr_sighting *hr_sightings_note(struct hr_sighting *table, uint32_t count, struct hr_id128 id,
                                      const struct hr_observation *observation);

/* NULL: the table lacks it. */
const struct hr_sighting *hr_sightings_find(const struct hr_sighting *table, uint32_t count, struct hr_id128 id);

void hr_key_name_write(struct hr_key_name *name, const struct hr_key_attributes *key,
                       const struct hr_observation *observation, const struct hr_safe_attributes *safe);

/* Adds the two maps as `key` and `attributes`. */
void hr_key_name_add(const struct hr_key_name *name, struct hr_map *map);

/* Merges in what a table of HR_SIGHTINGS_MAX entries has seen within HR_HISTORY_NS. */
void hr_sighting_list_add(struct hr_sighting_list *list, const struct hr_sighting *table, hr_ns now);

/* An array of as many entries as fit bytes_max, not counting its head. */
void hr_sighting_list_pack(const struct hr_sighting_list *list, hr_ns now, size_t bytes_max, struct hr_packer *out);

/* --- counts.c ---
 * Counts: admissions and denials by route or by counter during one interval, in a table of fixed size. The first to
 * come get the entries. What is frequent comes early, so a flood of distinct values displaces only rare ones.
 * Thread: one at a time. Memory: the struct; zero-filled, it is empty. */

#define HR_COUNTS_MAX 512U
#define HR_COUNT_LABEL_BYTES_MAX 120U

struct hr_count {
    struct hr_id128 id; /* a keyed hash */
    uint64_t admitted, denied;
    uint32_t label_bytes;
    char label[HR_COUNT_LABEL_BYTES_MAX];
};

struct hr_counts {
    uint32_t count;
    uint16_t index[2 * HR_COUNTS_MAX]; /* open addressing: an entry's number and 1, or 0 */
    struct hr_count entries[HR_COUNTS_MAX];
};

/* The entry of that id, made if need be. A label that is too long is cut between characters, and ends in an ellipsis.
 * NULL: the table is full. */
struct hr_count *hr_counts_entry(struct hr_counts *counts, struct hr_id128 id, struct hr_span label);

/* Adds the `count` largest entries of `part` to `sum`, and empties `part`. */
void hr_counts_move_top(struct hr_counts *part, uint32_t count, struct hr_counts *sum);

/* Sorts the entries, the largest first. The table can then only be read or cleared. */
void hr_counts_sort(struct hr_counts *counts);

void hr_counts_clear(struct hr_counts *counts);

/* --- history.c ---
 * History: the dashboard's recent samples, this node's and those fetched from others, in the order of their arrival.
 * Each has a serial number, which readers use as a cursor. The oldest are dropped by age, count and size.
 * Thread: one at a time. Memory: the struct, zero-filled at first; the heap for the samples. */

#define HR_SAMPLE_INTERVAL_NS (2 * HR_NS_PER_S)
#define HR_SAMPLE_BYTES_MAX (28U << 10)
#define HR_HISTORY_NS (600 * HR_NS_PER_S)
#define HR_HISTORY_SAMPLES_MAX 32768U
#define HR_HISTORY_BYTES_MAX (32U << 20)

/* What one node decided during one interval. */
struct hr_activity_sample {
    uint64_t node;       /* its member id */
    hr_ns ended_at;      /* by this node's steady clock, so the nodes' wall clocks need not agree */
    struct hr_span body; /* one MessagePack value (recorder.c) */
};

struct hr_activity_history {
    uint64_t first, next; /* the serial numbers of the oldest sample, and of the one to come */
    size_t bytes;
    struct hr_activity_sample *ring[HR_HISTORY_SAMPLES_MAX];
};

void hr_history_deinit(struct hr_activity_history *history);

/* Copies the sample. False: it exceeds HR_SAMPLE_BYTES_MAX, or there is no memory. */
bool hr_history_add(struct hr_activity_history *history, const struct hr_activity_sample *sample);

void hr_history_expire(struct hr_activity_history *history, hr_ns now);

/* The first sample from *cursor on; the cursor then points past it. NULL: there is none, and the cursor is at the end.
 * Borrowed until the history changes. */
const struct hr_activity_sample *hr_history_next(const struct hr_activity_history *history, uint64_t *cursor);

/* --- overview.c ---
 * Overview: what the dashboard shows besides samples, as MessagePack. No attribute value is part of it, not even one
 * from the limits file.
 * Thread: any worker's, while all others are paused. Memory: none. */

#define HR_OVERVIEW_LIMITS_MAX 256U
#define HR_OVERVIEW_CAPS_MAX 64U

/* Adds this node's health, its problems, and its part of the strict caps. */
void hr_overview_add_node(const struct hr_control *control, struct hr_now now, struct hr_map *map);

/* An array: the names of the lists. */
void hr_overview_pack_lists(const struct hr_policy *policy, struct hr_packer *out);

/* An array: the regions that share global caps; empty if there is only this one. */
void hr_overview_pack_regions(const struct hr_control *control, hr_ns now, struct hr_packer *out);

/* An array: the limits' numbers and modes. Shadow, canary and global limits come first. */
void hr_overview_pack_limits(const struct hr_limit_set *set, struct hr_packer *out);

/* --- recorder.c ---
 * Recorder: sums up what all workers of this node decided during one interval, as the body of a sample:
 *
 *   [length in ms, admitted, denied, degraded,
 *    [[limit, admitted, denied, would deny]...], [[route, admitted, denied]...],
 *    [[counter, limit, admitted, denied, key?, attributes?]...], [["throttle" or "rule NAME", admitted, denied]...]]
 *
 * Totals and limits are exact; the rest is sampled (sampler.c). Later versions may append to any array.
 * Thread: the first worker's. Memory: heap. */

/* Of one sample. */
#define HR_RECORDED_LIMITS_MAX 128U
#define HR_RECORDED_ROUTES_MAX 32U
#define HR_RECORDED_KEYS_MAX 16U
#define HR_RECORDED_OTHERS_MAX 16U

struct hr_sample_recorder;

/* Before the workers run. It observes them until they have stopped. NULL: no memory. */
struct hr_sample_recorder *hr_sample_recorder_new(const struct hr_control *control, const struct hr_hash_key *secret,
                                                  hr_ns now);
void hr_sample_recorder_free(struct hr_sample_recorder *recorder);

/* Ends the interval, for which it pauses the other workers. The body is good until the next call. False: no memory;
 * the interval goes on. */
bool hr_sample_recorder_take(struct hr_sample_recorder *recorder, hr_ns now, struct hr_span *ret_body);

/* While the other workers are paused. NULL: no worker has the counter's name. */
const struct hr_key_name *hr_sample_recorder_name(const struct hr_sample_recorder *recorder, struct hr_id128 counter);

/* Likewise. Adds the lists `denied` and `near_quota`, whose entries take up to bytes_max in all. */
void hr_sample_recorder_add_lists(const struct hr_sample_recorder *recorder, size_t bytes_max, struct hr_map *map);

/* --- sampler.c ---
 * Sampler: one worker's observer for the heatmaps and the lists of keys. It counts decisions by route and by counter:
 * all of them while there are few, and else a weighted sample of about HR_SAMPLER_TARGET in each interval.
 * Thread: the worker's, or any while that is paused. Memory: the struct. */

#define HR_SAMPLER_TARGET 1024U
#define HR_SAMPLER_NAMES_MAX 512U
#define HR_NEAR_QUOTA_PERCENT 80U /* or the limit's warn_at, if that is lower */

struct hr_sampler {
    struct hr_observers *observers;
    uint32_t number; /* among them */
    const struct hr_safe_attributes *safe;
    struct hr_hash_key key; /* hr_attribute_hash_key */
    uint32_t rate_ppm;
    uint32_t taken;          /* at this rate */
    uint64_t decisions;      /* that the interval's observations stand for */
    struct hr_counts routes; /* by `route`, or else `path`; labelled with the value if it is safe, else with its hash */
    struct hr_counts keys;   /* by counter; labelled with the limit's name */
    struct hr_counts others; /* what no limit tallies: "throttle", and "rule NAME" for each rule that decided */
    struct hr_sighting names[HR_SAMPLER_NAMES_MAX]; /* of any counter; empty unless some attribute is safe */
    struct hr_sighting denied[HR_SIGHTINGS_MAX], near_quota[HR_SIGHTINGS_MAX];
};

/* Joins the observers. The sampler is zero-filled, and stays at its address. */
void hr_sampler_init(struct hr_sampler *sampler, struct hr_observers *observers, const struct hr_safe_attributes *safe,
                     const struct hr_hash_key *key);

/* Chooses the next interval's rate. The caller empties the counts. */
void hr_sampler_begin_interval(struct hr_sampler *sampler);

/* --- tallies.c ---
 * Tallies: what each limit decided during one interval, from totals that only rise. Limits are matched by name, as
 * their places change with each reload.
 * Thread: one at a time. Memory: heap. Zero-filled, it is empty. */

struct hr_limit_counts {
    uint64_t admitted, denied;
    uint64_t would_deny; /* in shadow, or outside its canary */
};

struct hr_limit_tally {
    char name[HR_LIMIT_NAME_BYTES_MAX + 1];
    struct hr_limit_counts total, recent;
};

struct hr_tallies {
    struct hr_limit_tally *at;
    uint32_t count;
};

/* `now` has its names and totals. Fills in `recent`, the rise since `before`, and sorts `now` by name, as `before` is.
 */
void hr_tallies_subtract(struct hr_tallies *now, const struct hr_tallies *before);

/* Up to count_max of those that decided anything recently. Those that denied, or would have, come first, then the
 * busiest. Returns how many. */
uint32_t hr_tallies_top(const struct hr_tallies *tallies, uint32_t count_max, const struct hr_limit_tally **ret_top);

#endif

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "node/admin/dashboard/dashboard.h"

/* Rates are halved from HR_PPM, so that an observation stands for a whole number of decisions down to 1 in 64, and for
 * nearly one below that. */
#define RATE_PPM_MIN 30U

/* A key's name is written anew after this time, since its other attributes, such as its plan, may change. */
#define RENAME_NS (10 * HR_NS_PER_S)

static void set_rate(struct hr_sampler *sampler, uint32_t rate_ppm)
{
    sampler->rate_ppm = rate_ppm > RATE_PPM_MIN ? rate_ppm : RATE_PPM_MIN;
    sampler->taken = 0;
    hr_observers_set_rates(sampler->observers, sampler->number,
                           (struct hr_sample_rates){sampler->rate_ppm, sampler->rate_ppm});
}

static void add(struct hr_count *entry, bool is_admitted, uint64_t weight)
{
    if (entry != NULL) {
        *(is_admitted ? &entry->admitted : &entry->denied) += weight;
    }
}

/* Forward auth sends a `path`, and no `route` unless the limits file derives one. */
static const struct hr_attribute *route_of(const struct hr_observation *observation)
{
    const struct hr_attribute *path = NULL;
    for (uint32_t i = 0; i < observation->attribute_count; i++) {
        const struct hr_attribute *attribute = &observation->attributes[i];
        if (hr_span_equal(attribute->name, HR_SPAN("route"))) {
            return attribute;
        }
        if (hr_span_equal(attribute->name, HR_SPAN("path"))) {
            path = attribute;
        }
    }
    return path;
}

static struct hr_count *entry_labelled(const struct hr_sampler *sampler, struct hr_counts *counts, struct hr_span label)
{
    return hr_counts_entry(counts, hr_keyed_hash(&sampler->key, label.at, label.bytes), label);
}

static struct hr_count *rule_entry(struct hr_sampler *sampler, struct hr_span name)
{
    char label[sizeof("rule ") + HR_LIMIT_NAME_BYTES_MAX];
    (void)snprintf(label, sizeof(label), "rule %.*s", (int)name.bytes, name.at);
    return entry_labelled(sampler, &sampler->others, hr_span_of(label));
}

static struct hr_count *route_entry(struct hr_sampler *sampler, const struct hr_attribute *route)
{
    char hash[HR_HASHED_VALUE_BYTES];
    struct hr_span label = hr_attribute_is_safe(sampler->safe, route->name)
                               ? route->value
                               : hr_attribute_hash(&sampler->key, route->value, hash);
    return entry_labelled(sampler, &sampler->routes, label);
}

/* --- keys --- */

static void add_to_key(struct hr_key_attributes *key, struct hr_span name, const struct hr_span *value)
{
    for (uint32_t i = 0; i < key->count; i++) {
        if (hr_span_equal(key->at[i].name, name)) {
            value = NULL;
        }
    }
    if (value != NULL && key->count < HR_KEY_ATTRIBUTES_MAX) {
        key->at[key->count++] = (struct hr_attribute){name, *value};
    }
}

static void name_sighting(const struct hr_sampler *sampler, struct hr_sighting *sighting, struct hr_span limit,
                          const struct hr_key_attributes *key, const struct hr_observation *observation)
{
    hr_assert(limit.bytes < sizeof(sighting->limit));
    memcpy(sighting->limit, limit.at, limit.bytes);
    sighting->limit[limit.bytes] = '\0';
    hr_key_name_write(&sighting->name, key, observation, sampler->safe);
    sighting->rename_at = sighting->seen_at + RENAME_NS;
}

static struct hr_sighting *note_counter(const struct hr_sampler *sampler, struct hr_sighting *table, uint32_t count,
                                        const struct hr_row *row, const struct hr_observation *observation)
{
    struct hr_sighting *sighting = hr_sightings_note(table, count, row->counter, observation);
    const struct hr_staged *staged = &sampler->observers->staged;
    const struct hr_limit *limit = row->limit;
    struct hr_key_attributes key;
    if (sighting->seen_at < sighting->rename_at) {
        return sighting;
    }
    key.count = 0;
    if (observation->is_throttle) {
        key.at[key.count++] = observation->attributes[0];
    } else {
        for (uint32_t i = 0; i < limit->key_count; i++) {
            add_to_key(&key, limit->key[i], hr_staged_key_of(staged, limit, limit->key[i]));
        }
        add_to_key(&key, limit->shard_by, limit->shard_by.bytes > 0 ? hr_staged_key(staged, limit->shard_by) : NULL);
    }
    name_sighting(sampler, sighting, limit->name, &key, observation);
    return sighting;
}

/* A rule has no counter, so the attributes of its conditions stand for the key. */
static void note_rule_denial(struct hr_sampler *sampler, const struct hr_observation *observation)
{
    const struct hr_access_rule *rule = observation->rule;
    struct hr_id128 id = hr_keyed_hash(&sampler->key, rule->name.at, rule->name.bytes);
    struct hr_key_attributes key = {0};
    for (uint32_t i = 0; i < rule->when.count; i++) {
        const struct hr_span name = rule->when.conditions[i].attribute;
        add_to_key(&key, name, hr_staged_value(&sampler->observers->staged, name));
    }
    for (uint32_t i = 0; i < key.count; i++) {
        const struct hr_id128 pair[] = {id, hr_keyed_hash(&sampler->key, key.at[i].value.at, key.at[i].value.bytes)};
        id = hr_keyed_hash(&sampler->key, pair, sizeof(pair));
    }
    struct hr_sighting *sighting = hr_sightings_note(sampler->denied, HR_SIGHTINGS_MAX, id, observation);
    sighting->reason = HR_REASON_RULE;
    if (sighting->seen_at >= sighting->rename_at) {
        name_sighting(sampler, sighting, rule->name, &key, observation);
    }
}

static bool is_near_quota(const struct hr_row *row)
{
    const uint64_t capacity = hr_row_capacity(row);
    return hr_algorithm_has_calendar(row->limit->rule.algorithm) && row->allowed && row->remaining < capacity &&
           (row->warning || row->remaining <= capacity * (100 - HR_NEAR_QUOTA_PERCENT) / 100);
}

static void note_row(struct hr_sampler *sampler, const struct hr_row *row, const struct hr_observation *observation)
{
    bool is_denied = !row->allowed && hr_row_mode(row) == HR_ENFORCE;
    add(hr_counts_entry(&sampler->keys, row->counter, row->limit->name), !is_denied, HR_PPM / observation->rate_ppm);
    if (sampler->safe->count > 0) {
        (void)note_counter(sampler, sampler->names, HR_SAMPLER_NAMES_MAX, row, observation);
    }
    if (is_denied) {
        note_counter(sampler, sampler->denied, HR_SIGHTINGS_MAX, row, observation)->reason = row->reason;
    } else if (observation->decision->allowed && is_near_quota(row)) {
        struct hr_sighting *sighting = note_counter(sampler, sampler->near_quota, HR_SIGHTINGS_MAX, row, observation);
        sighting->capacity = hr_row_capacity(row);
        sighting->used = sighting->capacity - row->remaining;
    }
}

/* --- the observer --- */

static void observe(void *user, const struct hr_observation *observation)
{
    struct hr_sampler *sampler = user;
    const struct hr_decision *decision = observation->decision;
    const struct hr_attribute *route = route_of(observation);
    uint64_t weight = HR_PPM / observation->rate_ppm;
    if (route != NULL) {
        add(route_entry(sampler, route), decision->allowed, weight);
    }
    if (observation->is_throttle) {
        add(entry_labelled(sampler, &sampler->others, HR_SPAN("throttle")), decision->allowed, weight);
    } else if (decision->reason == HR_REASON_RULE) {
        add(rule_entry(sampler, decision->rule), decision->allowed, weight);
    }
    if (decision->reason == HR_REASON_RULE && !decision->allowed && observation->rule != NULL) {
        note_rule_denial(sampler, observation);
    }
    for (uint32_t i = 0; i < decision->row_count; i++) {
        note_row(sampler, &decision->rows[i], observation);
    }
    sampler->decisions += weight;
    if (++sampler->taken > HR_SAMPLER_TARGET) {
        set_rate(sampler, sampler->rate_ppm / 4); /* the load has risen */
    }
}

void hr_sampler_init(struct hr_sampler *sampler, struct hr_observers *observers, const struct hr_safe_attributes *safe,
                     const struct hr_hash_key *key)
{
    const struct hr_observer observer = {.takes_brief_denials = true, .observe = observe, .user = sampler};
    sampler->observers = observers;
    sampler->number = hr_observers_add(observers, &observer);
    sampler->safe = safe;
    sampler->key = *key;
    set_rate(sampler, HR_PPM);
}

void hr_sampler_begin_interval(struct hr_sampler *sampler)
{
    uint32_t rate_ppm = HR_PPM;
    for (uint64_t expected = sampler->decisions; expected > HR_SAMPLER_TARGET; expected /= 2) {
        rate_ppm /= 2;
    }
    sampler->decisions = 0;
    set_rate(sampler, rate_ppm);
}

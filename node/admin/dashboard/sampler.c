#include <stdio.h>

#include "node/admin/dashboard/dashboard.h"

/* Rates are halved from HR_PPM, so that an observation stands for a whole number of decisions down to 1 in 64, and for
 * nearly one below that. */
#define RATE_PPM_MIN 30U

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
        path = hr_span_equal(attribute->name, HR_SPAN("path")) ? attribute : path;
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
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        bool is_denied = !row->allowed && hr_row_mode(row) == HR_ENFORCE;
        add(hr_counts_entry(&sampler->keys, row->counter, row->limit->name), !is_denied, weight);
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

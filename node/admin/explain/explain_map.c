#include "node/admin/explain/explain.h"
#include "node/admin/overrides/overrides.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/writer.h"

static void pack_attributes(struct hr_packer *out, const struct hr_attribute *all, uint32_t count)
{
    hr_pack_map(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, all[i].name);
        hr_pack_text(out, all[i].value);
    }
}

static void pack_rule(struct hr_packer *out, const struct hr_access_rule *rule)
{
    if (rule == NULL) {
        hr_pack_nil(out);
        return;
    }
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", rule->name);
    hr_map_add_text(&map, "action", hr_access_name(rule->action));
}

static void add_key_and_when(struct hr_map *map, const struct hr_explain *explain, const struct hr_limit *limit)
{
    struct hr_array key = hr_array_begin(hr_map_add(map, "key"));
    for (uint32_t i = 0; i < limit->key_count; i++) {
        struct hr_map part = hr_map_begin(hr_array_add(&key));
        hr_map_add_span(&part, "attribute", limit->key[i]);
        hr_map_add_flag(&part, "present", hr_staged_key(explain->staged, limit->key[i]) != NULL);
    }
    struct hr_array when = hr_array_begin(hr_map_add(map, "when"));
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_span *value = hr_staged_value(explain->staged, limit->when[i].attribute);
        struct hr_map condition = hr_map_begin(hr_array_add(&when));
        hr_map_add_span(&condition, "attribute", limit->when[i].attribute);
        hr_map_add_flag(&condition, "present", value != NULL);
        hr_map_add_flag(&condition, "holds", hr_staged_condition_holds(explain->staged, &limit->when[i], value));
    }
}

static void pack_penalty(struct hr_packer *out, const struct hr_penalty *penalty)
{
    hr_pack_array(out, penalty->step_count);
    for (uint32_t i = 0; i < penalty->step_count; i++) {
        struct hr_map map = hr_map_begin(out);
        hr_map_add_number(&map, "after", penalty->steps[i].after);
        hr_map_add_text(&map, "do", hr_penalty_action_name(penalty->steps[i].action));
        hr_map_add_number(&map, "for_ms", (uint64_t)hr_ms_ceil((int64_t)penalty->steps[i].for_ns));
    }
}

/* Only what the limit has. */
static void add_terms(struct hr_map *map, const struct hr_explain *explain, const struct hr_limit *limit,
                      const struct hr_terms *terms)
{
    if (limit->cost_count > 0) {
        hr_map_add_number(map, "cost", hr_terms_cost(terms, explain->request->cost));
    }
    if (terms->override > 0) {
        hr_map_add_number(map, "override", terms->override);
    }
    if (terms->has_amount) {
        hr_map_add_number(map, "amount", terms->amount);
    }
    if (terms->override > 0 || terms->has_amount) {
        hr_map_add_number(map, "limit", hr_terms_deny_all(terms, limit) ? 0 : hr_terms_numbers(terms, limit).capacity);
    }
    if (terms->anchor_day != 0 || limit->anchor_day != 0) {
        hr_map_add_number(map, "anchor_day", terms->anchor_day != 0 ? terms->anchor_day : limit->anchor_day);
    }
    if (limit->keep_previous) {
        hr_map_add_flag(map, "keep_previous", true);
    }
    if (limit->retry_when.count > 0) {
        hr_map_add_flag(map, "retry", terms->is_retry);
    }
    if (limit->borrow_from.bytes > 0) {
        hr_map_add_span(map, "borrow_from", limit->borrow_from);
    }
    if (hr_wait_concerns(explain->request, limit)) {
        hr_map_add_number(map, "max_wait_ms", explain->request->max_wait_ms);
    }
    if (limit->has_canary) {
        hr_map_add_text(map, "mode", hr_terms_mode(terms, limit) == HR_SHADOW ? "shadow" : "enforce");
    }
    if (limit->refund_on != NULL) {
        hr_pack_status_set(hr_map_add(map, "refund_on"), limit->refund_on);
    }
    if (limit->warn_count > 0) {
        struct hr_packer *levels = hr_map_add(map, limit->has_warn_left ? "warn_left" : "warn_at_ppm");
        hr_pack_array(levels, limit->warn_count);
        for (uint32_t i = 0; i < limit->warn_count; i++) {
            hr_pack_whole(levels, limit->warn_levels[i]);
        }
    }
    if (limit->warn_in_shadow) {
        hr_map_add_flag(map, "warn_in_shadow", true);
    }
    if (limit->penalty != NULL) {
        pack_penalty(hr_map_add(map, "penalty"), limit->penalty);
    }
}

static void add_outcome(struct hr_map *map, const struct hr_explain *explain, const struct hr_limit *limit,
                        const struct hr_explained_limit *explained)
{
    if (explained->run_time != NULL) {
        hr_override_pack(explain->limiter, explained->run_time, explain->staged->now.wall,
                         hr_map_add(map, "run_time_override"));
    }
    if (explained->is_invalid) {
        hr_map_add_text(map, "error", explained->fault.text);
    } else if (explained->is_touched) {
        const struct hr_terms terms = hr_explained_terms(explained);
        add_terms(map, explain, limit, &terms);
    }
}

static void pack_limit(struct hr_packer *out, const struct hr_explain *explain, const struct hr_limit *limit)
{
    struct hr_explained_limit explained;
    hr_explain_limit(explain, limit, &explained);
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", limit->name);
    hr_map_add_flag(&map, "touched", explained.is_touched);
    add_key_and_when(&map, explain, limit);
    add_outcome(&map, explain, limit, &explained);
}

void hr_explain_pack(const struct hr_explain *explain, struct hr_span text, struct hr_packer *out)
{
    const struct hr_staged *staged = explain->staged;
    struct hr_map map = hr_map_begin(out);
    if (explain->policy != NULL) {
        pack_attributes(hr_map_add(&map, "attributes"), staged->attributes, staged->attribute_count);
        pack_attributes(hr_map_add(&map, "keys"), staged->keys, staged->attribute_count);
        pack_rule(hr_map_add(&map, "rule"), staged->rule);
    }
    hr_pack_array(hr_map_add(&map, "limits"), explain->limit_count);
    for (uint32_t i = 0; i < explain->limit_count; i++) {
        pack_limit(out, explain, &explain->limits[i]);
    }
    struct hr_request_fault fault;
    if (hr_explain_is_refused(explain, &fault)) {
        hr_map_add_text(&map, "error", fault.text);
    }
    if (text.bytes > 0) {
        hr_map_add_span(&map, "text", text);
    }
}

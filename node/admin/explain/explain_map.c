#include "node/admin/explain/explain.h"
#include "node/admin/fields.h"
#include "node/admin/overrides/override_map.h"

static void pack_flag(struct hr_packer *out, const char *key, bool value)
{
    hr_pack_key(out, key);
    hr_pack_bool(out, value);
}

static void pack_span(struct hr_packer *out, const char *key, struct hr_span value)
{
    hr_pack_key(out, key);
    hr_pack_text(out, value);
}

static void pack_attributes(struct hr_packer *out, const char *key, const struct hr_attribute *all, uint32_t count)
{
    hr_pack_key(out, key);
    hr_pack_map(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, all[i].name);
        hr_pack_text(out, all[i].value);
    }
}

static void pack_rule(struct hr_packer *out, const struct hr_access_rule *rule)
{
    hr_pack_key(out, "rule");
    if (rule == NULL) {
        hr_pack_nil(out);
        return;
    }
    hr_pack_map(out, 2);
    pack_span(out, "name", rule->name);
    hr_pack_text_field(out, "action", hr_access_name(rule->action));
}

static void pack_key_and_when(struct hr_packer *out, const struct hr_explain *explain, const struct hr_limit *limit)
{
    hr_pack_key(out, "key");
    hr_pack_array(out, limit->key_count);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        hr_pack_map(out, 2);
        pack_span(out, "attribute", limit->key[i]);
        pack_flag(out, "present", hr_explain_key(explain, limit->key[i]) != NULL);
    }
    hr_pack_key(out, "when");
    hr_pack_array(out, limit->when_count);
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_span *value = hr_staged_value(explain->staged, limit->when[i].attribute);
        hr_pack_map(out, 3);
        pack_span(out, "attribute", limit->when[i].attribute);
        pack_flag(out, "present", value != NULL);
        pack_flag(out, "holds", hr_staged_condition_holds(explain->staged, &limit->when[i], value));
    }
}

static void pack_penalty(struct hr_packer *out, const struct hr_penalty *penalty)
{
    hr_pack_key(out, "penalty");
    hr_pack_array(out, penalty->step_count);
    for (uint32_t i = 0; i < penalty->step_count; i++) {
        hr_pack_map(out, 3);
        hr_pack_number_field(out, "after", penalty->steps[i].after);
        hr_pack_text_field(out, "do", hr_penalty_action_name(penalty->steps[i].action));
        hr_pack_number_field(out, "for_ms", (uint64_t)hr_ms_ceil((int64_t)penalty->steps[i].for_ns));
    }
}

/* Only what the limit has. Returns how many pairs that was. */
static uint32_t pack_terms(struct hr_packer *out, const struct hr_explain *explain, const struct hr_limit *limit,
                           const struct hr_terms *terms)
{
    uint32_t count = 0;
    if (limit->cost_count > 0) {
        hr_pack_number_field(out, "cost", hr_terms_cost(terms, explain->request->cost));
        count++;
    }
    if (terms->override > 0) {
        hr_pack_number_field(out, "override", terms->override);
        count++;
    }
    if (terms->has_amount) {
        hr_pack_number_field(out, "amount", terms->amount);
        count++;
    }
    if (terms->override > 0 || terms->has_amount) {
        hr_pack_number_field(out, "limit",
                             hr_terms_deny_all(terms, limit) ? 0 : hr_terms_numbers(terms, limit).capacity);
        count++;
    }
    if (terms->anchor_day != 0 || limit->anchor_day != 0) {
        hr_pack_number_field(out, "anchor_day", terms->anchor_day != 0 ? terms->anchor_day : limit->anchor_day);
        count++;
    }
    if (limit->keep_previous) {
        pack_flag(out, "keep_previous", true);
        count++;
    }
    if (limit->retry_when.count > 0) {
        pack_flag(out, "retry", terms->is_retry);
        count++;
    }
    if (limit->borrow_from.bytes > 0) {
        hr_pack_key(out, "borrow_from");
        hr_pack_text(out, limit->borrow_from);
        count++;
    }
    if (hr_wait_concerns(explain->request, limit)) {
        hr_pack_number_field(out, "max_wait_ms", explain->request->max_wait_ms);
        count++;
    }
    if (limit->has_canary) {
        hr_pack_text_field(out, "mode", hr_terms_mode(terms, limit) == HR_SHADOW ? "shadow" : "enforce");
        count++;
    }
    if (limit->penalty != NULL) {
        pack_penalty(out, limit->penalty);
        count++;
    }
    return count;
}

static uint32_t pack_outcome(struct hr_packer *out, const struct hr_explain *explain, const struct hr_limit *limit,
                             const struct hr_explained_limit *explained)
{
    if (explained->is_invalid) {
        hr_pack_text_field(out, "error", explained->fault.text);
        return 1;
    }
    if (explained->run_time != NULL) {
        hr_pack_key(out, "run_time_override");
        hr_override_pack(explain->limiter, explained->run_time, explain->staged->now.wall, out);
    }
    const struct hr_terms terms = hr_explained_terms(explained);
    return explained->is_touched ? (explained->run_time != NULL) + pack_terms(out, explain, limit, &terms) : 0;
}

static void pack_limit(struct hr_packer *out, const struct hr_explain *explain, const struct hr_limit *limit)
{
    struct hr_explained_limit explained;
    struct hr_packer measure = {0};
    hr_explain_limit(explain, limit, &explained);
    hr_pack_map(out, 4 + pack_outcome(&measure, explain, limit, &explained));
    pack_span(out, "name", limit->name);
    pack_flag(out, "touched", explained.is_touched);
    pack_key_and_when(out, explain, limit);
    (void)pack_outcome(out, explain, limit, &explained);
}

void hr_explain_pack(const struct hr_explain *explain, struct hr_span text, struct hr_packer *out)
{
    const struct hr_staged *staged = explain->staged;
    hr_pack_map(out, 1U + (explain->policy != NULL ? 3 : 0) + (text.bytes > 0));
    if (explain->policy != NULL) {
        pack_attributes(out, "attributes", staged->attributes, staged->attribute_count);
        pack_attributes(out, "keys", staged->keys, staged->attribute_count);
        pack_rule(out, staged->rule);
    }
    hr_pack_key(out, "limits");
    hr_pack_array(out, explain->limit_count);
    for (uint32_t i = 0; i < explain->limit_count; i++) {
        pack_limit(out, explain, &explain->limits[i]);
    }
    if (text.bytes > 0) {
        pack_span(out, "text", text);
    }
}

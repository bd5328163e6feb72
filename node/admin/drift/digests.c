/* Hashes are chained where the order matters, and added where it does not. */
#include "node/admin/drift/digests.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/le.h"
#include "node/core/limit_map.h"

static uint64_t mix_text(uint64_t digest, struct hr_span text)
{
    return hr_plain_hash(text.bytes > 0 ? text.at : "", text.bytes, digest);
}

static uint64_t mix_number(uint64_t digest, uint64_t number)
{
    uint8_t bytes[sizeof(number)];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u64(&out, number);
    return hr_plain_hash(bytes, sizeof(bytes), digest);
}

static uint64_t digest_network(const struct hr_cidr *network)
{
    return hr_plain_hash(network->address, network->family_bytes, network->prefix_bits);
}

/* --- a limit --- */

static uint64_t digest_attribute(struct hr_span name, const struct hr_policy *policy)
{
    static const struct hr_declared_attribute undeclared;
    const struct hr_declared_attribute *found = hr_policy_attribute(policy, name);
    const struct hr_declared_attribute *attribute = found != NULL ? found : &undeclared;
    const uint8_t form[] = {attribute->is_integer,
                            attribute->fold_case,
                            attribute->trim,
                            attribute->is_ip,
                            attribute->is_ip ? attribute->v4_prefix : 0,
                            attribute->is_ip ? attribute->v6_prefix : 0};
    return mix_text(mix_text(mix_text(hr_plain_hash(form, sizeof(form), 0), name), attribute->of), attribute->match);
}

static uint64_t digest_pattern(const struct hr_pattern *pattern)
{
    const uint64_t digest = mix_number(pattern->kind, pattern->negated);
    if (pattern->kind == HR_MATCH_CIDR) {
        return mix_number(digest, digest_network(&pattern->cidr));
    }
    if (pattern->kind == HR_MATCH_RANGE) {
        const struct hr_number_range *range = pattern->range;
        const uint64_t low = mix_text(mix_number(digest, range->includes_low), range->low);
        return mix_text(mix_number(low, range->includes_high), range->high);
    }
    return mix_text(digest, pattern->text);
}

static uint64_t digest_when(struct hr_when when, const struct hr_policy *policy)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        uint64_t patterns = 0;
        for (uint32_t k = 0; k < condition->pattern_count; k++) {
            patterns += digest_pattern(&condition->patterns[k]);
        }
        sum += mix_number(mix_number(digest_attribute(condition->attribute, policy), condition->negated), patterns);
    }
    return sum;
}

static uint64_t digest_cost(const struct hr_cost *cost, const struct hr_policy *policy)
{
    const uint64_t digest = digest_when(cost->when, policy);
    if (cost->from_count == 0) {
        return mix_number(digest, cost->amount);
    }
    uint64_t terms = 0;
    for (uint32_t i = 0; i < cost->from_count; i++) {
        terms += mix_text(cost->weights != NULL ? cost->weights[i] + 1 : 0, cost->from[i]);
    }
    const uint64_t default_value = cost->has_default ? cost->default_value + 1 : 0;
    return mix_number(mix_number(mix_number(digest, terms), default_value), cost->max);
}

static uint64_t digest_tier(const struct hr_override *tier, const struct hr_policy *policy)
{
    const uint64_t numbers[] = {tier->denies_all, tier->rule.capacity, tier->rule.rate, tier->rule.period_ns};
    uint64_t digest = digest_when(tier->when, policy);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        digest = mix_number(digest, numbers[i]);
    }
    return digest;
}

/* The fields without conditions, as limits.get shows them, so that a new field is compared without further code. */
static bool digest_plain_fields(struct hr_limit limit, uint64_t *ret_digest)
{
    limit.description = HR_SPAN("");
    limit.when_count = 0;
    limit.cost_count = limit.override_count = 0;
    limit.implies_durability = limit.implies_on_unavailable = false;
    limit.rule.algorithm = hr_algorithm_canonical(limit.rule.algorithm);

    struct hr_packer measure = {0};
    hr_pack_limit(&measure, &limit);
    struct hr_packer packer = {.at = malloc(measure.wanted), .room = measure.wanted};
    if (packer.at == NULL) {
        return false;
    }
    hr_pack_limit(&packer, &limit);
    *ret_digest = mix_text(0, hr_packer_bytes(&packer));
    free(packer.at);
    return true;
}

bool hr_digest_limit(const struct hr_limit *limit, const struct hr_policy *policy, uint64_t *ret_digest)
{
    uint64_t digest = 0;
    if (!digest_plain_fields(*limit, &digest)) {
        return false;
    }
    digest = mix_number(digest, digest_when((struct hr_when){limit->when, limit->when_count}, policy));
    for (uint32_t i = 0; i < limit->key_count; i++) {
        digest = mix_number(digest, digest_attribute(limit->key[i], policy));
    }
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        digest = mix_number(digest, digest_cost(&limit->costs[i], policy));
    }
    for (uint32_t i = 0; i < limit->override_count; i++) {
        digest = mix_number(digest, digest_tier(&limit->overrides[i], policy));
    }
    *ret_digest = digest;
    return true;
}

/* --- lists --- */

uint64_t hr_digest_lists(const struct hr_policy *policy)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; policy != NULL && i < policy->list_count; i++) {
        const struct hr_list *list = &policy->lists[i];
        if (list->entry_count > 0) {
            sum += mix_text(list->digest, list->name);
        }
    }
    return sum;
}

/* --- api --- */

/* Of one attribute's sources, the earliest that a request has counts. 0: the attribute has no source. */
static uint64_t digest_sources(const struct hr_api_config *api, uint32_t first)
{
    uint64_t digest = 0;
    for (uint32_t i = first; i < api->mapping_count; i++) {
        const struct hr_mapping *source = &api->mappings[i];
        if (source->first == first && source->header_bytes + source->name_bytes > 0) {
            digest = mix_text(mix_number(digest, source->kind),
                              (struct hr_span){source->attribute, source->attribute_bytes});
            digest = mix_text(digest, (struct hr_span){source->header, source->header_bytes});
            digest = mix_text(digest, (struct hr_span){source->name, source->name_bytes});
        }
    }
    return digest;
}

/* The sum of the distinct digests. */
static uint64_t digest_set(const uint64_t *digests, uint32_t count)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t first = 0;
        while (digests[first] != digests[i]) {
            first++;
        }
        if (first == i) {
            sum += digests[i];
        }
    }
    return sum;
}

static uint64_t digest_proxies(const struct hr_api_config *api)
{
    uint64_t digests[HR_TRUSTED_PROXIES_MAX] = {0};
    for (uint32_t i = 0; i < api->proxy_count; i++) {
        digests[i] = digest_network(&api->proxies[i]);
    }
    return mix_number(digest_set(digests, api->proxy_count), api->names_proxies);
}

static uint64_t digest_origins(const struct hr_api_config *api)
{
    uint64_t digests[HR_CORS_ORIGINS_MAX] = {0};
    for (uint32_t i = 0; i < api->cors_origin_count; i++) {
        digests[i] = mix_text(0, hr_span_of(api->cors_origins[i]));
    }
    return digest_set(digests, api->cors_origin_count);
}

static uint64_t digest_refusals(const struct hr_api_refusals *refusals)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < refusals->count; i++) {
        const struct hr_api_refusal *refusal = &refusals->at[i];
        const uint64_t head = mix_text(refusal->status, hr_span_of(refusal->name));
        sum += mix_text(mix_text(head, hr_span_of(refusal->content_type)), hr_span_of(refusal->body));
    }
    return sum;
}

uint64_t hr_digest_api(const struct hr_api_config *api)
{
    uint64_t digest = 0;
    for (uint32_t i = 0; i < api->mapping_count; i++) {
        digest += digest_sources(api, i);
    }
    const uint64_t parts[] = {digest_proxies(api), digest_origins(api),      digest_refusals(&api->refusals),
                              api->max_delay_ns,   api->x_ratelimit_headers, api->hold_slots};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        digest = mix_number(digest, parts[i]);
    }
    return digest;
}

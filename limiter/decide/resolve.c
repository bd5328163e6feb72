#include "limiter/decide/resolve.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/inline.h"
#include "limiter/decide/loan.h"
#include "limiter/decide/model.h"
#include "limiter/decide/wait.h"
#include "limiter/memory/key_text.h"
#include "limiter/override/lookup.h"
#include "limiter/policy/invalid.h"
#include "limiter/policy/match.h"
#include "limiter/policy/path_key.h"
#include "limiter/policy/placement.h"
#include "limiter/policy/terms_of.h"

/* A cache of the last match, and the buffers of the policy stage. */
struct hr_resolver {
    struct hr_match match;
    uint64_t match_names;              /* hr_request.names for which `match` can be reused; 0: none */
    const struct hr_access_rule *rule; /* that was found with `match`, or NULL */
    bool is_plain_by_file;             /* no rule applies, and no matched limit has terms */
    bool is_match_plain;               /* nor are there run-time overrides to look up */
    bool is_match_noted;               /* all matched limits are noted as applied */
    uint64_t key_words[HR_KEY_TEXT_WORDS];
    struct hr_staged staged;
    struct hr_request_fault fault;
};

struct hr_resolver *hr_resolver_init(struct hr_bump *bump)
{
    return hr_bump_take(bump, 1, sizeof(struct hr_resolver), 64);
}

void hr_resolver_forget(struct hr_resolver *resolver)
{
    resolver->match_names = 0;
}

const char *hr_limiter_fault(const struct hr_limiter *limiter)
{
    return limiter->resolver->fault.text;
}

/* --- matching --- */

/* A rule can deny only a check. A reset or a reading ignores rules, and so reaches exempt clients too. */
static const struct hr_access_rule *rule_for(const struct hr_staged *staged, enum hr_purpose purpose)
{
    bool is_exempt = staged->rule != NULL && staged->rule->action == HR_ACCESS_ALLOW;
    return purpose == HR_FOR_CHECK || (is_exempt && purpose < HR_FOR_RESET) ? staged->rule : NULL;
}

static void stage(struct hr_limiter *limiter, const struct hr_request *request)
{
    hr_stage_run(limiter->set != NULL ? limiter->set->policy : NULL, request, &limiter->live, limiter->now,
                 &limiter->resolver->staged);
}

static enum hr_err match_staged(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_resolver *resolver = limiter->resolver;
    resolver->match.count = 0;
    stage(limiter, request);
    if (hr_has_invalid(&resolver->staged, request) &&
        hr_invalid_in_use(limiter->set, &resolver->staged, request, &resolver->fault)) {
        return HR_E_INVALID;
    }
    resolver->rule = rule_for(&resolver->staged, request->purpose);
    bool is_decided = resolver->rule != NULL && resolver->rule->action != HR_ACCESS_REQUIRE_LIMIT;
    return is_decided ? HR_OK : hr_limit_set_match_staged(limiter->set, &resolver->staged, &resolver->match);
}

static bool is_head(const struct hr_match *match)
{
    bool is = false;
    for (uint32_t i = 0; i < match->known_count; i++) {
        is |= hr_attribute_is_head(&match->attributes[match->positions[i]]);
    }
    return is;
}

static enum hr_err match_limits(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_resolver *resolver = limiter->resolver;
    struct hr_match *match = &resolver->match;
    match->count = 0;
    resolver->rule = NULL;
    resolver->match_names = 0;
    if (limiter->set == NULL) {
        return HR_OK;
    }
    if (limiter->set->policy != NULL || request->full_path.bytes > 0 || request->invalid_count > 0) {
        return match_staged(limiter, request);
    }
    enum hr_err err = hr_limit_set_match(limiter->set, request, match);
    resolver->match_names = err == HR_OK && !match->needs_values ? request->names : 0;
    return match->needs_values && is_head(match) ? match_staged(limiter, request) : err;
}

/* True if a matched limit counts by another value than the match has for its key. */
static bool has_own_key(const struct hr_match *match, const struct hr_limit *limit)
{
    const struct hr_staged *staged = match->staged;
    bool has = false;
    for (uint32_t i = 0; staged != NULL && staged->second_count > 0 && i < limit->key_count; i++) {
        has |= hr_staged_key_of(staged, limit, limit->key[i]) != hr_staged_key(staged, limit->key[i]);
    }
    return has;
}

static void note_applied(struct hr_limiter *limiter, struct hr_version *version)
{
    version->last_applied = limiter->versions.generation;
}

HR_APART static enum hr_err match_uncached(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_resolver *resolver = limiter->resolver;
    enum hr_err err = match_limits(limiter, request);
    bool is_plain = err == HR_OK && resolver->rule == NULL;
    /* A load empties the cache, so a cached match has passed here. select_limits notes the limits that are named. */
    resolver->is_match_noted = request->purpose < HR_FOR_RESET && request->limit_count == 0;
    for (uint32_t i = 0; i < resolver->match.count; i++) {
        uint32_t limit = resolver->match.limits[i];
        struct hr_version *version = hr_limiter_version(limiter, limit);
        if (resolver->is_match_noted) {
            note_applied(limiter, version);
        }
        is_plain = is_plain && !version->has_terms && !has_own_key(&resolver->match, &limiter->set->limits[limit]);
    }
    resolver->is_plain_by_file = is_plain;
    resolver->is_match_plain = is_plain && limiter->live.overrides == NULL;
    return err;
}

/* Finds the limits that the request touches. If they depend only on the attribute names, the result is reused for
 * following requests with the same names. */
static inline enum hr_err match(struct hr_limiter *limiter, const struct hr_request *request)
{
    struct hr_resolver *resolver = limiter->resolver;
    struct hr_match *match = &resolver->match;
    if (request->names != 0 && request->names == resolver->match_names &&
        (resolver->is_match_noted || request->limit_count > 0)) {
        match->attributes = request->attributes;
        return HR_OK;
    }
    return match_uncached(limiter, request);
}

/* --- counter ids --- */

/* Caches the last tenant hash of a request, since its limits usually share the tenant. Zero-filled: empty. */
struct hashed_tenant {
    const struct hr_span *value;
    const struct hr_hash_key *key;
    struct hr_id128 hash;
};

/* Moves the id of a counter with shard_by to its tenant's partition. With a NULL tenant the id is unchanged. */
HR_APART static struct hr_id128 place(struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id,
                                      const struct hr_span *tenant, struct hashed_tenant *last)
{
    struct hr_resolver *resolver = limiter->resolver;
    if (tenant == NULL) {
        return id;
    }
    if (tenant != last->value || memcmp(&version->tenant_key, last->key, sizeof(*last->key)) != 0) {
        struct hr_key_text text = {.words = resolver->key_words};
        hr_key_text_add(&text, *tenant);
        size_t bytes = hr_key_text_end(&text, resolver->key_words);
        *last = (struct hashed_tenant){tenant, &version->tenant_key,
                                       hr_keyed_hash(&version->tenant_key, resolver->key_words, bytes)};
    }
    return hr_placement_id(&limiter->set->limits[version->limit], id, last->hash);
}

/* A counter's id: the hash of its key's values, each prefixed with its length, keyed by the limit's name. */
static inline struct hr_id128 identity(struct hr_limiter *limiter, uint32_t limit, const struct hr_version *version,
                                       struct hashed_tenant *tenant)
{
    struct hr_resolver *resolver = limiter->resolver;
    struct hr_key_text text = {.words = resolver->key_words};
    uint32_t key_count = limiter->set->limits[limit].key_count;
    for (uint32_t i = 0; i < key_count; i++) {
        hr_key_text_add(&text, *hr_match_key_value(limiter->set, &resolver->match, limit, i));
    }
    size_t bytes = hr_key_text_end(&text, resolver->key_words);
    struct hr_id128 id =
        key_count == 0 ? version->keyless_id : hr_keyed_hash(&version->name_key, resolver->key_words, bytes);
    if (limiter->set->limits[limit].shard_by.bytes > 0) {
        id = place(limiter, version, id, hr_match_tenant(limiter->set, &resolver->match, limit), tenant);
    }
    return id;
}

static void set_limit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t limit)
{
    touched->limit = &limiter->set->limits[limit];
    touched->version = hr_limiter_version(limiter, limit);
}

/* Computes the ids of the matched counters, and prefetches them. */
static inline void identify(struct hr_limiter *limiter, struct hr_resolved *resolved)
{
    uint32_t count = resolved->count = limiter->resolver->match.count;
    struct hashed_tenant tenant = {0};
    for (uint32_t i = 0; i < count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        set_limit(limiter, touched, limiter->resolver->match.limits[i]);
        touched->id = identity(limiter, limiter->resolver->match.limits[i], touched->version, &tenant);
        hr_model_prefetch(limiter, touched->version, touched->id);
        touched->terms = (struct hr_terms){0};
    }
}

/* --- whole requests --- */

enum hr_err hr_resolve_refuse(struct hr_limiter *limiter, const char *before, struct hr_span name, const char *after)
{
    const struct hr_span parts[] = {{before, strlen(before)}, name, {after, strlen(after)}};
    hr_request_fault_set(&limiter->resolver->fault, parts, sizeof(parts) / sizeof(parts[0]));
    return HR_E_INVALID;
}

static enum hr_err find_named(struct hr_limiter *limiter, struct hr_span name, uint32_t *ret_limit)
{
    uint16_t number = hr_versions_in_force(&limiter->versions, hr_versions_limit_id(&limiter->counter_secret, name));
    if (number == 0) {
        return hr_limit_name_is_valid(name)
                   ? hr_resolve_refuse(limiter, "limits: no limit is named ", name, "")
                   : hr_resolve_refuse(limiter, "limits: a name is malformed", HR_SPAN(""), "");
    }
    *ret_limit = limiter->versions.versions[number].limit;
    return HR_OK;
}

/* For an attribute that the staged request lacks. `if_missing` ends the message if the request has not given it. */
static enum hr_err refuse_absent(struct hr_limiter *limiter, struct hr_span name, const char *if_missing)
{
    const bool is_given = hr_staged_is_non_integer(&limiter->resolver->staged, limiter->set->policy, name);
    return hr_resolve_refuse(limiter, "attribute ", name, is_given ? HR_NOT_INTEGER_TEXT : if_missing);
}

static enum hr_err require_tenant(struct hr_limiter *limiter, const struct hr_limit *limit)
{
    return limit->shard_by.bytes > 0 && hr_staged_key(&limiter->resolver->staged, limit->shard_by) == NULL
               ? refuse_absent(limiter, limit->shard_by, " is the limit's shard_by, but is missing")
               : HR_OK;
}

static enum hr_err identify_by_key(struct hr_limiter *limiter, struct hr_touched *touched)
{
    struct hr_resolver *resolver = limiter->resolver;
    struct hr_key_text text = {.words = resolver->key_words};
    for (uint32_t i = 0; i < touched->limit->key_count; i++) {
        const struct hr_span *value = hr_staged_key_of(&resolver->staged, touched->limit, touched->limit->key[i]);
        if (value == NULL) {
            return refuse_absent(limiter, touched->limit->key[i], " is in the key, but is missing");
        }
        hr_key_text_add(&text, *value);
    }
    touched->id =
        hr_keyed_hash(&touched->version->name_key, resolver->key_words, hr_key_text_end(&text, resolver->key_words));
    const struct hr_span shard_by = touched->limit->shard_by;
    const struct hr_span *tenant = hr_limit_has_in_key(touched->limit, shard_by)
                                       ? hr_staged_key_of(&resolver->staged, touched->limit, shard_by)
                                       : hr_staged_key(&resolver->staged, shard_by);
    touched->id = place(limiter, touched->version, touched->id, tenant, &(struct hashed_tenant){0});
    return HR_OK;
}

static bool is_touched(const struct hr_resolved *resolved, uint32_t limit)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        if (resolved->at[i].version->limit == limit) {
            return true;
        }
    }
    return false;
}

/* A reset or a reading addresses a key of the limits that it names, regardless of their conditions and of the rules. */
HR_APART static enum hr_err touch_named(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                        const struct hr_request *request)
{
    resolved->rule = NULL;
    resolved->count = 0;
    if (request->limit_count > HR_TOUCHED_MAX) {
        return HR_E_TOO_MANY;
    }
    stage(limiter, request);
    enum hr_err err = HR_OK;
    for (uint32_t i = 0, limit = 0; err == HR_OK && i < request->limit_count; i++) {
        err = find_named(limiter, request->limits[i], &limit);
        if (err == HR_OK && !is_touched(resolved, limit)) {
            struct hr_touched *touched = &resolved->at[resolved->count++];
            set_limit(limiter, touched, limit);
            touched->terms = (struct hr_terms){0};
            err = identify_by_key(limiter, touched);
            if (err == HR_OK) {
                err = require_tenant(limiter, touched->limit);
            }
        }
    }
    return err;
}

/* Keeps the limits that the request names. One that exists but does not apply to it is no error. A report keeps
 * all, for their penalties. */
static enum hr_err select_limits(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                 const struct hr_request *request)
{
    for (uint32_t i = 0, limit; i < request->limit_count; i++) {
        if (find_named(limiter, request->limits[i], &limit) != HR_OK) {
            return HR_E_INVALID;
        }
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const bool is_named = hr_request_selects(request, resolved->at[i].limit);
        if (is_named) {
            note_applied(limiter, hr_limiter_version(limiter, limiter->resolver->match.limits[i]));
        }
        if (is_named || request->purpose == HR_FOR_REPORT) {
            resolved->at[count++] = resolved->at[i];
        }
    }
    resolved->count = count;
    return HR_OK;
}

static enum hr_err read_terms_of(struct hr_limiter *limiter, struct hr_touched *touched,
                                 const struct hr_request *request)
{
    const bool refunds = request->purpose == HR_FOR_REPORT && hr_report_refunds_to(request, touched->limit);
    const enum hr_purpose purpose = refunds ? HR_FOR_CHARGE : request->purpose;
    enum hr_err err =
        hr_terms_of(touched->limit, &limiter->resolver->staged, purpose, &touched->terms, &limiter->resolver->fault);
    if (err == HR_OK && touched->terms.is_retry) {
        touched->id = hr_retry_budget_twin(touched->id);
    }
    return err;
}

/* A shadow limit must not change the answer, so it is left out if its terms cannot be read. */
static enum hr_err read_terms(struct hr_limiter *limiter, struct hr_resolved *resolved,
                              const struct hr_request *request)
{
    if (resolved->count > 0 && limiter->set->policy == NULL) {
        stage(limiter, request);
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (!touched->version->has_terms || read_terms_of(limiter, touched, request) == HR_OK) {
            resolved->at[count++] = *touched;
        } else if (request->purpose == HR_FOR_USAGE ||
                   hr_limit_is_enforced_for(touched->limit, &limiter->resolver->staged)) {
            return HR_E_INVALID;
        }
    }
    resolved->count = count;
    return HR_OK;
}

/* A charge or refund with key_costs is only for the limits that they name. */
static void select_by_key_costs(struct hr_resolved *resolved, const struct hr_request *request)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < resolved->count; i++) {
        if (hr_key_cost_of(resolved->at[i].limit, request) != NULL) {
            resolved->at[count++] = resolved->at[i];
        }
    }
    resolved->count = count;
}

/* A settling charge or refund is only for the limits that were charged the estimate. */
static enum hr_err select_settled(struct hr_resolver *resolver, struct hr_resolved *resolved,
                                  const struct hr_request *request)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        enum hr_err err =
            hr_terms_settle(touched->limit, &resolver->staged, request, &touched->terms, &resolver->fault);
        if (err == HR_OK) {
            bool matters = request->is_refund
                               ? hr_algorithm_is_bucket(touched->limit->rule.algorithm) && !request->has_max_wait
                               : hr_terms_mode(&touched->terms, touched->limit) == HR_SHADOW;
            touched->terms.options |= matters ? HR_TERM_CORRECTS : 0;
            resolved->at[count++] = *touched;
        } else if (err == HR_E_INVALID && hr_limit_is_enforced_for(touched->limit, &resolver->staged)) {
            return err;
        }
    }
    resolved->count = count;
    return HR_OK;
}

/* A limit's own cost goes first. */
static void apply_key_costs(struct hr_resolved *resolved, const struct hr_request *request)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_terms *terms = &resolved->at[i].terms;
        const struct hr_key_cost *entry = terms->has_cost ? NULL : hr_key_cost_of(resolved->at[i].limit, request);
        if (entry != NULL) {
            terms->has_cost = true;
            terms->cost = entry->cost;
        }
    }
}

static bool needs_refining(const struct hr_resolver *resolver, const struct hr_request *request)
{
    return !resolver->is_match_plain || request->limit_count > 0 || request->key_costs != NULL || request->settles;
}

/* A run-time override goes before the amounts that the file gives, and those that it takes from the request. */
static void apply_overrides(const struct hr_limiter *limiter, struct hr_resolved *resolved)
{
    for (struct hr_touched *touched = resolved->at; touched < resolved->at + resolved->count; touched++) {
        const struct hr_override_entry *entry =
            hr_override_lookup(limiter, touched->version, touched->id, limiter->now.wall);
        if (entry != NULL) {
            touched->terms.has_amount = true;
            touched->terms.amount = entry->amount;
        }
    }
}

static bool is_rule_satisfied(const struct hr_limiter *limiter, const struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        if (hr_limit_satisfies_rule(resolved->at[i].limit, &limiter->resolver->staged)) {
            return true;
        }
    }
    return false;
}

/* Applies `limits` and reads the terms. A rule decides if no counter is left, so an unsatisfied require_limit rule
 * drops all counters. */
HR_APART static enum hr_err refine(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                   const struct hr_request *request)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        if (has_own_key(&limiter->resolver->match, resolved->at[i].limit)) {
            (void)identify_by_key(limiter, &resolved->at[i]); /* a matched limit has its key */
        }
    }
    enum hr_err err = request->limit_count > 0 ? select_limits(limiter, resolved, request) : HR_OK;
    if (request->key_costs != NULL && request->purpose == HR_FOR_CHARGE) {
        select_by_key_costs(resolved, request);
    }
    if (err == HR_OK && !limiter->resolver->is_plain_by_file) {
        err = read_terms(limiter, resolved, request);
    }
    if (err == HR_OK && request->settles) {
        err = select_settled(limiter->resolver, resolved, request);
    }
    if (limiter->live.overrides != NULL) {
        apply_overrides(limiter, resolved);
    }
    if (request->key_costs != NULL) {
        apply_key_costs(resolved, request);
    }
    if (err == HR_OK && resolved->rule != NULL && !is_rule_satisfied(limiter, resolved)) {
        resolved->count = 0;
    }
    hr_loan_set_terms(resolved);
    return err;
}

HR_APART static enum hr_err set_max_wait(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                         const struct hr_request *request)
{
    for (uint32_t i = 0; request->may_wait && i < resolved->count; i++) {
        if (hr_wait_is_refused(request, resolved->at[i].limit, &limiter->resolver->fault)) {
            return HR_E_INVALID;
        }
    }
    hr_wait_set_terms(resolved, request);
    return HR_OK;
}

static enum hr_err resolve(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request)
{
    struct hr_resolver *resolver = limiter->resolver;
    enum hr_err err = match(limiter, request);
    if (err != HR_OK) {
        return err;
    }
    resolved->rule = resolver->rule;
    identify(limiter, resolved);
    err = needs_refining(resolver, request) ? refine(limiter, resolved, request) : HR_OK;
    return err == HR_OK && request->has_max_wait ? set_max_wait(limiter, resolved, request) : err;
}

static bool is_denied_by_rule(const struct hr_resolved *resolved)
{
    return resolved->count == 0 && resolved->rule != NULL && resolved->rule->action != HR_ACCESS_ALLOW;
}

/* True if the request pays at least as much to that limit, under the same override. */
static bool pays(const struct hr_resolved *resolved, const struct hr_touched *other, uint64_t cost)
{
    for (const struct hr_touched *own = resolved->at; own < resolved->at + resolved->count; own++) {
        if (own->limit == other->limit) {
            return own->terms.override == other->terms.override &&
                   hr_terms_cost(&own->terms, cost) >= hr_terms_cost(&other->terms, cost);
        }
    }
    return false;
}

static inline bool has_other_path(const struct hr_request *request)
{
    return (request->other_path.bytes | request->other_full_path.bytes) != 0;
}

/* Nobody knows which path the application serves, so the request's own must escape nothing that holds for the other. */
HR_APART static enum hr_err resolve_both_paths(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                               const struct hr_request *request)
{
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    struct hr_request reading = *request;
    struct hr_resolved other;
    reading.attributes = attributes;
    if (request->other_path.bytes > 0) {
        reading.written.path = HR_SPAN("");
    }
    if (request->other_full_path.bytes > 0) {
        reading.full_path = request->other_full_path;
        reading.written.full_path = HR_SPAN("");
    }
    for (uint32_t i = 0; i < request->attribute_count; i++) {
        attributes[i] = request->attributes[i];
        if (request->other_path.bytes > 0 && hr_span_equal(attributes[i].name, HR_SPAN("path"))) {
            attributes[i].value = request->other_path;
        }
    }
    enum hr_err err = resolve(limiter, &other, &reading);
    if (err == HR_OK) {
        err = resolve(limiter, resolved, request);
    }
    if (err != HR_OK || is_denied_by_rule(resolved)) {
        return err;
    }
    bool escapes = is_denied_by_rule(&other);
    for (const struct hr_touched *touched = other.at; touched < other.at + other.count; touched++) {
        escapes |= hr_terms_mode(&touched->terms, touched->limit) == HR_ENFORCE &&
                   (!pays(resolved, touched, request->cost) ||
                    hr_path_keys_differ(limiter->set->policy, touched->limit, request, &reading));
    }
    return escapes ? hr_resolve_refuse(limiter, "the path has two readings, and their limits differ", HR_SPAN(""), "")
                   : HR_OK;
}

/* A reading shows the amount in force, so it needs the terms, which a reset does not. */
HR_APART static enum hr_err resolve_named(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                          const struct hr_request *request)
{
    enum hr_err err = touch_named(limiter, resolved, request);
    if (err != HR_OK || request->purpose != HR_FOR_USAGE) {
        return err;
    }
    err = read_terms(limiter, resolved, request);
    if (limiter->live.overrides != NULL) {
        apply_overrides(limiter, resolved);
    }
    return err;
}

/* Without its tenant, a reading would find another counter than the key's requests do, and show 0. */
HR_APART static enum hr_err resolve_reading(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                            const struct hr_request *request)
{
    enum hr_err err = resolve(limiter, resolved, request);
    if (err == HR_OK && limiter->set->policy == NULL) {
        stage(limiter, request);
    }
    for (uint32_t i = 0; err == HR_OK && i < resolved->count; i++) {
        err = require_tenant(limiter, resolved->at[i].limit);
    }
    return err;
}

enum hr_err hr_resolve(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request)
{
    if (request->purpose >= HR_FOR_RESET && (request->limit_count > 0 || request->purpose == HR_FOR_USAGE)) {
        return (request->limit_count > 0 ? resolve_named : resolve_reading)(limiter, resolved, request);
    }
    return has_other_path(request) ? resolve_both_paths(limiter, resolved, request)
                                   : resolve(limiter, resolved, request);
}

enum hr_err hr_resolve_part(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_counters part)
{
    hr_assert(part.count <= HR_TOUCHED_MAX);
    for (uint32_t i = 0; i < part.count; i++) {
        uint16_t number = hr_versions_named(&limiter->versions, part.at[i].name);
        if (number == 0) {
            return HR_E_NOT_FOUND;
        }
        struct hr_touched *touched = &resolved->at[i];
        set_limit(limiter, touched, limiter->versions.versions[number].limit);
        touched->id = part.at[i].id;
        touched->terms = part.at[i].terms;
        bool is_fixed = hr_version_is_strict(touched->version) || hr_algorithm_has_twin(touched->limit->rule.algorithm);
        if (touched->terms.override > touched->limit->override_count || (touched->terms.has_amount && is_fixed)) {
            return HR_E_NOT_FOUND;
        }
    }
    resolved->count = part.count;
    resolved->rule = NULL;
    return HR_OK;
}

void hr_limiter_report_signals(struct hr_limiter *limiter, const struct hr_request *request, uint16_t status,
                               struct hr_now now)
{
    struct hr_signal_states *signals = &limiter->live.signals;
    if (signals->count == 0) {
        return;
    }
    hr_limiter_advance(limiter, now);
    stage(limiter, request);
    for (uint32_t i = 0; i < signals->count; i++) {
        const struct hr_signal *spec = signals->all[i].spec;
        if (spec->kind == HR_SIGNAL_BREAKER && hr_staged_holds(&limiter->resolver->staged, spec->when)) {
            hr_signals_count(signals, i, hr_status_set_has(&spec->errors, status), limiter->now.steady);
        }
    }
}

/* --- prepared requests --- */

static bool has_no_fallback(const struct hr_limiter *limiter, uint32_t number)
{
    const struct hr_limit *limit = &limiter->set->limits[number];
    const bool denies = hr_version_is_strict(hr_limiter_version(limiter, number))
                            ? limit->on_unavailable != HR_UNAVAILABLE_ALLOW
                            : limit->on_unavailable == HR_UNAVAILABLE_DENY;
    return hr_limit_is_strict(limit) && limit->mode == HR_ENFORCE && denies;
}

HR_APART static bool match_needs_owner(const struct hr_limiter *limiter)
{
    bool needs = limiter->resolver->rule != NULL;
    for (uint32_t i = 0; i < limiter->resolver->match.count; i++) {
        needs |= has_no_fallback(limiter, limiter->resolver->match.limits[i]);
    }
    return needs;
}

static inline bool can_prepare(const struct hr_limiter *limiter, const struct hr_request *request)
{
    const struct hr_match *match = &limiter->resolver->match;
    bool can = request->limit_count == 0 && request->key_costs == NULL && match->count <= HR_PREPARED_TOUCHED_MAX &&
               !has_other_path(request);
    for (uint32_t i = 0; request->has_max_wait && can && i < match->count; i++) {
        can = !hr_wait_concerns(request, &limiter->set->limits[match->limits[i]]);
    }
    return can;
}

static inline void list_counters(struct hr_limiter *limiter, struct hr_prepared *prepared)
{
    struct hashed_tenant tenant = {0};
    uint32_t count = prepared->count = limiter->resolver->match.count;
    prepared->is_known = true;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t limit = limiter->resolver->match.limits[i];
        prepared->limits[i] = (uint16_t)limit;
        prepared->ids[i] = identity(limiter, limit, hr_limiter_version(limiter, limit), &tenant);
    }
}

/* For a request that may have terms. If only a run-time override could give it some, and its keys have none, it keeps
 * the fast paths. The limiter's time may lag here, so an override that has just ended may still cost them. */
HR_APART static void prepare_with_terms(struct hr_limiter *limiter, const struct hr_request *request, enum hr_err err,
                                        struct hr_prepared *prepared)
{
    bool is_known = limiter->resolver->is_plain_by_file && can_prepare(limiter, request);
    if (is_known) {
        list_counters(limiter, prepared);
        hr_limiter_fetch(limiter, prepared); /* so that the counters arrive from memory while the overrides do */
    }
    for (uint32_t i = 0; is_known && i < prepared->count && !hr_defect(OVERRIDE_UNSEEN); i++) {
        const struct hr_version *version = hr_limiter_version(limiter, prepared->limits[i]);
        is_known = hr_override_lookup(limiter, version, prepared->ids[i], limiter->now.wall) == NULL;
    }
    if (!is_known) {
        prepared->is_known = false;
        prepared->count = 0;
        prepared->needs_owner = err == HR_OK && match_needs_owner(limiter);
    }
}

void hr_limiter_prepare(struct hr_limiter *limiter, const struct hr_request *request, struct hr_prepared *ret_prepared)
{
    enum hr_err err = match(limiter, request); /* after an error the match is not plain */
    ret_prepared->generation = limiter->versions.generation;
    if (limiter->resolver->is_match_plain && can_prepare(limiter, request)) {
        list_counters(limiter, ret_prepared);
    } else {
        prepare_with_terms(limiter, request, err, ret_prepared);
    }
}

void hr_limiter_fetch(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    for (uint32_t i = 0; i < prepared->count; i++) {
        hr_model_prefetch(limiter, hr_limiter_version(limiter, prepared->limits[i]), prepared->ids[i]);
    }
}

uint32_t hr_limiter_generation(const struct hr_limiter *limiter)
{
    return limiter->versions.generation;
}

const struct hr_limit_set *hr_limiter_set(const struct hr_limiter *limiter)
{
    return limiter->set;
}

struct hr_hash_key hr_limiter_partition_key(const struct hr_limiter *limiter, uint32_t limit)
{
    const struct hr_version *version = hr_limiter_version(limiter, limit);
    return limiter->set->limits[limit].shard_by.bytes > 0 ? version->tenant_key : version->name_key;
}

struct hr_hash_key hr_limiter_throttle_partition_key(const struct hr_limiter *limiter)
{
    return limiter->inline_key;
}

void hr_limiter_prepare_reserves(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    for (uint32_t i = 0; limiter->usage.used > 0 && i < prepared->count; i++) {
        hr_usage_prefetch(&limiter->usage, prepared->ids[i]);
    }
    if (hr_reserve_pool_is_unused(&limiter->reserves) || !prepared->is_known) {
        return;
    }
    for (uint32_t i = 0; i < prepared->count; i++) {
        const struct hr_cell *cell = hr_table_find(&limiter->table, prepared->ids[i]);
        if (cell != NULL && cell->reserve != 0) {
            __builtin_prefetch(&limiter->reserves.reserves[cell->reserve], 1);
        }
    }
}

bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    return prepared->is_known && prepared->generation == limiter->versions.generation;
}

void hr_resolve_prepared(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_prepared *prepared)
{
    hr_assert(hr_resolve_is_current(limiter, prepared));
    resolved->rule = NULL;
    resolved->count = prepared->count;
    for (uint32_t i = 0; i < prepared->count; i++) {
        set_limit(limiter, &resolved->at[i], prepared->limits[i]);
        resolved->at[i].id = prepared->ids[i];
        resolved->at[i].terms = (struct hr_terms){0};
    }
}

bool hr_limiter_is_plain(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    bool is = hr_resolve_is_current(limiter, prepared) && prepared->count > 0;
    for (uint32_t i = 0; is && i < prepared->count; i++) {
        const struct hr_version *version = hr_limiter_version(limiter, prepared->limits[i]);
        is = version->path != HR_PATH_GENERAL && !hr_version_is_strict(version);
    }
    return is;
}

bool hr_limiter_needs_owner(const struct hr_limiter *limiter, const struct hr_prepared *prepared)
{
    if (!prepared->is_known) {
        return prepared->needs_owner;
    }
    for (uint32_t i = 0; i < prepared->count && hr_resolve_is_current(limiter, prepared); i++) {
        if (has_no_fallback(limiter, prepared->limits[i])) {
            return true;
        }
    }
    return false;
}

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "base/u128.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/overlap.h"
#include "node/config/limits/limits.h"
#include "node/text/time_text.h"
#include "region/global/strict/keeper/cap_rules.h"

#define SLIDING_WINDOW_RATE_MIN 10
#define SUBJECT_BYTES 96

void hr_notes_add(struct hr_notes *notes, const char *format, ...)
{
    if (notes->count == HR_NOTES_MAX) {
        return;
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(notes->texts[notes->count++], HR_NOTE_BYTES, format, args);
    va_end(args);
}

/* What a note is about: "per-user", or "override 2 of per-user". */
struct subject {
    char text[SUBJECT_BYTES];
};

static struct subject named(const char *kind, struct hr_span name)
{
    struct subject subject;
    (void)snprintf(subject.text, sizeof(subject.text), "%s%.*s", kind, (int)name.bytes, name.at);
    return subject;
}

static struct subject part_of(const char *kind, uint32_t index, const struct hr_limit *limit)
{
    struct subject subject;
    (void)snprintf(subject.text, sizeof(subject.text), "%s %" PRIu32 " of %.*s", kind, index + 1,
                   (int)limit->name.bytes, limit->name.at);
    return subject;
}

static void note_when(struct hr_notes *notes, const struct hr_limits_file *file, const struct subject *subject,
                      struct hr_when when)
{
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        struct hr_span name = condition->attribute, signal = hr_signal_name_in(name);
        hr_notes_add_patterns(notes, file, subject->text, condition);
        if (signal.bytes > 0 && hr_policy_signal(file->policy, signal) == NULL) {
            hr_notes_add(notes, "%s reads %.*s, which is not declared under signals, so any client can send it",
                         subject->text, (int)name.bytes, name.at);
        }
        if (hr_condition_is_empty(condition)) {
            hr_notes_add(notes, "%s can never match: no value of %.*s meets its condition", subject->text,
                         (int)name.bytes, name.at);
        }
    }
}

/* The first of `count` rules that matches wherever both conditions hold; NULL: none does. */
static const struct hr_access_rule *covering_rule(const struct hr_policy *policy, uint32_t count, struct hr_when when,
                                                  struct hr_when also)
{
    for (uint32_t i = 0; i < count; i++) {
        if (hr_when_implies(when, also, policy->rules[i].when)) {
            return &policy->rules[i];
        }
    }
    return NULL;
}

static void note_policy(struct hr_notes *notes, const struct hr_limits_file *file)
{
    const struct hr_policy *policy = file->policy;
    for (uint32_t i = 0; i < policy->signal_count; i++) {
        const struct subject subject = named("the signal ", policy->signals[i].name);
        note_when(notes, file, &subject, policy->signals[i].when);
    }
    for (uint32_t i = 0; i < policy->rule_count; i++) {
        const struct subject subject = named("the rule ", policy->rules[i].name);
        const struct hr_access_rule *earlier = covering_rule(policy, i, policy->rules[i].when, (struct hr_when){0});
        note_when(notes, file, &subject, policy->rules[i].when);
        if (earlier != NULL) {
            hr_notes_add(notes, "%s can never match: the rule %.*s comes first and matches all its requests",
                         subject.text, (int)earlier->name.bytes, earlier->name.at);
        }
    }
}

/* Adds a note and returns true if rules decide every request that meets both conditions, so that none reaches the
 * limits. */
static bool note_decided_by_rule(struct hr_notes *notes, const struct hr_policy *policy, const struct subject *subject,
                                 struct hr_when when, struct hr_when also)
{
    const struct hr_access_rule *rule = policy == NULL ? NULL : covering_rule(policy, policy->rule_count, when, also);
    if (rule == NULL) {
        return false;
    }
    for (const struct hr_access_rule *at = policy->rules; at <= rule; at++) {
        if (at->action == HR_ACCESS_REQUIRE_LIMIT && !hr_when_excludes(when, at->when) &&
            !hr_when_excludes(also, at->when)) {
            return false;
        }
    }
    hr_notes_add(notes, "%s can never match: the rule %.*s decides all its requests", subject->text,
                 (int)rule->name.bytes, rule->name.at);
    return true;
}

static struct hr_when when_of_override(const struct hr_limit *limit, uint32_t index)
{
    return limit->overrides[index].when;
}

static struct hr_when when_of_cost(const struct hr_limit *limit, uint32_t index)
{
    return limit->costs[index].when;
}

/* Overrides and costs: of each, the first that matches holds. */
struct choices {
    const char *kind;
    uint32_t count;
    struct hr_when (*when_of)(const struct hr_limit *limit, uint32_t index);
};

static void note_choice(struct hr_notes *notes, const struct hr_limits_file *file, const struct hr_limit *limit,
                        const struct choices *choices, uint32_t index)
{
    const struct hr_when own = {limit->when, limit->when_count}, when = choices->when_of(limit, index);
    const struct subject subject = part_of(choices->kind, index, limit);
    note_when(notes, file, &subject, when);
    if (hr_when_excludes(own, when)) {
        hr_notes_add(notes, "%s can never match: it contradicts the limit's own when", subject.text);
        return;
    }
    for (uint32_t i = 0; i < index; i++) {
        if (hr_when_implies(when, own, choices->when_of(limit, i))) {
            hr_notes_add(notes, "%s can never match: %s %" PRIu32 " comes first and matches all its requests",
                         subject.text, choices->kind, i + 1);
            return;
        }
    }
    (void)note_decided_by_rule(notes, file->policy, &subject, when, own);
}

/* It takes the previous window's requests to be evenly spread, which a few never are. */
static void note_small_window(struct hr_notes *notes, const struct subject *subject, const struct hr_rule *rule)
{
    if (rule->algorithm == HR_SLIDING_WINDOW && rule->capacity < SLIDING_WINDOW_RATE_MIN) {
        hr_notes_add(notes,
                     "%s is a sliding_window of %" PRIu64 " per period: below %d its estimate can deny a client that "
                     "keeps to the rate; sliding_log is exact",
                     subject->text, rule->capacity, SLIDING_WINDOW_RATE_MIN);
    }
}

/* A window counts whole units, so a fraction makes it longer, and all of it can be spent at once. */
static void note_stretched_window(struct hr_notes *notes, const struct subject *subject, const struct hr_rule *rule)
{
    char period[HR_WAIT_TEXT_BYTES];
    if (!hr_algorithm_is_bucket(rule->algorithm) && rule->capacity > 1) {
        hr_wait_text((int64_t)(rule->period_ns / HR_NS_PER_MS), period);
        hr_notes_add(
            notes, "%s has a fractional rate, which makes a window of %" PRIu64 " per %s; all of that can pass at once",
            subject->text, rule->capacity, period);
    }
}

/* A cost that only some plan can afford may be meant so. */
static void note_high_costs(struct hr_notes *notes, const struct hr_limit *limit)
{
    uint64_t most = limit->rule.capacity;
    if (limit->amount_from.bytes > 0) {
        return;
    }
    for (uint32_t i = 0; i < limit->override_count; i++) {
        most = hr_max(most, limit->overrides[i].rule.capacity);
    }
    for (uint32_t i = 0; i < limit->cost_count && !limit->denies_all; i++) {
        const struct hr_cost *cost = &limit->costs[i];
        if (cost->from_count == 0 && cost->amount > most) {
            hr_notes_add(notes,
                         "%s is %" PRIu64 ", but the limit holds at most %" PRIu64 ": it denies every such request",
                         part_of("cost", i, limit).text, cost->amount, most);
        }
    }
}

static void note_numbers(struct hr_notes *notes, const struct hr_limit *limit, uint32_t region_count)
{
    const struct subject subject = named("", limit->name);
    if (!limit->denies_all) {
        note_small_window(notes, &subject, &limit->rule);
    }
    if (limit->is_stretched) {
        note_stretched_window(notes, &subject, &limit->rule);
    }
    for (uint32_t i = 0; i < limit->override_count; i++) {
        const struct subject override = part_of("override", i, limit);
        if (limit->overrides[i].is_stretched) {
            note_stretched_window(notes, &override, &limit->overrides[i].rule);
        }
        if (!limit->overrides[i].denies_all) {
            note_small_window(notes, &override, &limit->overrides[i].rule);
        }
    }
    if (hr_limit_is_strict(limit) && !limit->denies_all && limit->rule.capacity < region_count) {
        hr_notes_add(notes,
                     "the global limit %s holds %" PRIu64 " for %" PRIu32
                     " regions: less than one each, so a region may have to borrow every unit",
                     subject.text, limit->rule.capacity, region_count);
    }
}

static void note_conditions(struct hr_notes *notes, const struct hr_limits_file *file, const struct hr_limit *limit)
{
    const struct choices all[] = {{"cost", limit->cost_count, when_of_cost},
                                  {"override", limit->override_count, when_of_override}};
    const struct subject subject = named("", limit->name);
    const struct hr_when when = {limit->when, limit->when_count};
    note_when(notes, file, &subject, when);
    note_when(notes, file, &subject, limit->retry_when);
    if (note_decided_by_rule(notes, file->policy, &subject, when, (struct hr_when){0})) {
        return;
    }
    for (size_t k = 0; k < sizeof(all) / sizeof(all[0]); k++) {
        for (uint32_t i = 0; i < all[k].count; i++) {
            note_choice(notes, file, limit, &all[k], i);
        }
    }
}

static bool is_always_enforced(const struct hr_limit *limit)
{
    return limit->mode == HR_ENFORCE && (!limit->has_canary || limit->canary_ppm == HR_PPM);
}

/* True if some limit is enforced for every request that matches `when` and touches `limit`. */
static bool is_covered(const struct hr_limits_file *file, struct hr_when when, const struct hr_limit *limit)
{
    const struct hr_when own = {limit->when, limit->when_count};
    bool covers = false;
    for (uint32_t i = 0; !covers && i < file->limit_count; i++) {
        const struct hr_limit *other = &file->limits[i];
        covers =
            is_always_enforced(other) && hr_when_implies(when, own, (struct hr_when){other->when, other->when_count});
        for (uint32_t k = 0; covers && k < other->key_count; k++) {
            covers = hr_limit_has_in_key(limit, other->key[k]);
        }
    }
    return covers;
}

/* A limit that is only being tried out does not satisfy the rule. One note for a rule is enough. */
static void note_required_limit(struct hr_notes *notes, const struct hr_limits_file *file,
                                const struct hr_access_rule *rule)
{
    for (uint32_t i = 0; rule->action == HR_ACCESS_REQUIRE_LIMIT && i < file->limit_count; i++) {
        const struct hr_limit *limit = &file->limits[i];
        if (!is_always_enforced(limit) &&
            !hr_when_excludes(rule->when, (struct hr_when){limit->when, limit->when_count}) &&
            !is_covered(file, rule->when, limit)) {
            hr_notes_add(notes,
                         "the rule %.*s denies requests %s %.*s unless another limit is enforced for them, and none is "
                         "sure to be",
                         (int)rule->name.bytes, rule->name.at,
                         limit->mode == HR_ENFORCE ? "outside the canary of" : "under the shadow limit",
                         (int)limit->name.bytes, limit->name.at);
            return;
        }
    }
}

/* Limits of one tenant share an owner only if their shard_by is the same. One note is enough. */
static void note_placement(struct hr_notes *notes, const struct hr_limits_file *file)
{
    const struct hr_limit *first = NULL;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (first == NULL && limit->shard_by.bytes > 0) {
            first = limit;
        }
        if (first != NULL && hr_span_equal(first->shard_by, limit->shard_by) &&
            !hr_span_equal(first->shard_with, limit->shard_with)) {
            hr_notes_add(notes,
                         "%.*s and %.*s differ in the \"with\" of shard_by, so their counters do not share an owner",
                         (int)first->name.bytes, first->name.at, (int)limit->name.bytes, limit->name.at);
            return;
        }
    }
}

/* A lone region accepts more of strict caps than it will with a second, and lets their settings weaken them. */
static void note_lone_region(struct hr_notes *notes, const struct hr_limits_file *file)
{
    const struct hr_limit *first = NULL, *in_memory = NULL, *weakened = NULL;
    uint32_t count = 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        count += hr_limit_is_strict(limit);
        bool is_count = hr_algorithm_resets_each_period(limit->rule.algorithm);
        if (first == NULL && hr_limit_is_strict(limit)) {
            first = limit;
        }
        if (hr_limit_is_strict(limit) && is_count && limit->durability == HR_MEMORY) {
            in_memory = limit;
        }
        bool is_weak = limit->durability != HR_RESERVED || limit->on_unavailable != HR_UNAVAILABLE_DENY;
        if (hr_limit_is_strict(limit) && is_weak) {
            weakened = limit;
        }
    }
    if (weakened != NULL) {
        hr_notes_add(notes,
                     "the strict cap %.*s can be exceeded when a node fails; to prevent that, remove its durability "
                     "and on_unavailable",
                     (int)weakened->name.bytes, weakened->name.at);
    }
    if (first != NULL) {
        hr_notes_add(notes,
                     "with a second region, strict caps such as %.*s will refuse charge and reset; "
                     "throttle will need cap: loose with scope: global",
                     (int)first->name.bytes, first->name.at);
    }
    if (count > HR_CAP_RULES_MAX) {
        hr_notes_add(notes,
                     "with a second region, this file will be refused: it has %" PRIu32
                     " strict caps, and regions can share at most %u",
                     count, HR_CAP_RULES_MAX);
    }
    if (in_memory != NULL) {
        hr_notes_add(notes,
                     "with a second region, %.*s will deny for the rest of its period whenever its owner changes; "
                     "remove \"durability: memory\"",
                     (int)in_memory->name.bytes, in_memory->name.at);
    }
}

/* What other regions admitted beyond the limit is forgotten with the period, whereas a bucket repays it. */
static void note_loose_window(struct hr_notes *notes, const struct hr_limit *limit)
{
    const enum hr_algorithm algorithm = limit->rule.algorithm;
    bool is_window = algorithm == HR_FIXED_WINDOW || algorithm == HR_SLIDING_WINDOW || algorithm == HR_SLIDING_LOG;
    if (is_window && hr_limit_is_loose(limit) && !limit->denies_all) {
        hr_notes_add(notes,
                     "%s is a loose %s: bursts to all regions at once can get its limit from each, in every "
                     "period; a token_bucket holds the long-run rate",
                     named("", limit->name).text, hr_algorithm_name(algorithm));
    }
}

/* Both regions of a loan keep its totals. If one forgot them, it would credit the other's next message again. */
static void note_lasting_loans(struct hr_notes *notes, const struct hr_limit *limit)
{
    const enum hr_algorithm algorithm = limit->rule.algorithm;
    const bool has_no_periods = algorithm == HR_SLIDING_WINDOW || algorithm == HR_CONCURRENCY;
    if (has_no_periods && hr_limit_is_strict(limit) && limit->key_count > 0 && !limit->denies_all) {
        hr_notes_add(notes,
                     "%s is a strict %s: the counter of a key that has borrowed from another region is never freed, "
                     "so keys that come and go can fill memory.counters; cap: loose frees idle counters",
                     named("", limit->name).text, hr_algorithm_name(algorithm));
    }
}

void hr_notes_add_lists(struct hr_notes *notes, const struct hr_limits_file *file)
{
    for (uint32_t i = 0; file->list_reports != NULL && i < file->policy->list_count; i++) {
        const struct hr_list_report *report = &file->list_reports[i];
        const struct subject subject = named("the list ", file->policy->lists[i].name);
        char first[SUBJECT_BYTES] = "";
        if (report->misread_line != 0) {
            (void)snprintf(first, sizeof(first), "; see line %" PRIu32 " of its file", report->misread_line);
        }
        if (report->has_html) {
            hr_notes_add(notes, "%s holds a page of HTML or XML, as after a download that failed", subject.text);
        } else if (report->has_empty_file) {
            hr_notes_add(notes, "the file of %s has no entries", subject.text);
        } else if (report->misread > 0) {
            hr_notes_add(notes, "%s has entries that contain an address, but are compared as text: %" PRIu32 "%s",
                         subject.text, report->misread, first);
        }
    }
}

/* Not for a node's log: there, entries may have been added at run time. */
static void note_empty_lists(struct hr_notes *notes, const struct hr_limits_file *file)
{
    for (uint32_t i = 0; file->list_reports != NULL && i < file->policy->list_count; i++) {
        const struct hr_list_report *report = &file->list_reports[i];
        if (report->addresses + report->texts == 0 && !report->has_empty_file) {
            hr_notes_add(notes, "%s is empty: nothing is in it until `headroom lists add` adds an entry",
                         named("the list ", file->policy->lists[i].name).text);
        }
    }
}

void hr_notes_add_limits(struct hr_notes *notes, const struct hr_limits_file *file, uint32_t region_count)
{
    hr_notes_add_lists(notes, file);
    note_empty_lists(notes, file);
    if (file->policy != NULL) {
        note_policy(notes, file);
        for (uint32_t i = 0; i < file->policy->rule_count && notes->count < HR_NOTES_MAX; i++) {
            note_required_limit(notes, file, &file->policy->rules[i]);
        }
    }
    for (uint32_t i = 0; i < file->limit_count && notes->count < HR_NOTES_MAX; i++) {
        note_numbers(notes, &file->limits[i], region_count);
        note_high_costs(notes, &file->limits[i]);
        note_conditions(notes, file, &file->limits[i]);
        hr_notes_add_borrowing(notes, file, &file->limits[i]);
        if (region_count != 1) {
            note_lasting_loans(notes, &file->limits[i]);
        }
    }
    note_placement(notes, file);
    if (region_count == 1) {
        note_lone_region(notes, file);
    }
    for (uint32_t i = 0; i < file->limit_count; i++) { /* suggestions come after warnings */
        const struct hr_limit *limit = &file->limits[i];
        if (limit->refund_on != NULL) {
            hr_notes_add(notes,
                         "%.*s has refund_on, which needs reports of how requests ended: from middleware, from a "
                         "gateway that reports (see docs/guides/gateways.md), or from the application",
                         (int)limit->name.bytes, limit->name.at);
        }
        if (region_count != 1) {
            note_loose_window(notes, limit);
        }
        if (hr_limit_is_strict(limit) && limit->key_count > 0) {
            hr_notes_add(notes,
                         "%.*s is a strict cap, the default for a global limit without cap, which divides each key's "
                         "limit among the regions; for a limit per customer, consider cap: loose with "
                         "on_partition: observed",
                         (int)limit->name.bytes, limit->name.at);
        } else if (hr_limit_is_loose(limit) && limit->key_count > 0 && limit->on_partition == HR_PARTITION_SHARE &&
                   limit->rule.unit != HR_LIFETIME) { /* only shares keep both sides from spending the same credits */
            hr_notes_add(notes,
                         "while a region is out of reach, %.*s gives each key only a share of its limit; "
                         "for a limit per customer, consider on_partition: observed",
                         (int)limit->name.bytes, limit->name.at);
        }
    }
}

/* A limit or breaker that counts reported statuses. False: there is none. */
static bool find_reader_of_outcomes(const struct hr_limits_file *file, struct subject *ret_subject)
{
    static const struct hr_status_set none;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (limit->penalty != NULL && memcmp(&limit->penalty->on_status, &none, sizeof(none)) != 0) {
            *ret_subject = named("the on_status of ", limit->name);
            return true;
        }
    }
    for (uint32_t i = 0; file->policy != NULL && i < file->policy->signal_count; i++) {
        if (file->policy->signals[i].kind == HR_SIGNAL_BREAKER) {
            *ret_subject = named("the breaker ", file->policy->signals[i].name);
            return true;
        }
    }
    return false;
}

static void note_outcomes(struct hr_notes *notes, const struct hr_limits_file *file)
{
    struct subject subject;
    if (find_reader_of_outcomes(file, &subject)) {
        hr_notes_add(notes,
                     "%s needs reports of how requests ended; it never fires unless the application sends them, or "
                     "nginx with Lua, Kong, or Envoy with envoy-metered.yaml (see docs/guides/gateways.md)",
                     subject.text);
    }
}

static void note_first(struct hr_notes *notes, const struct hr_limits_file *file, enum hr_algorithm algorithm,
                       const char *text)
{
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (limit->rule.algorithm == algorithm) {
            hr_notes_add(notes, "%s %s", named("", limit->name).text, text);
            return;
        }
    }
}

static void note_long_delay(struct hr_notes *notes, const struct hr_limits_file *file, uint64_t max_delay_ns)
{
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        const struct hr_rule *rule = &limit->rule;
        if (rule->algorithm == HR_LEAKY_BUCKET &&
            !hr_u128_le(hr_u128_mul(rule->capacity - 1, rule->period_ns), hr_u128_mul(max_delay_ns, rule->rate))) {
            hr_notes_add(notes,
                         "%s can delay a request for longer than api.max_delay; forward auth denies such a "
                         "request, so a part of the burst cannot be used there",
                         named("", limit->name).text);
            return;
        }
    }
}

void hr_notes_add_gateways(struct hr_notes *notes, const struct hr_limits_file *file, struct hr_gateway_doors doors)
{
    if (doors.has_forward_auth || doors.has_envoy) {
        note_outcomes(notes, file);
    }
    if (doors.has_forward_auth) {
        note_first(notes, file, HR_CONCURRENCY,
                   doors.holds_slots ? "has slots, which with api.hold_slots only the Lua module and Kong release; "
                                       "behind another gateway each stays taken for its ttl"
                                     : "has slots, but requests through forward auth hold none; that needs "
                                       "api.hold_slots, and the Lua module or Kong");
        note_long_delay(notes, file, doors.max_delay_ns);
    }
    if (doors.has_envoy) {
        note_first(notes, file, HR_CONCURRENCY,
                   "has slots, but Envoy never renews them, and releases them only with the recipes' headroom_leases; "
                   "let ttl exceed the longest request");
        note_first(notes, file, HR_LEAKY_BUCKET,
                   "is a leaky_bucket, but Envoy delays no request: what would wait is denied");
    }
}

void hr_notes_add_access_log(struct hr_notes *notes, const struct hr_limits_file *file)
{
    note_outcomes(notes, file);
    note_first(notes, file, HR_CONCURRENCY,
               "has slots, and a log has no end times: here each request holds its slot for the whole ttl");
}

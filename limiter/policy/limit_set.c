#include "limiter/policy/limit_set.h"

#include "base/assert.h"
#include "base/bump.h"
#include "base/hash.h"
#include "base/load.h"
#include "base/minmax.h"
#include "limiter/policy/match.h"

static uint32_t power_of_two_above(uint32_t count)
{
    uint32_t power = 1;
    while (power <= count) {
        power <<= 1;
    }
    return power;
}

/* True if the condition requires one of a list of exact values, so that a limit can be indexed by those values. */
static bool requires_values(const struct hr_condition *condition)
{
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        if (condition->patterns[i].kind != HR_MATCH_EXACT || condition->patterns[i].negated) {
            return false;
        }
    }
    return !condition->negated;
}

/* True if the condition fails when the attribute is absent. */
static bool needs_attribute(const struct hr_condition *condition)
{
    return !hr_condition_holds(condition, NULL);
}

/* The uses of the limits before `first` are counted already. */
static void lay_out(struct hr_limit_set *set, uint32_t first, struct hr_bump *bump)
{
    uint32_t attributes = set->attribute_uses, values = set->value_uses;
    for (uint32_t i = first; i < set->limit_count; i++) {
        const struct hr_limit *limit = &set->limits[i];
        attributes += limit->key_count + limit->when_count + (limit->shard_by.bytes > 0);
        for (uint32_t k = 0; k < limit->when_count; k++) {
            values += requires_values(&limit->when[k]) ? limit->when[k].pattern_count : 0;
        }
    }
    uint32_t name_slots = power_of_two_above(2 * attributes), value_slots = power_of_two_above(2 * values);
    set->attribute_uses = attributes;
    set->value_uses = values;
    set->name_mask = name_slots - 1;
    set->value_mask = value_slots - 1;
    set->names = hr_bump_take(bump, name_slots, sizeof(struct hr_set_entry), alignof(struct hr_set_entry));
    set->values = hr_bump_take(bump, value_slots, sizeof(struct hr_set_entry), alignof(struct hr_set_entry));
    set->postings = hr_bump_take(bump, (size_t)values + set->limit_count, sizeof(struct hr_limit_candidate),
                                 alignof(struct hr_limit_candidate));
    set->attributes = hr_bump_take(bump, attributes, sizeof(uint32_t), alignof(uint32_t));
    set->attribute_from = hr_bump_take(bump, set->limit_count, sizeof(uint32_t), alignof(uint32_t));
}

size_t hr_limit_set_bytes(const struct hr_limit *limits, uint32_t limit_count)
{
    struct hr_limit_set set = {.limits = limits, .limit_count = limit_count};
    struct hr_bump bump = {0};
    lay_out(&set, 0, &bump);
    return bump.taken;
}

/* The first eight bytes of a text, and the last eight if it is longer than that. */
struct ends {
    uint64_t head, tail;
};

/* Up to this length, two texts with the same length and the same ends are equal. */
#define ENDS_BYTES 16

static inline struct ends ends_of(struct hr_span text)
{
    if (text.bytes <= 8) {
        return (struct ends){.head = text.bytes == 8 ? hr_load64(text.at) : hr_load_short(text.at, text.bytes)};
    }
    return (struct ends){.head = hr_load64(text.at), .tail = hr_load64(text.at + text.bytes - 8)};
}

/* A weak hash is enough: texts are short, and only the operator chooses the entries of the tables. The multipliers are
 * from SplitMix64 (Steele et al. 2014). */
static inline uint32_t hash_of(struct hr_span text, struct ends ends, uint32_t scope)
{
    if (text.bytes > ENDS_BYTES) {
        return (uint32_t)hr_plain_hash(text.at, text.bytes, scope);
    }
    uint64_t mixed = (ends.head + text.bytes) * UINT64_C(0xbf58476d1ce4e5b9);
    mixed = ((mixed >> 32) ^ mixed ^ ends.tail ^ (uint64_t)scope << 32) * UINT64_C(0x94d049bb133111eb);
    return (uint32_t)(mixed >> 32);
}

static inline bool is_entry_of(const struct hr_set_entry *entry, struct hr_span text, struct ends ends, uint32_t scope)
{
    return entry->head == ends.head && entry->tail == ends.tail && entry->text.bytes == text.bytes &&
           entry->scope == scope && (text.bytes <= ENDS_BYTES || memcmp(entry->text.at, text.at, text.bytes) == 0);
}

/* The entry of a name or value, or the empty slot where it belongs. */
static inline struct hr_set_entry *slot_of(struct hr_set_entry *entries, uint32_t mask, uint32_t scope,
                                           struct hr_span text)
{
    struct ends ends = ends_of(text);
    uint32_t at = hash_of(text, ends, scope) & mask;
    while (entries[at].used && !is_entry_of(&entries[at], text, ends, scope)) {
        at = (at + 1) & mask;
    }
    return &entries[at];
}

static void occupy(struct hr_set_entry *entry, struct hr_span text, uint32_t scope, uint32_t number)
{
    struct ends ends = ends_of(text);
    *entry = (struct hr_set_entry){
        .used = true, .text = text, .head = ends.head, .tail = ends.tail, .scope = scope, .number = number};
}

static inline struct hr_set_entry *name_entry(const struct hr_limit_set *set, struct hr_span name)
{
    return slot_of(set->names, set->name_mask, 0, name);
}

static inline struct hr_set_entry *value_entry(const struct hr_limit_set *set, uint32_t attribute, struct hr_span value)
{
    return slot_of(set->values, set->value_mask, attribute, value);
}

static uint32_t number_of(struct hr_limit_set *set, struct hr_span name)
{
    struct hr_set_entry *entry = name_entry(set, name);
    if (!entry->used) {
        occupy(entry, name, 0, set->attribute_count++);
    }
    return entry->number;
}

static void count_values(struct hr_limit_set *set, const struct hr_condition *condition)
{
    uint32_t attribute = name_entry(set, condition->attribute)->number;
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        struct hr_set_entry *entry = value_entry(set, attribute, condition->patterns[i].text);
        if (!entry->used) {
            occupy(entry, condition->patterns[i].text, attribute, 0);
        }
        entry->shared_by++;
    }
}

/* Numbers the limit's attributes, and counts the limit in every entry that could index it. */
static void count_requirements(struct hr_limit_set *set, uint32_t index, uint32_t *next)
{
    const struct hr_limit *limit = &set->limits[index];
    set->attribute_from[index] = *next;
    for (uint32_t i = 0; i < limit->key_count; i++) {
        set->attributes[(*next)++] = number_of(set, limit->key[i]);
        name_entry(set, limit->key[i])->shared_by++;
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_condition *condition = &limit->when[i];
        set->attributes[(*next)++] = number_of(set, condition->attribute);
        name_entry(set, condition->attribute)->shared_by += needs_attribute(condition);
        if (requires_values(condition)) {
            count_values(set, condition);
        }
    }
    if (limit->shard_by.bytes > 0) {
        set->attributes[(*next)++] = number_of(set, limit->shard_by);
    }
}

/* Where a limit is indexed: under the values of a condition, under an attribute name, or (both NULL) under `always`. */
struct index_key {
    const struct hr_condition *values;
    struct hr_set_entry *name;
    uint32_t shared_by;
};

static void prefer_name(const struct hr_limit_set *set, struct hr_span name, struct index_key *best)
{
    struct hr_set_entry *entry = name_entry(set, name);
    if (entry->shared_by < best->shared_by) {
        *best = (struct index_key){.name = entry, .shared_by = entry->shared_by};
    }
}

static void prefer_values(const struct hr_limit_set *set, const struct hr_condition *condition, struct index_key *best)
{
    uint32_t attribute = name_entry(set, condition->attribute)->number, most = 0;
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        uint32_t shared_by = value_entry(set, attribute, condition->patterns[i].text)->shared_by;
        most = hr_max(most, shared_by);
    }
    if (most < best->shared_by) {
        *best = (struct index_key){.values = condition, .shared_by = most};
    }
}

/* Picks the entry that the fewest limits share. Values win a tie, because a value matches fewer requests than a
 * name. */
static struct index_key choose_index(const struct hr_limit_set *set, const struct hr_limit *limit)
{
    struct index_key best = {.shared_by = UINT32_MAX};
    for (uint32_t i = 0; i < limit->when_count; i++) {
        if (requires_values(&limit->when[i])) {
            prefer_values(set, &limit->when[i], &best);
        }
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        if (needs_attribute(&limit->when[i])) {
            prefer_name(set, limit->when[i].attribute, &best);
        }
    }
    for (uint32_t i = 0; i < limit->key_count; i++) {
        prefer_name(set, limit->key[i], &best);
    }
    return best;
}

/* True if the limit applies to every request that reaches it through this index entry. */
static bool always_applies(const struct index_key *index_key, const struct hr_limit *limit)
{
    if (index_key->values != NULL) {
        return limit->key_count == 0 && limit->when_count == 1;
    }
    return limit->key_count <= 1 && limit->when_count == 0;
}

/* Appends the limit to the posting list, or only counts it if count_only. A value that a condition lists twice is
 * counted twice but written once. */
static void add_to_posting(struct hr_limit_set *set, struct hr_posting *posting, struct hr_limit_candidate candidate,
                           bool count_only)
{
    struct hr_limit_candidate *list = set->postings + posting->first;
    if (!count_only && posting->count > 0 && list[posting->count - 1].limit == candidate.limit) {
        return;
    }
    if (!count_only) {
        list[posting->count] = candidate;
    }
    posting->count++;
}

static void index_limit(struct hr_limit_set *set, uint32_t index, bool count_only)
{
    struct index_key index_key = choose_index(set, &set->limits[index]);
    struct hr_limit_candidate candidate = {.limit = index,
                                           .always_applies = always_applies(&index_key, &set->limits[index])};
    if (index_key.values == NULL) {
        add_to_posting(set, index_key.name == NULL ? &set->always : &index_key.name->posting, candidate, count_only);
        return;
    }
    struct hr_set_entry *name = name_entry(set, index_key.values->attribute);
    name->has_values = true;
    for (uint32_t i = 0; i < index_key.values->pattern_count; i++) {
        struct hr_set_entry *entry = value_entry(set, name->number, index_key.values->patterns[i].text);
        add_to_posting(set, &entry->posting, candidate, count_only);
    }
}

static void reserve(struct hr_posting *posting, uint32_t *next)
{
    posting->first = *next;
    *next += posting->count;
    posting->count = 0;
}

static void reserve_all(struct hr_limit_set *set)
{
    uint32_t next = 0;
    reserve(&set->always, &next);
    for (uint32_t i = 0; i <= set->name_mask; i++) {
        reserve(&set->names[i].posting, &next);
    }
    for (uint32_t i = 0; i <= set->value_mask; i++) {
        reserve(&set->values[i].posting, &next);
    }
}

enum hr_err hr_limit_set_build(struct hr_limit_set *set, const struct hr_limit *limits, uint32_t limit_count,
                               void *memory, size_t memory_bytes)
{
    if (limit_count > HR_LIMITS_MAX) {
        return HR_E_TOO_MANY;
    }
    size_t needed = hr_limit_set_bytes(limits, limit_count);
    if (memory_bytes < needed) {
        return HR_E_MEMORY;
    }
    memset(memory, 0, needed);
    *set = (struct hr_limit_set){.limits = limits, .limit_count = limit_count};
    struct hr_bump bump = {.at = memory};
    lay_out(set, 0, &bump);
    uint32_t next = 0;
    for (uint32_t i = 0; i < limit_count; i++) {
        count_requirements(set, i, &next);
    }
    for (uint32_t i = 0; i < limit_count; i++) {
        index_limit(set, i, true);
    }
    reserve_all(set);
    for (uint32_t i = 0; i < limit_count; i++) {
        index_limit(set, i, false);
    }
    return HR_OK;
}

/* Reserves room for the counted elements, and copies the old ones into it. */
static void copy_posting(struct hr_limit_set *set, struct hr_posting *posting, const struct hr_limit_set *from,
                         struct hr_posting old, uint32_t *next)
{
    reserve(posting, next);
    for (; posting->count < old.count; posting->count++) {
        set->postings[posting->first + posting->count] = from->postings[old.first + posting->count];
    }
}

bool hr_limit_set_extend(struct hr_limit_set *set, const struct hr_limit_set *from, const struct hr_limit *limits,
                         void *memory, size_t memory_bytes)
{
    const uint32_t last = from->limit_count;
    *set = (struct hr_limit_set){limits,
                                 last + 1,
                                 from->attribute_count,
                                 from->attribute_uses,
                                 from->value_uses,
                                 .always = from->always,
                                 .is_extension = true};
    struct hr_bump bump = {.at = memory};
    lay_out(set, last, &bump);
    if (last == HR_LIMITS_MAX || bump.taken > memory_bytes || set->name_mask != from->name_mask ||
        set->value_mask != from->value_mask) {
        return false;
    }
    memset(set->postings, 0, ((size_t)set->value_uses + set->limit_count) * sizeof(*set->postings));
    memcpy(set->names, from->names, ((size_t)set->name_mask + 1) * sizeof(*set->names));
    memcpy(set->values, from->values, ((size_t)set->value_mask + 1) * sizeof(*set->values));
    memcpy(set->attributes, from->attributes, from->attribute_uses * sizeof(*set->attributes));
    memcpy(set->attribute_from, from->attribute_from, last * sizeof(*set->attribute_from));
    uint32_t next = from->attribute_uses;
    count_requirements(set, last, &next);
    index_limit(set, last, true);
    next = 0;
    copy_posting(set, &set->always, from, from->always, &next);
    for (uint32_t i = 0; i <= set->name_mask; i++) {
        if (set->names[i].posting.count > 0) {
            copy_posting(set, &set->names[i].posting, from, from->names[i].posting, &next);
        }
    }
    for (uint32_t i = 0; i <= set->value_mask; i++) {
        if (set->values[i].posting.count > 0) {
            copy_posting(set, &set->values[i].posting, from, from->values[i].posting, &next);
        }
    }
    index_limit(set, last, false);
    return true;
}

static bool is_indexed_alike(const struct hr_condition *a, const struct hr_condition *b)
{
    bool is_alike = hr_span_equal(a->attribute, b->attribute) && needs_attribute(a) == needs_attribute(b) &&
                    requires_values(a) == requires_values(b) && a->pattern_count == b->pattern_count;
    for (uint32_t i = 0; is_alike && requires_values(a) && i < a->pattern_count; i++) {
        is_alike = hr_span_equal(a->patterns[i].text, b->patterns[i].text);
    }
    return is_alike;
}

static bool has_same_requirements(const struct hr_limit *a, const struct hr_limit *b)
{
    bool is_same =
        a->key_count == b->key_count && a->when_count == b->when_count && hr_span_equal(a->shard_by, b->shard_by);
    for (uint32_t i = 0; is_same && i < a->key_count; i++) {
        is_same = hr_span_equal(a->key[i], b->key[i]);
    }
    for (uint32_t i = 0; is_same && i < a->when_count; i++) {
        is_same = is_indexed_alike(&a->when[i], &b->when[i]);
    }
    return is_same;
}

/* Entries may point to the texts of the limit that this one replaces, which will be freed. */
static void point_to_texts(const struct hr_limit_set *set, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < limit->key_count; i++) {
        name_entry(set, limit->key[i])->text = limit->key[i];
    }
    for (const struct hr_condition *when = limit->when; when != NULL && when < limit->when + limit->when_count;
         when++) {
        struct hr_set_entry *name = name_entry(set, when->attribute);
        name->text = when->attribute;
        if (!requires_values(when)) {
            continue;
        }
        for (uint32_t i = 0; i < when->pattern_count; i++) {
            value_entry(set, name->number, when->patterns[i].text)->text = when->patterns[i].text;
        }
    }
    if (limit->shard_by.bytes > 0) {
        name_entry(set, limit->shard_by)->text = limit->shard_by;
    }
}

bool hr_limit_set_replace(struct hr_limit_set *set, const struct hr_limit_set *from, const struct hr_limit *limits,
                          uint32_t index, bool moves, void *memory)
{
    const uint32_t to = moves ? from->limit_count - 1 : index;
    if (!has_same_requirements(&from->limits[index], &limits[to])) {
        return false;
    }
    *set = (struct hr_limit_set){limits,           from->limit_count,     from->attribute_count, from->attribute_uses,
                                 from->value_uses, .always = from->always};
    struct hr_bump bump = {.at = memory};
    lay_out(set, set->limit_count, &bump);
    memcpy(set->names, from->names, (size_t)((char *)(set->attribute_from + set->limit_count) - (char *)set->names));
    point_to_texts(set, &limits[to]);
    memcpy(set->attribute_from + index, from->attribute_from + index + 1, (to - index) * sizeof(*set->attribute_from));
    set->attribute_from[to] = from->attribute_from[index];
    for (uint32_t i = 0; to != index && i < set->value_uses + set->limit_count; i++) {
        uint32_t limit = set->postings[i].limit;
        set->postings[i].limit = limit == index ? to : limit - (limit > index);
    }
    return true;
}

/* Linear search is faster than an index here, because a request has few attributes that limits use. */
static inline const struct hr_span *value_of(const struct hr_match *match, uint32_t attribute)
{
    uint32_t count = match->known_count;
    for (uint32_t i = 0; i < count; i++) {
        if (match->known[i] == attribute) {
            return &match->attributes[match->positions[i]].value;
        }
    }
    return NULL;
}

const struct hr_span *hr_match_key_value(const struct hr_limit_set *set, const struct hr_match *match, uint32_t limit,
                                         uint32_t i)
{
    uint32_t attribute = set->attributes[set->attribute_from[limit] + i], at = 0;
    while (match->known[at] != attribute) {
        at++; /* terminates: a touched limit has all attributes of its key */
    }
    return &match->attributes[match->positions[at]].value;
}

const struct hr_span *hr_match_tenant(const struct hr_limit_set *set, const struct hr_match *match, uint32_t limit)
{
    const struct hr_limit *sharded = &set->limits[limit];
    return value_of(match, set->attributes[set->attribute_from[limit] + sharded->key_count + sharded->when_count]);
}

static bool applies(const struct hr_limit_set *set, struct hr_match *match, uint32_t index)
{
    const struct hr_limit *limit = &set->limits[index];
    const uint32_t *attributes = &set->attributes[set->attribute_from[index]];
    for (uint32_t i = 0; i < limit->key_count; i++) {
        if (value_of(match, attributes[i]) == NULL) {
            return false;
        }
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_span *value = value_of(match, attributes[limit->key_count + i]);
        match->needs_values |= value != NULL;
        if (match->staged != NULL ? !hr_staged_condition_holds(match->staged, &limit->when[i], value)
                                  : !hr_condition_holds(&limit->when[i], value)) {
            return false;
        }
    }
    return true;
}

/* Insertion sort into the file's order. Posting lists are mostly sorted, so few entries move. */
static void add_touched(struct hr_match *match, uint32_t index)
{
    uint32_t at = match->count++;
    while (at > 0 && match->limits[at - 1] > index) {
        match->limits[at] = match->limits[at - 1];
        at--;
    }
    match->limits[at] = index;
}

/* Adds the candidates that apply. Returns false if that exceeds HR_TOUCHED_MAX. */
static inline bool add_candidates(const struct hr_limit_set *set, const struct hr_posting *candidates,
                                  struct hr_match *match)
{
    const struct hr_limit_candidate *candidate = set->postings + candidates->first;
    for (const struct hr_limit_candidate *end = candidate + candidates->count; candidate < end; candidate++) {
        if (!candidate->always_applies && !applies(set, match, candidate->limit)) {
            continue;
        }
        if (match->count == HR_TOUCHED_MAX) {
            return false;
        }
        add_touched(match, candidate->limit);
    }
    return true;
}

/* Adds the limits that are indexed under the name or the value of one attribute of the request. */
static bool add_attribute(const struct hr_limit_set *set, const struct hr_set_entry *name, uint32_t known,
                          struct hr_match *match)
{
    if (name->posting.count > 0 && !add_candidates(set, &name->posting, match)) {
        return false;
    }
    if (!name->has_values) {
        return true;
    }
    match->needs_values = true;
    struct hr_span value = match->attributes[match->positions[known]].value;
    return add_candidates(set, &value_entry(set, name->number, value)->posting, match);
}

static inline enum hr_err match_attributes(const struct hr_limit_set *set, const struct hr_attribute *attributes,
                                           uint32_t attribute_count, struct hr_match *ret_match)
{
    hr_assert(attribute_count <= HR_STAGED_MAX);
    const struct hr_set_entry *names[HR_STAGED_MAX];
    uint32_t known = 0;
    for (uint32_t i = 0; i < attribute_count; i++) {
        const struct hr_set_entry *name = name_entry(set, attributes[i].name);
        if (name->used) {
            ret_match->known[known] = name->number;
            ret_match->positions[known] = i;
            names[known++] = name;
        }
    }
    ret_match->attributes = attributes;
    ret_match->needs_values = false;
    ret_match->known_count = known;
    ret_match->count = 0;
    bool is_within_bound = set->always.count == 0 || add_candidates(set, &set->always, ret_match);
    for (uint32_t i = 0; i < known && is_within_bound; i++) {
        is_within_bound = add_attribute(set, names[i], i, ret_match);
    }
    return is_within_bound ? HR_OK : HR_E_TOO_MANY;
}

enum hr_err hr_limit_set_match(const struct hr_limit_set *set, const struct hr_request *request,
                               struct hr_match *ret_match)
{
    ret_match->staged = NULL;
    return match_attributes(set, request->attributes, request->attribute_count, ret_match);
}

/* Adds the limits that are indexed under an attribute's second value, but not under its first. */
static bool add_second(const struct hr_limit_set *set, const struct hr_attribute *second, struct hr_match *match)
{
    const struct hr_set_entry *name = name_entry(set, second->name);
    const struct hr_posting all =
        name->has_values ? value_entry(set, name->number, second->value)->posting : (struct hr_posting){0};
    for (uint32_t at = all.first; at < all.first + all.count; at++) {
        bool is_new = true;
        for (uint32_t i = 0; i < match->count; i++) {
            is_new &= match->limits[i] != set->postings[at].limit;
        }
        if (is_new && !add_candidates(set, &(struct hr_posting){at, 1}, match)) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_limit_set_match_staged(const struct hr_limit_set *set, const struct hr_staged *staged,
                                      struct hr_match *ret_match)
{
    ret_match->staged = staged;
    enum hr_err err = match_attributes(set, staged->attributes, staged->attribute_count, ret_match);
    for (uint32_t i = 0; err == HR_OK && i < staged->second_count; i++) {
        err = add_second(set, &staged->seconds[i], ret_match) ? HR_OK : HR_E_TOO_MANY;
    }
    ret_match->attributes = staged->keys;
    ret_match->needs_values |= set->policy != NULL;
    return err;
}

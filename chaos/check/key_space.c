#include "chaos/check/key_space.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "chaos/world/random.h"
#include "limiter/policy/terms_of.h"

#define SET_ALIGNMENT 16
#define VALUES_MAX 64      /* of one attribute, that limits ask for; more are left out */
#define VALUE_BYTES_MAX 80 /* of each */
#define ATTRIBUTES_MAX 24  /* of a request */
#define NUMBER_MAX 8       /* of an attribute that is a number */
#define WEEK_DAYS 7
#define BOUGHT 100 /* stands for a limit's own amount of 0 */
#define SHAPE_TEXT_BYTES (ATTRIBUTES_MAX * VALUE_BYTES_MAX)
#define SHAPE_PACKED_BYTES (SHAPE_TEXT_BYTES + ATTRIBUTES_MAX * 72 + 64)

struct attribute {
    struct hr_span name;
    bool is_number; /* a cost or an anchor day is read from it */
    bool is_weekday;
    uint32_t value_count; /* 0: the attribute only tells counters apart */
    char values[VALUES_MAX][VALUE_BYTES_MAX];
};

struct maker {
    struct hr_key_space *universe;
    const struct hr_limits_file *file;
    struct hr_staged staged;
    bool *has_no_model; /* of each counter */
    struct hr_rng rng;
    uint32_t attribute_count;
    struct attribute attributes[ATTRIBUTES_MAX];
    uint32_t keys;
    bool is_per_customer;
    const struct hr_span *checks; /* NULL: requests are drawn */
    struct hr_request_fault fault;
    uint32_t shape;         /* that is being made */
    uint64_t *weights;      /* cumulative, of the keys */
    struct hr_id128 *names; /* of the counters */
    uint32_t *index;        /* hash table of counters, by name, each plus one */
    uint32_t index_mask;
    uint32_t counters_room;
    size_t text_used;
};

/* --- what the limits ask for --- */

static struct attribute *attribute_of(struct maker *maker, struct hr_span name)
{
    for (uint32_t i = 0; i < maker->attribute_count; i++) {
        if (hr_span_equal(maker->attributes[i].name, name)) {
            return &maker->attributes[i];
        }
    }
    if (maker->attribute_count == ATTRIBUTES_MAX) {
        return NULL; /* limits that need it are asked by no request; few files speak of so many */
    }
    struct attribute *attribute = &maker->attributes[maker->attribute_count++];
    attribute->name = name;
    return attribute;
}

/* A value that the pattern matches: a star stands for one message, a network for its first address. */
static void write_value(const struct hr_pattern *pattern, char ret_value[VALUE_BYTES_MAX])
{
    if (pattern->kind == HR_MATCH_CIDR) {
        int family = pattern->cidr.family_bytes == 4 ? AF_INET : AF_INET6;
        (void)inet_ntop(family, pattern->cidr.address, ret_value, VALUE_BYTES_MAX); /* the room is enough for both */
        return;
    }
    size_t bytes = pattern->text.bytes < VALUE_BYTES_MAX - 1 ? pattern->text.bytes : VALUE_BYTES_MAX - 1;
    for (size_t i = 0; i < bytes; i++) {
        bool is_star = pattern->kind == HR_MATCH_GLOB && pattern->text.at[i] == '*';
        ret_value[i] = is_star ? 'x' : pattern->text.at[i];
    }
    ret_value[bytes] = '\0';
}

static void note_condition(struct maker *maker, const struct hr_condition *condition)
{
    struct attribute *attribute = attribute_of(maker, condition->attribute);
    for (uint32_t i = 0; attribute != NULL && i < condition->pattern_count; i++) {
        bool has_text = condition->patterns[i].kind != HR_MATCH_LIST && condition->patterns[i].kind != HR_MATCH_RANGE;
        attribute->is_number |= condition->patterns[i].kind == HR_MATCH_RANGE;
        if (has_text && attribute->value_count < VALUES_MAX) {
            write_value(&condition->patterns[i], attribute->values[attribute->value_count++]);
        }
    }
}

static void note_when(struct maker *maker, struct hr_when when)
{
    for (uint32_t i = 0; i < when.count; i++) {
        note_condition(maker, &when.conditions[i]);
    }
}

static void note_number(struct maker *maker, struct hr_span name, bool is_weekday)
{
    struct attribute *attribute = name.bytes > 0 ? attribute_of(maker, name) : NULL;
    if (attribute != NULL) {
        attribute->is_number = true;
        attribute->is_weekday |= is_weekday;
    }
}

static void note_terms(struct maker *maker, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        note_when(maker, limit->costs[i].when);
        for (uint32_t k = 0; k < limit->costs[i].from_count; k++) {
            note_number(maker, limit->costs[i].from[k], false);
        }
    }
    for (uint32_t i = 0; i < limit->override_count; i++) {
        note_when(maker, limit->overrides[i].when);
    }
    note_when(maker, limit->retry_when);
    note_number(maker, limit->anchor_from, limit->rule.unit == HR_WEEK);
}

static void note_limits(struct maker *maker)
{
    const struct hr_limits_file *limits = maker->file;
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        for (uint32_t k = 0; k < limits->limits[i].key_count; k++) {
            (void)attribute_of(maker, limits->limits[i].key[k]);
        }
        for (uint32_t k = 0; k < limits->limits[i].when_count; k++) {
            note_condition(maker, &limits->limits[i].when[k]);
        }
        if (limits->limits[i].shard_by.bytes > 0) {
            (void)attribute_of(maker, limits->limits[i].shard_by);
        }
        note_terms(maker, &limits->limits[i]);
    }
    for (uint32_t i = 0; limits->policy != NULL && i < limits->policy->rule_count; i++) {
        note_when(maker, limits->policy->rules[i].when);
    }
    if (maker->attribute_count == 0) {
        (void)attribute_of(maker, HR_SPAN("any")); /* a request has one attribute at least */
    }
}

/* --- requests --- */

static uint32_t draw_key(struct maker *maker)
{
    if (maker->is_per_customer) {
        return maker->shape + 1;
    }
    uint64_t wanted = hr_rng_below(&maker->rng, maker->weights[maker->keys - 1]);
    uint32_t low = 0, high = maker->keys - 1;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (maker->weights[middle] > wanted) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low + 1;
}

/* Mostly a value that some limit asks for; one in four times another, so that what limits exclude is asked too. */
static struct hr_span draw_value(struct maker *maker, const struct attribute *attribute)
{
    char *at = maker->universe->text + maker->text_used;
    int bytes;
    if (attribute->is_number) {
        uint64_t number = 1 + hr_rng_below(&maker->rng, attribute->is_weekday ? WEEK_DAYS : NUMBER_MAX);
        bytes = snprintf(at, VALUE_BYTES_MAX, "%" PRIu64, number);
    } else if (attribute->value_count > 0 && hr_rng_chance(&maker->rng, 3, 4)) {
        bytes =
            snprintf(at, VALUE_BYTES_MAX, "%s", attribute->values[hr_rng_below(&maker->rng, attribute->value_count)]);
    } else {
        bytes = snprintf(at, VALUE_BYTES_MAX, "k%u", draw_key(maker));
    }
    maker->text_used += (size_t)bytes;
    return (struct hr_span){at, (size_t)bytes};
}

static uint64_t draw_cost(struct hr_rng *rng)
{
    return hr_rng_chance(rng, 7, 8) ? 1 : hr_rng_below(rng, 11);
}

static const struct hr_span *value_in(const struct hr_params *params, struct hr_span name)
{
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        if (hr_span_equal(params->attributes[i].name, name)) {
            return &params->attributes[i].value;
        }
    }
    return NULL;
}

/* A key keeps its amount, so that its counter has a model: none, or half, twice or three times the limit's own. */
static void add_amount(struct maker *maker, const struct hr_limit *limit, struct hr_params *params)
{
    static const uint64_t halves[4] = {0, 1, 4, 6};
    uint64_t hash = 0, own = limit->rule.rate > 0 ? limit->rule.rate : limit->rule.capacity;
    if (limit->denies_all) {
        own = BOUGHT;
    }
    for (uint32_t i = 0; i < limit->key_count; i++) {
        const struct hr_span *value = value_in(params, limit->key[i]);
        if (value != NULL) {
            hash = hr_plain_hash(value->at, value->bytes, hash);
        }
    }
    uint64_t amount = (own * halves[(hash + 2) % 4] + 1) / 2;
    if (amount > 0 && params->attribute_count < ATTRIBUTES_MAX && value_in(params, limit->amount_from) == NULL) {
        char *at = maker->universe->text + maker->text_used;
        size_t bytes = (size_t)snprintf(at, VALUE_BYTES_MAX, "%" PRIu64, amount);
        maker->text_used += bytes;
        params->attributes[params->attribute_count++] = (struct hr_attribute){limit->amount_from, {at, bytes}};
    }
}

static void draw_params(struct maker *maker, struct hr_params *params)
{
    *params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST) |
                                            HR_PARAM_BIT(HR_PARAM_DETAIL)};
    for (uint32_t i = 0; i < maker->attribute_count; i++) {
        bool is_last_chance = i + 1 == maker->attribute_count && params->attribute_count == 0;
        if (is_last_chance || maker->is_per_customer || maker->attributes[i].is_number ||
            hr_rng_chance(&maker->rng, 31, 32)) {
            params->attributes[params->attribute_count++] =
                (struct hr_attribute){maker->attributes[i].name, draw_value(maker, &maker->attributes[i])};
        }
    }
    for (uint32_t i = 0; i < maker->file->limit_count; i++) {
        if (maker->file->limits[i].amount_from.bytes > 0) {
            add_amount(maker, &maker->file->limits[i], params);
        }
    }
    params->cost = maker->is_per_customer ? 1 : draw_cost(&maker->rng);
}

static struct hr_span pack_params(struct maker *maker, const struct hr_params *params)
{
    struct hr_packer packer = {.at = maker->universe->text + maker->text_used, .room = SHAPE_PACKED_BYTES};
    hr_params_encode(params, &packer);
    maker->text_used += packer.wanted;
    return hr_packer_bytes(&packer);
}

/* --- their counters --- */

static size_t append_value(uint8_t *bytes, size_t used, const struct hr_span *value)
{
    bytes[used] = (uint8_t)value->bytes;
    memcpy(bytes + used + 1, value->at, value->bytes);
    return used + 1 + value->bytes;
}

/* Length-prefixed values under the limit's number: no two counters have one name. */
static struct hr_id128 name_counter(const struct hr_key_space *universe, const struct hr_match *match, uint32_t limit)
{
    static const struct hr_hash_key key = {{'u'}};
    uint8_t bytes[(HR_ATTRIBUTES_MAX + 1) * (HR_ATTRIBUTE_VALUE_BYTES_MAX + 1) + sizeof(limit)];
    size_t used = sizeof(limit);
    memcpy(bytes, &limit, sizeof(limit));
    for (uint32_t i = 0; i < universe->limits->limits[limit].key_count; i++) {
        used = append_value(bytes, used, hr_match_key_value(&universe->set, match, limit, i));
    }
    bool is_sharded = universe->limits->limits[limit].shard_by.bytes > 0;
    const struct hr_span *tenant = is_sharded ? hr_match_tenant(&universe->set, match, limit) : NULL;
    if (tenant != NULL) {
        used = append_value(bytes, used, tenant);
    }
    return hr_keyed_hash(&key, bytes, used);
}

static uint32_t number_counter(struct maker *maker, const struct hr_match *match, uint32_t limit, uint32_t variant)
{
    struct hr_key_space *universe = maker->universe;
    struct hr_id128 name = name_counter(universe, match, limit);
    uint32_t at = (uint32_t)name.lo & maker->index_mask;
    for (; maker->index[at] != 0; at = (at + 1) & maker->index_mask) {
        if (hr_id128_equal(maker->names[maker->index[at] - 1], name)) {
            maker->has_no_model[maker->index[at] - 1] |= universe->counter_limits[maker->index[at] - 1] != variant;
            return maker->index[at] - 1;
        }
    }
    uint32_t counter = universe->counter_count++;
    maker->index[at] = universe->counter_count;
    maker->names[counter] = name;
    universe->counter_limits[counter] = variant;
    maker->has_no_model[counter] = !hr_limit_is_modelled(&universe->limits->limits[variant]);
    return counter;
}

static bool is_selected(const struct hr_params *params, struct hr_span name)
{
    bool is_named = params->limit_count == 0;
    for (uint32_t i = 0; i < params->limit_count; i++) {
        is_named |= hr_span_equal(params->limits[i], name);
    }
    return is_named;
}

static bool add_touch(struct maker *maker, const struct hr_match *match, uint32_t index, struct hr_shape *shape)
{
    const struct hr_limit *limit = &maker->file->limits[index];
    struct hr_terms terms;
    if (!is_selected(shape->unpacked, limit->name)) {
        return true;
    }
    if (hr_terms_of(limit, &maker->staged, HR_FOR_CHECK, &terms, &maker->fault) != HR_OK) {
        return false;
    }
    if (hr_terms_mode(&terms, limit) == HR_ENFORCE) {
        uint32_t place = hr_variants_add(&maker->universe->variants, index, &terms);
        uint32_t variant = place != UINT32_MAX ? place : index, counter = number_counter(maker, match, index, variant);
        bool may_wait = (shape->unpacked->present & HR_PARAM_BIT(HR_PARAM_MAX_WAIT_MS)) != 0 &&
                        hr_algorithm_is_bucket(limit->rule.algorithm);
        maker->has_no_model[counter] |= place == UINT32_MAX || may_wait;
        shape->touches[shape->touch_count++] =
            (struct hr_sim_touch){variant, counter, hr_terms_cost(&terms, shape->cost)};
        shape->holds |= limit->rule.algorithm == HR_CONCURRENCY;
        shape->has_penalty |= limit->penalty != NULL;
    }
    return true;
}

/* No signal or list changes during a run, so the policy always makes the same of a request. */
static bool find_touches(struct maker *maker, struct hr_shape *shape)
{
    struct hr_match match = {0};
    const struct hr_request request = hr_params_request(shape->unpacked, 0);
    hr_stage_run(maker->file->policy, &request, NULL, (struct hr_now){0}, &maker->staged);
    shape->rule = maker->staged.rule;
    bool asks_limits = shape->rule == NULL || shape->rule->action == HR_ACCESS_REQUIRE_LIMIT;
    if (asks_limits && hr_limit_set_match_staged(&maker->universe->set, &maker->staged, &match) != HR_OK) {
        return false;
    }
    shape->touches = calloc(match.count > 0 ? match.count : 1, sizeof(*shape->touches));
    bool good = shape->touches != NULL;
    for (uint32_t i = 0; good && i < match.count; i++) {
        good = add_touch(maker, &match, match.limits[i], shape);
    }
    shape->rule_decides = shape->rule != NULL && shape->touch_count == 0;
    return good;
}

static bool take_shape(struct maker *maker, struct hr_shape *shape)
{
    struct hr_fault fault;
    shape->params = maker->checks[maker->shape];
    bool is_valid = hr_params_decode(HR_METHOD_CHECK, shape->params, shape->unpacked, &fault);
    shape->cost = shape->unpacked->cost;
    return is_valid && find_touches(maker, shape);
}

static bool make_shape(struct maker *maker, struct hr_shape *shape)
{
    draw_params(maker, shape->unpacked);
    shape->cost = shape->unpacked->cost;
    if (!find_touches(maker, shape)) {
        return false;
    }
    shape->unpacked->detail = shape->holds || shape->has_penalty || maker->shape % 4 == 0;
    shape->params = pack_params(maker, shape->unpacked);
    return true;
}

static void keep_modelled(const struct maker *maker, struct hr_shape *shape)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        if (!maker->has_no_model[shape->touches[i].counter]) {
            const struct hr_sim_touch modelled = shape->touches[i];
            shape->touches[i] = shape->touches[kept];
            shape->touches[kept++] = modelled;
        }
    }
    shape->is_partial = kept < shape->touch_count;
    shape->unmodelled_count = shape->touch_count - kept;
    shape->touch_count = kept;
}

/* Of each limit the counter that most shapes touch. */
static bool find_watched(struct hr_key_space *universe)
{
    uint32_t *uses = calloc(universe->counter_count + 1, sizeof(*uses));
    if (uses == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < universe->limits->limit_count; i++) {
        universe->watched[i] = UINT32_MAX;
    }
    for (uint32_t i = 0; i < universe->shape_count; i++) {
        for (uint32_t k = 0; k < universe->shapes[i].touch_count; k++) {
            const struct hr_sim_touch *touch = &universe->shapes[i].touches[k];
            uint32_t best = universe->watched[touch->limit];
            uses[touch->counter]++;
            if (best == UINT32_MAX || uses[touch->counter] > uses[best]) {
                universe->watched[touch->limit] = touch->counter;
            }
        }
    }
    free(uses);
    return true;
}

/* --- all together --- */

static bool build_set(struct hr_key_space *universe, const struct hr_limits_file *limits)
{
    size_t bytes = hr_limit_set_bytes(limits->limits, limits->limit_count);
    bytes = (bytes / SET_ALIGNMENT + 1) * SET_ALIGNMENT; /* aligned_alloc wants a multiple, and more than none */
    universe->set_memory = aligned_alloc(SET_ALIGNMENT, bytes);
    if (universe->set_memory == NULL ||
        hr_limit_set_build(&universe->set, limits->limits, limits->limit_count, universe->set_memory, bytes) != HR_OK) {
        return false;
    }
    universe->set.policy = limits->policy;
    return true;
}

static uint32_t counters_room(const struct hr_key_space *universe)
{
    uint32_t limits = universe->limits->limit_count;
    uint32_t each = limits < HR_TOUCHED_MAX ? limits : HR_TOUCHED_MAX;
    return universe->shape_count * (each > 0 ? each : 1);
}

static bool make_room(struct maker *maker)
{
    struct hr_key_space *universe = maker->universe;
    maker->counters_room = counters_room(universe);
    maker->index_mask = 1;
    while (maker->index_mask < 2 * maker->counters_room) {
        maker->index_mask <<= 1;
    }
    maker->index = calloc(maker->index_mask, sizeof(*maker->index));
    maker->index_mask--;
    maker->names = calloc(maker->counters_room, sizeof(*maker->names));
    maker->has_no_model = calloc(maker->counters_room, sizeof(*maker->has_no_model));
    maker->weights = calloc(maker->keys, sizeof(*maker->weights));
    universe->counter_limits = calloc(maker->counters_room, sizeof(*universe->counter_limits));
    universe->watched = calloc(universe->variants.room, sizeof(*universe->watched));
    universe->shapes = calloc(universe->shape_count, sizeof(*universe->shapes));
    universe->unpacked = calloc(universe->shape_count, sizeof(*universe->unpacked));
    universe->text = malloc((size_t)universe->shape_count * (SHAPE_TEXT_BYTES + SHAPE_PACKED_BYTES));
    return maker->index != NULL && maker->has_no_model != NULL && maker->names != NULL && maker->weights != NULL &&
           universe->counter_limits != NULL && universe->watched != NULL && universe->shapes != NULL &&
           universe->unpacked != NULL && universe->text != NULL;
}

static bool make(struct maker *maker)
{
    struct hr_key_space *universe = maker->universe;
    if (!hr_variants_init(&universe->variants, maker->file) || !make_room(maker) || !build_set(universe, maker->file)) {
        return false;
    }
    uint64_t sum = 0;
    for (uint32_t i = 0; i < maker->keys; i++) {
        sum += (UINT64_C(1) << 32) / (i + 1);
        maker->weights[i] = sum;
    }
    note_limits(maker);
    for (; maker->shape < universe->shape_count; maker->shape++) {
        universe->shapes[maker->shape].unpacked = &universe->unpacked[maker->shape];
        if (!(maker->checks != NULL ? take_shape : make_shape)(maker, &universe->shapes[maker->shape])) {
            return false;
        }
    }
    for (uint32_t i = 0; i < universe->shape_count; i++) {
        keep_modelled(maker, &universe->shapes[i]);
    }
    return find_watched(universe);
}

struct source {
    uint32_t shape_count, keys;
    bool is_per_customer;
    uint64_t seed;
    const struct hr_span *checks;
};

static struct hr_key_space *new_space(const struct hr_limits_file *limits, struct source source, uint32_t *ret_invalid,
                                      struct hr_problem *ret_problem)
{
    struct hr_key_space *universe = calloc(1, sizeof(*universe));
    struct maker *maker = calloc(1, sizeof(*maker));
    bool is_made = false;
    if (universe != NULL && maker != NULL) {
        universe->limits = &universe->variants.file;
        maker->file = limits;
        maker->universe = universe;
        maker->rng = hr_random_fork(source.seed, 2);
        maker->keys = source.keys;
        maker->is_per_customer = source.is_per_customer;
        maker->checks = source.checks;
        universe->shape_count = source.shape_count;
        is_made = make(maker);
        *ret_invalid = maker->shape;
    }
    if (!is_made && maker != NULL && maker->fault.text[0] != '\0') {
        hr_problem_what(ret_problem, "%s", maker->fault.text);
    } else if (!is_made) {
        hr_problem_what(ret_problem, "out of memory, or a request matches more than %d limits", HR_TOUCHED_MAX);
    }
    if (maker != NULL) {
        free(maker->index);
        free(maker->names);
        free(maker->has_no_model);
        free(maker->weights);
        free(maker);
    }
    if (!is_made) {
        hr_key_space_free(universe);
        return NULL;
    }
    return universe;
}

struct hr_key_space *hr_key_space_new(const struct hr_limits_file *limits, uint32_t keys, uint64_t seed,
                                      struct hr_problem *ret_problem)
{
    uint32_t invalid;
    return new_space(limits, (struct source){HR_SHAPES_MAX, keys, false, seed, NULL}, &invalid, ret_problem);
}

struct hr_key_space *hr_key_space_of_customers(const struct hr_limits_file *limits, uint32_t customers, uint64_t seed,
                                               struct hr_problem *ret_problem)
{
    uint32_t invalid;
    return new_space(limits, (struct source){customers, customers, true, seed, NULL}, &invalid, ret_problem);
}

struct hr_key_space *hr_key_space_of_checks(const struct hr_limits_file *limits, const struct hr_span *checks,
                                            uint32_t count, uint32_t *ret_invalid, struct hr_problem *ret_problem)
{
    return new_space(limits, (struct source){count, 1, false, 0, checks}, ret_invalid, ret_problem);
}

void hr_key_space_free(struct hr_key_space *universe)
{
    if (universe == NULL) {
        return;
    }
    for (uint32_t i = 0; universe->shapes != NULL && i < universe->shape_count; i++) {
        free(universe->shapes[i].touches);
    }
    free(universe->shapes);
    free(universe->unpacked);
    free(universe->counter_limits);
    free(universe->watched);
    free(universe->text);
    free(universe->set_memory);
    hr_variants_deinit(&universe->variants);
    free(universe);
}

/* Generates traffic that fits the limits. Each limit and each override gets a group of keys, which send at even
 * intervals. A counter's pace is its capacity over the time in which it refills, or over the run if that is shorter.
 *
 *   Nine keys in ten are honest: they use 20 % to 70 % of the pace of every counter that they touch. Most stay in one
 *   region, and one of the nine uses all regions evenly.
 *   The tenth is abusive: it sends 1.5 to 6 times the pace of the group's limit, to all regions. Its requests select
 *   only that limit, since a tighter one would keep it from being exhausted within the run.
 *
 * Keys that share a counter divide its pace. If it is the group's own counter, they send twice as much, to exhaust it.
 * If that is too little, the group's first key takes the whole pace: the others may be held back by other limits, or
 * be few among the keys of other groups.
 *
 * A limit may be too large to be exhausted at the permitted rate. Its group's requests then cost more than 1, and all
 * select only that limit. Of a limit that does not refill within the run, the first key runs out during the faults.
 *
 * A limit in shadow gets a group like any other, but does not slow down the keys of other groups.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "base/u128.h"
#include "chaos/check/key_space.h"
#include "chaos/check/model.h"
#include "chaos/check/periods.h"
#include "chaos/load/sample.h"
#include "chaos/load/traffic.h"
#include "chaos/world/random.h"

#define GROUP_KEYS 50
#define KEYS_MAX 20000 /* groups shrink in a large file */
#define HONEST_PERCENT_MIN 20
#define HONEST_PERCENT_MAX 70
#define ABUSER_ONE_IN 10
#define TRAVELLER 5                   /* in each ten */
#define MILLI_NS (1000 * HR_NS_PER_S) /* divided by an interval: thousandths of requests a second */
#define REQUESTS_PER_CAPACITY_MIN 20  /* a raised cost still fits into a region's share */
#define INTERVAL_NS_MAX (INT64_C(1) << 60)

struct key {
    uint32_t check;
    uint32_t variant; /* the group's limit or override (variants.h) */
    bool has_amount;  /* its variant is then one of that name with an amount */
};

struct fitter {
    struct hr_traffic *traffic;
    const struct hr_traffic_plan *plan;
    struct hr_limit *limits; /* the plan's, with none in shadow, since a key space has only enforced counters */
    struct hr_limits_file file;
    struct hr_key_space *space;
    struct hr_rng rng;
    uint32_t group_count, group_keys, key_count;
    struct key keys[KEYS_MAX];
    uint32_t *sharers;   /* of each counter, the keys that touch it */
    uint32_t counts[2];  /* honest and abusive keys that send */
    uint64_t rate_milli; /* of all streams */
    struct hr_sample sample;
};

static hr_ns scale(hr_ns ns, uint64_t times, uint64_t over)
{
    return hr_max((hr_ns)hr_u128_saturate(hr_u128_div(hr_u128_mul((uint64_t)ns, times), over), INTERVAL_NS_MAX),
                  INT64_C(1));
}

/* --- sizes --- */

/* How long a counter takes to get its whole capacity back. */
static hr_ns refill_time(const struct hr_rule *rule)
{
    static const hr_ns hours[] = {[HR_HOUR] = 1, [HR_DAY] = 24, [HR_WEEK] = 168, [HR_MONTH] = 720, [HR_YEAR] = 8760};
    if (rule->algorithm == HR_QUOTA) {
        return hr_model_is_lifetime(rule) ? HR_TIME_NS_MAX : hours[rule->unit] * 3600 * HR_NS_PER_S;
    }
    bool is_window = !hr_algorithm_is_bucket(rule->algorithm) && rule->algorithm != HR_CONCURRENCY;
    return is_window ? (hr_ns)rule->period_ns : hr_model_drain_ns(rule);
}

/* What the abusive key of that number sends, in per cent of the pace. At 200 it runs out halfway through the run. */
static uint64_t abuse_percent(const struct hr_traffic_plan *plan, const struct hr_rule *rule, uint32_t number)
{
    static const uint64_t percents[] = {200, 600, 150, 400, 300};
    hr_ns from = hr_max(plan->faults_from, INT64_C(0)), until = hr_min(plan->faults_until, plan->lasts);
    if (number > 0 || from >= until || refill_time(rule) <= plan->lasts) {
        return percents[number / ABUSER_ONE_IN];
    }
    hr_ns middle = hr_max((from + until) / 2, plan->lasts / 100);
    hr_ns refilled = hr_algorithm_is_bucket(rule->algorithm) ? scale(plan->lasts, 100, (uint64_t)refill_time(rule)) : 0;
    return (uint64_t)(scale(plan->lasts, 100, (uint64_t)middle) + refilled);
}

/* The cost at which a whole group fits into its part of the rate; but 1 if half of the group fits at that. */
static uint64_t choose_cost(const struct fitter *fitter, const struct hr_limit *limit, const struct hr_rule *rule)
{
    const struct hr_traffic_plan *plan = fitter->plan;
    uint64_t copies = limit->scope == HR_SCOPE_REGION ? plan->regions : 1, percent = 0;
    uint32_t keys = limit->key_count > 0 ? fitter->group_keys : ABUSER_ONE_IN; /* keys of one counter divide its pace */
    for (uint32_t i = 0; i < keys; i++) {
        percent += i % ABUSER_ONE_IN == 0 ? copies * abuse_percent(plan, rule, i)
                                          : (HONEST_PERCENT_MIN + HONEST_PERCENT_MAX) / 2;
    }
    hr_ns sent =
        scale(hr_min(refill_time(rule), plan->lasts), plan->rps_max, (uint64_t)fitter->group_count * HR_NS_PER_S);
    uint64_t requests = (uint64_t)scale(sent, 100, percent); /* that spend one capacity */
    uint64_t cost = rule->capacity / hr_max(requests, (uint64_t)REQUESTS_PER_CAPACITY_MIN);
    bool has_own_cost = limit->cost_count > 0 && limit->costs[limit->cost_count - 1].when.count == 0;
    return plan->has_unit_costs || has_own_cost || cost < 2 ? 1 : cost + 1;
}

/* --- keys --- */

static enum hr_err add_group(struct fitter *fitter, const struct hr_limit *limit, uint32_t override, uint32_t variant)
{
    uint64_t cost = choose_cost(fitter, limit, override > 0 ? &limit->overrides[override - 1].rule : &limit->rule);
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < fitter->group_keys && fitter->key_count < KEYS_MAX && err == HR_OK; i++) {
        struct key *key = &fitter->keys[fitter->key_count++];
        fitter->sample.serial = fitter->key_count;
        struct hr_request request = hr_sample_request(&fitter->sample, limit, override);
        key->has_amount =
            limit->amount_from.bytes > 0 && override == 0 && (limit->denies_all || i / ABUSER_ONE_IN % 2 == 1);
        if (key->has_amount) {
            request = hr_sample_add_amount(&fitter->sample, limit);
        }
        request.limits = &limit->name;
        request.limit_count = i % ABUSER_ONE_IN == 0 || cost > 1;
        request.cost = cost;
        key->variant = variant;
        err = hr_traffic_add_check(fitter->traffic, &request, &key->check);
    }
    return err;
}

static enum hr_err add_groups(struct fitter *fitter)
{
    const struct hr_limits_file *file = fitter->plan->limits;
    struct hr_variants variants;
    enum hr_err err = hr_variants_init(&variants, file) ? HR_OK : HR_E_MEMORY;
    fitter->group_count = variants.file.limit_count;
    fitter->group_keys = hr_max(hr_min(KEYS_MAX / variants.file.limit_count, (uint32_t)GROUP_KEYS), 2U);
    for (uint32_t i = 0; i < file->limit_count && err == HR_OK; i++) {
        for (uint32_t override = 0; override <= file->limits[i].override_count && err == HR_OK; override++) {
            err = add_group(fitter, &file->limits[i], override, hr_variants_place(&variants, i, override));
        }
    }
    hr_variants_deinit(&variants);
    return err;
}

static uint32_t count_touches(const struct hr_shape *shape)
{
    return shape->touch_count + shape->unmodelled_count;
}

/* NULL: the key's limit or override is not enforced for its request, and the key sends nothing. */
static const struct hr_sim_touch *find_target(const struct fitter *fitter, const struct key *key)
{
    const struct hr_shape *shape = &fitter->space->shapes[key->check];
    const struct hr_limit *limits = fitter->space->limits->limits;
    for (uint32_t i = 0; i < count_touches(shape); i++) {
        uint32_t variant = shape->touches[i].limit;
        if (key->has_amount ? hr_span_equal(limits[variant].name, limits[key->variant].name)
                            : variant == key->variant) {
            return &shape->touches[i];
        }
    }
    return NULL;
}

static void count_sharers(struct fitter *fitter)
{
    for (const struct key *key = fitter->keys; key < fitter->keys + fitter->key_count; key++) {
        const struct hr_shape *shape = &fitter->space->shapes[key->check];
        if (find_target(fitter, key) == NULL) {
            continue;
        }
        for (uint32_t i = 0, count = count_touches(shape); i < count; i++) {
            fitter->sharers[shape->touches[i].counter]++;
        }
    }
}

/* --- rates --- */

/* The interval at which a key uses its whole part of a counter's pace. */
static hr_ns interval_for(const struct fitter *fitter, const struct hr_sim_touch *touch, bool is_target)
{
    const struct hr_rule *rule = &fitter->space->limits->limits[touch->limit].rule;
    uint32_t sharers = fitter->sharers[touch->counter];
    hr_ns refill_ns = hr_min(refill_time(rule), fitter->plan->lasts);
    hr_ns alone = scale(refill_ns, hr_max(touch->cost, UINT64_C(1)), rule->capacity);
    return scale(alone, sharers, is_target && sharers > 1 ? 2 : 1);
}

static bool is_in_shadow(const struct fitter *fitter, const struct hr_sim_touch *touch)
{
    const struct hr_limit *limit = fitter->plan->limits->limits;
    while (!hr_span_equal(limit->name, fitter->space->limits->limits[touch->limit].name)) {
        limit++;
    }
    return limit->mode == HR_SHADOW;
}

static uint32_t count_copies(const struct fitter *fitter, const struct hr_sim_touch *touch)
{
    return fitter->space->limits->limits[touch->limit].scope == HR_SCOPE_REGION ? fitter->plan->regions : 1;
}

/* An honest key sends only a part of what this interval allows. */
static hr_ns full_interval(const struct fitter *fitter, const struct key *key, uint32_t number)
{
    const struct hr_shape *shape = &fitter->space->shapes[key->check];
    const struct hr_sim_touch *target = find_target(fitter, key);
    hr_ns interval = interval_for(fitter, target, true);
    if (number % ABUSER_ONE_IN == 0) {
        const struct hr_rule *rule = &fitter->space->limits->limits[target->limit].rule;
        return scale(interval, 100, abuse_percent(fitter->plan, rule, number) * count_copies(fitter, target));
    }
    for (uint32_t i = 0; i < count_touches(shape); i++) {
        hr_ns needed = interval_for(fitter, &shape->touches[i], &shape->touches[i] == target);
        if (needed > interval && !is_in_shadow(fitter, &shape->touches[i])) {
            interval = needed;
        }
    }
    return interval;
}

/* True if the group is expected to send less than a quarter more than its first key's counter admits. Beyond its pace,
 * that admits the smaller of its initial capacity and of what refills during the run. */
static bool falls_short(const struct fitter *fitter, const struct key *first)
{
    const struct hr_sim_touch *shared = find_target(fitter, first);
    hr_ns refill_ns = refill_time(&fitter->space->limits->limits[shared->limit].rule), lasts = fitter->plan->lasts;
    hr_ns pace = scale(interval_for(fitter, shared, false), 1, fitter->sharers[shared->counter]);
    hr_ns wanted_ppm = 1250000 + scale(hr_min(refill_ns, lasts), 1000000, (uint64_t)hr_max(refill_ns, lasts));
    if (fitter->plan->faults_until > 0 && refill_ns > lasts) {
        return true; /* the end of the run is too late */
    }
    wanted_ppm *= count_copies(fitter, shared);
    for (uint32_t i = 0; i < fitter->group_keys && first + i < fitter->keys + fitter->key_count && wanted_ppm > 0;
         i++) {
        const struct hr_sim_touch *target = find_target(fitter, first + i);
        if (target != NULL && target->counter == shared->counter) {
            uint64_t percent = i % ABUSER_ONE_IN == 0 ? 100 : (HONEST_PERCENT_MIN + HONEST_PERCENT_MAX) / 2;
            wanted_ppm -= scale(pace, 10000 * percent, (uint64_t)full_interval(fitter, first + i, i));
        }
    }
    return wanted_ppm > 0;
}

static hr_ns draw_interval(struct fitter *fitter, const struct key *key, uint32_t number)
{
    hr_ns interval = full_interval(fitter, key, number);
    if (number % ABUSER_ONE_IN != 0) {
        return scale(interval, 100, (uint64_t)hr_random_between(&fitter->rng, HONEST_PERCENT_MIN, HONEST_PERCENT_MAX));
    }
    uint32_t sharers = fitter->sharers[find_target(fitter, key)->counter];
    return number == 0 && sharers > 2 && falls_short(fitter, key) ? scale(interval, 2, sharers) : interval;
}

static enum hr_err add_streams(struct fitter *fitter, const struct key *key, uint32_t number, hr_ns interval)
{
    bool is_abusive = number % ABUSER_ONE_IN == 0;
    uint32_t regions = is_abusive || number % ABUSER_ONE_IN == TRAVELLER ? fitter->plan->regions : 1;
    hr_ns first = hr_random_between(&fitter->rng, 0, interval - 1);
    enum hr_err err = HR_OK;
    fitter->counts[is_abusive]++;
    fitter->rate_milli += (uint64_t)(MILLI_NS / interval);
    for (uint32_t i = 0; i < regions && err == HR_OK; i++) {
        err =
            hr_traffic_add_stream(fitter->traffic, (struct hr_traffic_stream){first + i * interval, regions * interval,
                                                                              key->check, number + i});
    }
    return err;
}

/* Each group may use an equal part of the rate that earlier groups have left. Keys that do not fit are left out, but a
 * group's first two are slowed down instead. */
static enum hr_err pace_keys(struct fitter *fitter)
{
    uint64_t total = fitter->plan->rps_max * 1000, allowed = 0;
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < fitter->key_count && err == HR_OK; i++) {
        uint32_t number = i % fitter->group_keys, groups_left = (fitter->key_count - i - 1) / fitter->group_keys + 1;
        if (number == 0) {
            allowed = fitter->rate_milli + (total - hr_min(fitter->rate_milli, total)) / groups_left;
        }
        if (find_target(fitter, &fitter->keys[i]) == NULL) {
            continue;
        }
        uint64_t left = allowed - hr_min(fitter->rate_milli, allowed);
        hr_ns shortest = MILLI_NS / (hr_ns)hr_max(number == 0 ? left * 3 / 4 : left, UINT64_C(1)) + 1;
        hr_ns interval = draw_interval(fitter, &fitter->keys[i], number);
        if (interval >= shortest || number < 2) {
            err =
                add_streams(fitter, &fitter->keys[i], number, hr_min(hr_max(interval, shortest), INTERVAL_NS_MAX / 8));
        }
    }
    return err;
}

static bool copy_limits(struct fitter *fitter)
{
    const struct hr_limits_file *file = fitter->plan->limits;
    fitter->limits = calloc(file->limit_count, sizeof(*fitter->limits));
    for (uint32_t i = 0; fitter->limits != NULL && i < file->limit_count; i++) {
        fitter->limits[i] = file->limits[i];
        fitter->limits[i].mode = HR_ENFORCE;
    }
    fitter->file = (struct hr_limits_file){.limit_count = file->limit_count, fitter->limits, file->policy};
    return fitter->limits != NULL;
}

static bool fit(struct fitter *fitter, struct hr_problem *problem)
{
    struct hr_traffic *traffic = fitter->traffic;
    uint32_t invalid;
    if (fitter->plan->limits->limit_count == 0) {
        return hr_problem_set(problem, "", "the limits file has no limit to test");
    }
    if (!copy_limits(fitter)) {
        return hr_problem_set(problem, "", "no memory");
    }
    enum hr_err err = add_groups(fitter);
    if (err != HR_OK) {
        return hr_problem_set(problem, "", "cannot generate requests for these limits: give some with --requests");
    }
    fitter->space = hr_key_space_of_checks(&fitter->file, traffic->checks, traffic->check_count, &invalid, problem);
    if (fitter->space == NULL) {
        hr_problem_where(problem, "in a generated request; give your own with --requests");
        return false;
    }
    fitter->sharers = calloc(fitter->space->counter_count + 1, sizeof(*fitter->sharers));
    if (fitter->sharers != NULL) {
        count_sharers(fitter);
    }
    if (fitter->sharers == NULL || pace_keys(fitter) != HR_OK) {
        return hr_problem_set(problem, "", "no memory");
    }
    (void)snprintf(traffic->about, sizeof(traffic->about),
                   "%u honest and %u abusive keys that fit the limits, %u requests/s", fitter->counts[0],
                   fitter->counts[1], (unsigned)((fitter->rate_milli + 999) / 1000));
    return true;
}

bool hr_traffic_fit(struct hr_traffic *traffic, const struct hr_traffic_plan *plan, struct hr_problem *ret_problem)
{
    struct fitter *fitter = calloc(1, sizeof(*fitter));
    if (fitter == NULL) {
        return hr_problem_set(ret_problem, "", "no memory");
    }
    fitter->traffic = traffic;
    fitter->plan = plan;
    fitter->rng = hr_random_fork(plan->seed, 40);
    fitter->sample.file = plan->limits;
    bool is_done = fit(fitter, ret_problem);
    hr_key_space_free(fitter->space);
    free(fitter->sharers);
    free(fitter->limits);
    free(fitter);
    return is_done;
}

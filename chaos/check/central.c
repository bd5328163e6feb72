#include "chaos/check/central.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/replay/replay.h"
#include "limiter/policy/placement.h"

/* One limiter holds the counters of all regions. This attribute of each request keeps the regional ones apart. */
#define REGION_ATTRIBUTE HR_SPAN("chaos.region")

#define SWEEP_CELLS 2 /* for each request, so that expired leases and logs make room */

const char *const hr_phase_names[HR_PHASE_COUNT] = {"calm", "faults", "healed"};

enum role { CENTRAL, FOLLOWER, ROLE_COUNT };

/* What the comparison remembers of one counter. The numbers are those of `phase`. */
struct account {
    struct hr_id128 counter;
    int64_t excess;    /* admissions by the cluster alone, minus those by the central limiter alone */
    int64_t over;      /* admissions for which the follower had no room, or that a penalty forbade */
    int64_t with_room; /* denials for which the follower had room */
    int64_t reported;  /* wrong admissions, or if negative wrong denials */
    uint8_t phase;
    bool is_used, was_above_85;
    bool is_behind; /* the follower was not charged for a request that the cluster admitted */
};

struct hr_central {
    struct hr_central_config config;
    struct hr_comparisons *results;
    struct hr_limits_file file; /* a copy with REGION_ATTRIBUTE in its regional limits */
    struct hr_limit *limits;
    struct hr_span (*keys)[HR_ATTRIBUTES_MAX + 1];
    struct hr_replay *engines[ROLE_COUNT][HR_SIM_REGIONS_MAX]; /* one, or one for each standalone node */
    struct account *accounts;                                  /* a hash table, at most half full */
    uint32_t account_count, account_room;
    uint64_t serial;
    struct hr_decision decisions[ROLE_COUNT];
};

void hr_comparison_add(struct hr_comparison *sum, const struct hr_comparison *part)
{
    sum->decided += part->decided;
    sum->admitted += part->admitted;
    sum->central_admitted += part->central_admitted;
    sum->wrongly_admitted += part->wrongly_admitted;
    sum->wrongly_denied += part->wrongly_denied;
    sum->denied_under_85 += part->denied_under_85;
    sum->unanswered += part->unanswered;
}

struct hr_comparison hr_comparison_total(const struct hr_comparison phases[HR_PHASE_COUNT])
{
    struct hr_comparison total = {0};
    for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
        hr_comparison_add(&total, &phases[phase]);
    }
    return total;
}

bool hr_comparisons_add(struct hr_comparisons *sum, const struct hr_limit_comparison *part)
{
    uint32_t i = 0;
    if (sum->limits == NULL) {
        sum->limits = calloc(HR_LIMITS_MAX, sizeof(*sum->limits));
    }
    while (sum->limits != NULL && i < sum->limit_count && strcmp(sum->limits[i].name, part->name) != 0) {
        i++;
    }
    if (sum->limits == NULL || i == HR_LIMITS_MAX) {
        return false;
    }
    sum->limits[i].algorithm = part->algorithm;
    sum->limits[i].is_shadow = part->is_shadow && (i == sum->limit_count || sum->limits[i].is_shadow);
    sum->limits[i].is_unshared = part->is_unshared && (i == sum->limit_count || sum->limits[i].is_unshared);
    sum->limits[i].is_untested = part->is_untested && (i == sum->limit_count || sum->limits[i].is_untested);
    sum->limit_count += i == sum->limit_count;
    sum->limits[i].was_exhausted |= part->was_exhausted;
    memcpy(sum->limits[i].name, part->name, sizeof(part->name));
    for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
        hr_comparison_add(&sum->limits[i].phases[phase], &part->phases[phase]);
    }
    return true;
}

uint32_t hr_comparisons_untested(const struct hr_comparisons *comparisons)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < comparisons->limit_count; i++) {
        count += comparisons->limits[i].is_untested;
    }
    return count;
}

void hr_comparisons_deinit(struct hr_comparisons *comparisons)
{
    for (uint32_t i = 0; i < comparisons->limit_count; i++) {
        free(comparisons->limits[i].slots);
    }
    free(comparisons->limits);
    comparisons->limits = NULL;
    comparisons->limit_count = 0;
}

/* --- the limiter --- */

/* shard_by adds an attribute to a counter's identity without changing which keys a canary enforces. The key takes the
 * region only if the limit uses shard_by in that way itself. */
static void copy_limit(struct hr_central *central, uint32_t index)
{
    struct hr_limit *limit = &central->limits[index];
    *limit = central->config.limits->limits[index];
    bool has_tenants = hr_placement_extends_key(limit);
    bool is_per_region =
        limit->scope == HR_SCOPE_REGION && central->config.regions > 1 && !central->config.is_standalone;
    limit->shard_with = HR_SPAN("");
    if (is_per_region && !has_tenants) {
        limit->shard_by = REGION_ATTRIBUTE;
    } else if (is_per_region) {
        for (uint32_t i = 0; i < limit->key_count; i++) {
            central->keys[index][i] = limit->key[i];
        }
        central->keys[index][limit->key_count++] = REGION_ATTRIBUTE;
        limit->key = central->keys[index];
    }
    central->results->limits[index].algorithm = limit->rule.algorithm;
    central->results->limits[index].is_shadow = limit->mode == HR_SHADOW;
    central->results->limits[index].is_untested = limit->mode != HR_SHADOW;
    central->results->limits[index].is_unshared =
        limit->scope == HR_SCOPE_GLOBAL && (central->config.regions == 1 || central->config.is_standalone);
    memcpy(central->results->limits[index].name, limit->name.at, limit->name.bytes);
}

static bool init(struct hr_central *central, struct hr_problem *problem)
{
    const struct hr_central_config *config = &central->config;
    uint32_t count = config->limits->limit_count;
    central->limits = calloc(count + 1, sizeof(*central->limits));
    central->keys = calloc(count + 1, sizeof(*central->keys));
    central->results->limits = calloc(count + 1, sizeof(*central->results->limits));
    if (central->limits == NULL || central->keys == NULL || central->results->limits == NULL) {
        return false;
    }
    central->results->limit_count = count;
    central->file = (struct hr_limits_file){.limit_count = count, central->limits, config->limits->policy};
    for (uint32_t i = 0; i < count; i++) {
        copy_limit(central, i);
    }
    for (uint32_t i = 0; i < ROLE_COUNT * (config->is_standalone ? config->regions : 1); i++) {
        struct hr_replay **engine = &central->engines[i % ROLE_COUNT][i / ROLE_COUNT];
        *engine = hr_replay_open(&central->file, config->counters_max, problem);
        if (*engine == NULL) {
            return false;
        }
    }
    return true;
}

struct hr_central *hr_central_new(const struct hr_central_config *config, struct hr_comparisons *comparisons,
                                  struct hr_problem *ret_problem)
{
    struct hr_central *central = calloc(1, sizeof(*central));
    *comparisons = (struct hr_comparisons){.timing = config->timing};
    (void)hr_problem_set(ret_problem, "", "no memory for the central limiter");
    if (central != NULL) {
        central->config = *config;
        central->results = comparisons;
    }
    if (central == NULL || !init(central, ret_problem)) {
        hr_central_free(central);
        return NULL;
    }
    return central;
}

void hr_central_free(struct hr_central *central)
{
    if (central == NULL) {
        return;
    }
    for (uint32_t i = 0; i < HR_SIM_REGIONS_MAX; i++) {
        hr_replay_close(central->engines[CENTRAL][i]);
        hr_replay_close(central->engines[FOLLOWER][i]);
    }
    free(central->accounts);
    free(central->keys);
    free(central->limits);
    free(central);
}

static uint32_t engine_of(const struct hr_central *central, struct hr_central_event event)
{
    return central->config.is_standalone ? event.region : 0;
}

static struct hr_limiter *limiter_of(const struct hr_central *central, enum role role, struct hr_central_event event)
{
    return hr_replay_limiter(central->engines[role][engine_of(central, event)]);
}

static uint64_t serial_of(struct hr_id128 lease)
{
    return hr_plain_hash(&lease, sizeof(lease), 0);
}

/* A request is named after its first lease in the cluster, by which its release finds it. */
static uint64_t next_serial(struct hr_central *central, const struct hr_response_decision *told)
{
    for (uint32_t i = 0; i < told->row_count; i++) {
        if (told->rows[i].has_lease) {
            return serial_of(told->rows[i].lease);
        }
    }
    return ++central->serial;
}

/* False: the request has no room for it. */
static bool add_region(struct hr_request *request, uint32_t region, struct hr_attribute attributes[HR_ATTRIBUTES_MAX])
{
    if (request->attribute_count == HR_ATTRIBUTES_MAX) {
        return false;
    }
    memcpy(attributes, request->attributes, request->attribute_count * sizeof(attributes[0]));
    attributes[request->attribute_count++] = (struct hr_attribute){REGION_ATTRIBUTE, {&"01234567"[region], 1}};
    request->attributes = attributes;
    request->names = 0;
    return true;
}

/* The result is in central->decisions. */
static bool decide(struct hr_central *central, struct hr_central_event event, struct hr_request request,
                   const struct hr_response_decision *told)
{
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    if (!add_region(&request, event.region, attributes)) {
        return false;
    }
    request.brief = false;
    request.serial = next_serial(central, told);
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        struct hr_limiter *limiter = limiter_of(central, role, event);
        request.peek = role == FOLLOWER && !told->allowed;
        hr_limiter_sweep(limiter, SWEEP_CELLS, event.now);
        if (hr_limiter_check(limiter, &request, event.now, &central->decisions[role]) != HR_OK) {
            return false;
        }
    }
    if (central->decisions[CENTRAL].allowed && !told->allowed) { /* denied work never runs, so it holds no slot */
        (void)hr_limiter_release_serial(limiter_of(central, CENTRAL, event), request.serial, event.now);
    }
    return true;
}

void hr_central_note_unanswered(struct hr_central *central, struct hr_central_event event, struct hr_request request,
                                uint64_t count)
{
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    struct hr_decision *decision = &central->decisions[CENTRAL];
    enum hr_phase phase = hr_phase_at(central->config.timing, event.at);
    central->results->all[phase].unanswered += count;
    request.peek = true;
    if (!add_region(&request, event.region, attributes) ||
        hr_limiter_check(limiter_of(central, CENTRAL, event), &request, event.now, decision) != HR_OK) {
        return;
    }
    for (const struct hr_row *row = decision->rows; row < decision->rows + decision->row_count; row++) {
        if (hr_row_mode(row) == row->limit->mode) {
            central->results->limits[row->limit - central->limits].phases[phase].unanswered += count;
        }
    }
}

void hr_central_adjust(struct hr_central *central, struct hr_central_event event, struct hr_request request,
                       struct hr_adjustment adjustment)
{
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    bool is_done = add_region(&request, event.region, attributes);
    for (enum role role = 0; role < ROLE_COUNT && is_done; role++) {
        enum hr_err err = hr_limiter_adjust(limiter_of(central, role, event), &request, adjustment, event.now);
        is_done = err == HR_OK || err == HR_E_NOT_FOUND;
    }
    central->results->undecided += !is_done;
}

void hr_central_release(struct hr_central *central, struct hr_central_event event, struct hr_id128 lease)
{
    for (enum role role = 0; role < ROLE_COUNT; role++) {
        (void)hr_limiter_release_serial(limiter_of(central, role, event), serial_of(lease), event.now);
    }
}

/* --- accounts --- */

static struct account *find_account(struct account *accounts, uint32_t room, struct hr_id128 counter)
{
    uint32_t at = (uint32_t)counter.lo & (room - 1);
    while (accounts[at].is_used && !hr_id128_equal(accounts[at].counter, counter)) {
        at = (at + 1) & (room - 1);
    }
    return &accounts[at];
}

/* Makes room for the counters of one request. */
static bool reserve_accounts(struct hr_central *central)
{
    if (2 * (central->account_count + HR_TOUCHED_MAX) <= central->account_room) {
        return true;
    }
    uint32_t room = central->account_room > 0 ? 2 * central->account_room : 8 * HR_TOUCHED_MAX;
    struct account *accounts = calloc(room, sizeof(*accounts));
    if (accounts == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < central->account_room; i++) {
        if (central->accounts[i].is_used) {
            *find_account(accounts, room, central->accounts[i].counter) = central->accounts[i];
        }
    }
    free(central->accounts);
    central->accounts = accounts;
    central->account_room = room;
    return true;
}

static bool is_above_85(const struct hr_row *row)
{
    uint64_t capacity = hr_row_capacity(row);
    return !row->allowed || row->remaining < capacity - capacity * 17 / 20;
}

static struct hr_id128 counter_of(const struct hr_central *central, struct hr_central_event event,
                                  const struct hr_row *row)
{
    return (struct hr_id128){.hi = row->counter.hi, .lo = row->counter.lo + engine_of(central, event)};
}

/* `row` is the central limiter's. */
static struct account *open_account(struct hr_central *central, struct hr_central_event event, const struct hr_row *row,
                                    bool was_admitted)
{
    const struct hr_decision *follower = &central->decisions[FOLLOWER];
    const struct hr_id128 counter = counter_of(central, event, row);
    struct account *account = find_account(central->accounts, central->account_room, counter);
    uint8_t phase = (uint8_t)hr_phase_at(central->config.timing, event.at);
    central->account_count += !account->is_used;
    if (!account->is_used || account->phase != phase) {
        *account = (struct account){counter, .phase = phase, .is_used = true, .was_above_85 = account->was_above_85,
                                    .is_behind = account->is_behind};
    }
    /* The follower does not see the denials from which a penalty or count_denied arises. */
    bool is_over = !row->allowed && (row->limit->penalty != NULL || row->limit->count_denied);
    account->was_above_85 |= is_above_85(row);
    for (const struct hr_row *own = follower->rows; own < follower->rows + follower->row_count; own++) {
        is_over |= own->limit == row->limit && !own->allowed;
        account->was_above_85 |= own->limit == row->limit && is_above_85(own);
    }
    account->is_behind |= was_admitted && !follower->allowed;
    account->over += was_admitted && is_over;
    account->with_room += !was_admitted && follower->allowed;
    return account;
}

/* --- the comparison --- */

/* A limit that is enforced for the request. */
struct touch {
    const struct hr_limit *limit;
    struct account *account;
    struct hr_comparison *comparison;
};

static bool have_same_key(const struct hr_limit *a, const struct hr_limit *b)
{
    bool is_same = a->key_count == b->key_count;
    for (uint32_t i = 0; is_same && i < a->key_count; i++) {
        is_same = hr_span_equal(a->key[i], b->key[i]);
    }
    return is_same;
}

/* A difference of the other sign cancels one under any limit with the same key, since that is the same customer. */
static void count_difference(const struct touch *touches, uint32_t count, const struct touch *cause, int64_t sign)
{
    for (uint32_t i = 0; i < count && cause->account->excess * sign >= 0; i++) {
        if (touches[i].account->excess * sign < 0 && have_same_key(touches[i].limit, cause->limit)) {
            cause = &touches[i];
        }
    }
    cause->account->excess += sign;
}

/* Reports as much of the difference as the follower confirms. */
static void report(const struct touch *touch, struct hr_comparison *all)
{
    struct account *account = touch->account;
    int64_t before = account->reported, wrong = hr_min(account->excess, account->over);
    account->reported = wrong = hr_max(wrong, -account->with_room);
    struct hr_comparison *sums[] = {all, touch->comparison};
    for (uint32_t i = 0; i < 2; i++) {
        sums[i]->wrongly_admitted += (uint64_t)((wrong > 0 ? wrong : 0) - (before > 0 ? before : 0));
        sums[i]->wrongly_denied += (uint64_t)((wrong < 0 ? -wrong : 0) - (before < 0 ? -before : 0));
    }
}

static void count_request(struct hr_comparison *comparison, bool was_admitted, bool is_admitted_centrally)
{
    comparison->decided++;
    comparison->admitted += was_admitted;
    comparison->central_admitted += is_admitted_centrally;
}

static void add_to_chart(struct hr_central *central, struct hr_limit_comparison *limit, struct hr_central_event event,
                         uint64_t cost, bool was_admitted)
{
    hr_ns index = event.at / (central->config.timing.lasts / HR_CHART_SLOTS);
    if (limit->slots == NULL) {
        limit->slots = calloc(HR_CHART_SLOTS, sizeof(*limit->slots));
    }
    if (limit->slots != NULL && index < HR_CHART_SLOTS) {
        limit->slots[index].decided += cost;
        limit->slots[index].central_admitted += central->decisions[CENTRAL].allowed ? cost : 0;
        limit->slots[index].admitted[event.region] += was_admitted ? cost : 0;
    }
}

/* The follower does not see the denials from which a penalty or count_denied arises, so the central limiter's row
 * stands in for its own. */
static bool is_confirmed(const struct hr_central *central, const struct hr_response_decision *told)
{
    bool is_denied = false;
    for (enum role role = 0; role < ROLE_COUNT && !told->allowed; role++) {
        const struct hr_decision *decision = &central->decisions[role];
        for (const struct hr_row *row = decision->rows; row < decision->rows + decision->row_count; row++) {
            is_denied |= !row->allowed && hr_span_equal(row->limit->name, told->decided_by) &&
                         (role == FOLLOWER || row->limit->penalty != NULL || row->limit->count_denied);
        }
    }
    return is_denied;
}

static bool is_behind(const struct hr_central *central, struct hr_central_event event)
{
    const struct hr_decision *decision = &central->decisions[CENTRAL];
    bool is = false;
    for (const struct hr_row *row = decision->rows; row < decision->rows + decision->row_count; row++) {
        is |= find_account(central->accounts, central->account_room, counter_of(central, event, row))->is_behind;
    }
    return is;
}

/* True if a request for which the limit has no room puts it to the test. Standalone regions test no global limit. */
static bool is_test(const struct hr_central *central, const struct hr_limit_comparison *limit, enum hr_phase phase)
{
    bool has_faults = central->config.timing.faults_from != INT64_MAX;
    return (phase == HR_PHASE_FAULTS || !has_faults) && !(limit->is_unshared && central->config.regions > 1);
}

struct hr_central_verdict hr_central_compare(struct hr_central *central, struct hr_central_event event,
                                             struct hr_request request, const struct hr_response_decision *told)
{
    const struct hr_decision *decision = &central->decisions[CENTRAL], *follower = &central->decisions[FOLLOWER];
    if (!reserve_accounts(central) || !decide(central, event, request, told)) {
        central->results->undecided++;
        return (struct hr_central_verdict){0};
    }
    const struct hr_central_verdict verdict = {!is_behind(central, event), follower->allowed,
                                               is_confirmed(central, told)};
    enum hr_phase phase = hr_phase_at(central->config.timing, event.at);
    struct hr_span denier =
        told->allowed ? hr_decision_decider(follower->allowed ? decision : follower) : told->decided_by;
    struct hr_comparison *all = &central->results->all[phase];
    struct touch touches[HR_TOUCHED_MAX];
    uint32_t count = 0, cause = 0; /* a denial that names no limit counts for the first */
    count_request(all, told->allowed, decision->allowed);
    for (const struct hr_row *row = decision->rows; row < decision->rows + decision->row_count; row++) {
        struct hr_limit_comparison *limit = &central->results->limits[row->limit - central->limits];
        limit->was_shadow |= hr_row_mode(row) == HR_SHADOW;
        if (hr_row_mode(row) == row->limit->mode) {
            limit->was_exhausted |= !row->allowed;
            limit->is_untested &= row->allowed || !is_test(central, limit, phase);
            count_request(&limit->phases[phase], told->allowed, decision->allowed);
        }
        if (hr_row_mode(row) == HR_ENFORCE) {
            add_to_chart(central, limit, event, request.cost, told->allowed);
            if (hr_span_equal(row->limit->name, denier)) {
                cause = count;
            }
            touches[count++] = (struct touch){&central->config.limits->limits[row->limit - central->limits],
                                              open_account(central, event, row, told->allowed), &limit->phases[phase]};
        }
    }
    struct account no_account = {.over = 1, .with_room = 1};
    struct hr_comparison no_limit = {0};
    if (count == 0) {
        touches[count++] = (struct touch){NULL, &no_account, &no_limit};
    }
    if (told->allowed != decision->allowed) {
        bool is_under_85 = !told->allowed && !touches[cause].account->was_above_85;
        all->denied_under_85 += is_under_85;
        touches[cause].comparison->denied_under_85 += is_under_85;
        count_difference(touches, count, &touches[cause], told->allowed ? 1 : -1);
    }
    for (uint32_t i = 0; i < count; i++) {
        report(&touches[i], all);
    }
    return verdict;
}

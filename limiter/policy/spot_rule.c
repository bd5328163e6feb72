/* The versions of rules that are in no limit set: those of `throttle`, and a node's shares of limits. */
#include <string.h>

#include "limiter/persist/save.h"
#include "limiter/policy/version.h"
#include "limiter/table/budget.h"

/* Version numbers that spot rules always leave to limits, and that `throttle` leaves to shares. */
#define LEFT_TO_LIMITS 8192U
#define LEFT_TO_SHARES 256U

static uint16_t *chain_of(const struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key key)
{
    const uint64_t numbers[4] = {(uint64_t)rule->algorithm, rule->capacity, rule->rate, rule->period_ns};
    uint64_t seed;
    memcpy(&seed, key.bytes, sizeof(seed));
    return &versions->by_rule[hr_plain_hash(numbers, sizeof(numbers), seed) & versions->name_mask];
}

/* Enough stay with the limits that all of those in force can change twice. */
static uint32_t numbers_left(const struct hr_versions *versions)
{
    uint32_t floor = versions->end + 2 * versions->limit_count;
    floor = floor > LEFT_TO_LIMITS ? floor : LEFT_TO_LIMITS;
    floor = floor < versions->limit_versions_max ? floor : versions->limit_versions_max;
    return versions->free_spot_count + (versions->spot_first > floor ? versions->spot_first - floor : 0);
}

static uint16_t take_number(struct hr_versions *versions)
{
    uint16_t number = versions->free_spot;
    if (number != 0) {
        versions->free_spot = versions->versions[number].next;
        versions->free_spot_count--;
        return number;
    }
    versions->spot_first--;
    if (versions->version_count > versions->spot_first) {
        versions->version_count = versions->spot_first;
    }
    return (uint16_t)versions->spot_first;
}

static uint16_t number_of(struct hr_versions *versions, const struct hr_rule *rule, uint16_t account,
                          struct hr_hash_key name_key, uint32_t pass)
{
    bool is_share = account != HR_ACCOUNT_THROTTLE;
    uint16_t *chain = chain_of(versions, rule, name_key);
    for (uint16_t number = *chain; number != 0; number = versions->versions[number].next) {
        struct hr_version *version = &versions->versions[number];
        if (version->account == account && hr_rule_is_same(&version->rule, rule)) {
            version->generation = pass;
            return number;
        }
    }
    if (numbers_left(versions) <= (is_share ? 0 : LEFT_TO_SHARES)) {
        return 0;
    }
    uint16_t number = take_number(versions);
    versions->versions[number] = (struct hr_version){
        .in_use = true,
        .is_share = is_share,
        .account = account,
        .rule = *rule,
        .name_key = name_key,
        .limit_id = is_share ? (struct hr_id128){0, 0} : hr_limiter_spot_mark(rule->capacity),
        .generation = pass,
        .durability = is_share ? HR_MEMORY : HR_PERIODIC,
        .next = *chain,
    };
    *chain = number;
    return number;
}

uint16_t hr_versions_spot(struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key name_key,
                          uint32_t pass)
{
    return number_of(versions, rule, HR_ACCOUNT_THROTTLE, name_key, pass);
}

uint16_t hr_versions_share(struct hr_versions *versions, const struct hr_rule *rule, uint16_t account,
                           struct hr_hash_key name_key, uint32_t pass)
{
    return number_of(versions, rule, account, name_key, pass);
}

void hr_versions_keep_spot(struct hr_versions *versions, uint16_t number, uint32_t pass)
{
    if (number >= versions->spot_first) {
        versions->versions[number].generation = pass;
    }
}

static void unchain(struct hr_versions *versions, struct hr_version *version)
{
    uint16_t *link = chain_of(versions, &version->rule, version->name_key);
    while (&versions->versions[*link] != version) {
        link = &versions->versions[*link].next;
    }
    *link = version->next;
    version->in_use = false;
}

/* The highest free number is used first, so that the lowest return to the limits. */
void hr_versions_free_idle_spots(struct hr_versions *versions, uint32_t pass)
{
    versions->free_spot = 0;
    versions->free_spot_count = 0;
    for (uint32_t i = versions->spot_first; i < versions->spot_end; i++) {
        struct hr_version *version = &versions->versions[i];
        if (version->in_use && pass - version->generation >= 2) {
            unchain(versions, version);
        }
        if (!version->in_use && i == versions->spot_first) {
            versions->spot_first++;
        } else if (!version->in_use) {
            version->next = versions->free_spot;
            versions->free_spot = (uint16_t)i;
            versions->free_spot_count++;
        }
    }
    uint32_t most = versions->limit_versions_max;
    versions->version_count = versions->spot_first < most ? versions->spot_first : most;
}

uint32_t hr_versions_spot_count(const struct hr_versions *versions)
{
    return versions->spot_end - versions->spot_first - versions->free_spot_count;
}

uint32_t hr_versions_spot_count_max(const struct hr_versions *versions)
{
    return hr_versions_spot_count(versions) + numbers_left(versions) - LEFT_TO_SHARES;
}

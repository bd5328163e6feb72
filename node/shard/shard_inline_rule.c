/* Builds the limit that a throttle request, or the refund of one, describes in its params. */
#include "limiter/loose/report.h"
#include "limiter/policy/amount_text.h"
#include "node/shard/shard_state.h"

/* Returns why the scope is not allowed, or NULL. */
static const char *scope_fault(const struct hr_shard *shard, const struct hr_params *params)
{
    return params->scope == HR_SCOPE_GLOBAL && shard->has_regions && params->cap == HR_CAP_STRICT
               ? "throttle cannot use a strict global cap; add cap: loose, or define the limit with limits.put"
               : NULL;
}

static const char *read_rule(const struct hr_params *params, struct hr_limit *limit)
{
    static const char fault[] = "rate: expected a rate as in a limits file, such as 50/s; only buckets take a burst";
    struct hr_rate rate;
    if (hr_rate_parse_or_zero(params->rate, &rate) != HR_OK) {
        return fault;
    }
    bool is_bucket = hr_algorithm_is_bucket(params->algorithm);
    limit->denies_all = rate.amount == 0;
    rate.amount += limit->denies_all;
    rate.default_burst += limit->denies_all;
    uint64_t burst = params->burst > 0 ? params->burst : rate.default_burst;
    limit->rule.algorithm = params->algorithm;
    limit->rule.capacity = is_bucket ? burst : rate.amount;
    limit->rule.rate = is_bucket ? rate.amount : 0;
    limit->rule.period_ns = rate.period_ns;
    limit->rule.starts = params->starts;
    return hr_rule_fault(&limit->rule) != NULL || (!is_bucket && params->burst > 0) ? fault : NULL;
}

bool hr_shard_throttle_limit(const struct hr_shard *shard, uint64_t msgid, struct hr_limit *ret_limit,
                             struct hr_packer *out)
{
    const struct hr_params *params = &shard->asked.params;
    *ret_limit = (struct hr_limit){.name = HR_SPAN("throttle"),
                                   .scope = params->scope,
                                   .cap = params->cap,
                                   .on_partition = params->on_partition,
                                   .durability = params->durability,
                                   .count_denied = params->count_denied};
    const char *message = scope_fault(shard, params);
    if (message == NULL) {
        message = read_rule(params, ret_limit);
    }
    if (message != NULL) {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT, message);
        hr_shard_refuse(msgid, &fault, out);
    }
    return message == NULL;
}

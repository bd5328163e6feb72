#include "limiter/persist/backup.h"

#include "limiter/limiter_state.h"

struct hr_id128 hr_limiter_fingerprint(const struct hr_limiter *limiter)
{
    return hr_keyed_hash(&limiter->counter_secret, "backup", 6);
}

const struct hr_limit *hr_limiter_limit_of_id(const struct hr_limiter *limiter, uint64_t id)
{
    uint16_t number = hr_versions_named(&limiter->versions, id);
    return number == 0 ? NULL : &limiter->set->limits[limiter->versions.versions[number].limit];
}

bool hr_limiter_limit_keys(const struct hr_limiter *limiter, uint64_t index, struct hr_limit_keys *ret_keys)
{
    const struct hr_versions *versions = &limiter->versions;
    if (index >= versions->limit_count) {
        return false;
    }
    const struct hr_version *version = &versions->versions[versions->of_limit[index]];
    *ret_keys = (struct hr_limit_keys){versions->limits[index].name, version->limit_id.lo, version->cap.number};
    return true;
}

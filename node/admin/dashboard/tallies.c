#include <stdlib.h>
#include <string.h>

#include "node/admin/dashboard/dashboard.h"

static int compare_names(const void *left, const void *right)
{
    return strcmp(((const struct hr_limit_tally *)left)->name, ((const struct hr_limit_tally *)right)->name);
}

/* A limit that was deleted and put again counts from 0. */
static struct hr_limit_counts rise(struct hr_limit_counts from, struct hr_limit_counts to)
{
    if (to.admitted < from.admitted || to.denied < from.denied || to.would_deny < from.would_deny) {
        return to;
    }
    return (struct hr_limit_counts){to.admitted - from.admitted, to.denied - from.denied,
                                    to.would_deny - from.would_deny};
}

void hr_tallies_subtract(struct hr_tallies *now, const struct hr_tallies *before)
{
    uint32_t old = 0;
    qsort(now->at, now->count, sizeof(*now->at), compare_names);
    for (uint32_t i = 0; i < now->count; i++) {
        struct hr_limit_tally *tally = &now->at[i];
        while (old < before->count && compare_names(&before->at[old], tally) < 0) {
            old++;
        }
        bool is_known = old < before->count && compare_names(&before->at[old], tally) == 0;
        tally->recent = is_known ? rise(before->at[old].total, tally->total) : tally->total;
    }
}

static bool comes_before(struct hr_limit_counts a, struct hr_limit_counts b)
{
    uint64_t denials_a = a.denied + a.would_deny, denials_b = b.denied + b.would_deny;
    return denials_a != denials_b ? denials_a > denials_b : a.admitted > b.admitted;
}

uint32_t hr_tallies_top(const struct hr_tallies *tallies, uint32_t count_max, const struct hr_limit_tally **ret_top)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < tallies->count; i++) {
        const struct hr_limit_tally *tally = &tallies->at[i];
        if (!comes_before(tally->recent, (struct hr_limit_counts){0})) {
            continue;
        }
        uint32_t place = count;
        for (; place > 0 && comes_before(tally->recent, ret_top[place - 1]->recent); place--) {
            if (place < count_max) {
                ret_top[place] = ret_top[place - 1];
            }
        }
        if (place < count_max) {
            ret_top[place] = tally;
        }
        count += count < count_max;
    }
    return count;
}

/* Tally: how many figures of `usage` had each class of accuracy, and how wrong they were. */
#ifndef HR_CHAOS_CHECK_TALLY_H
#define HR_CHAOS_CHECK_TALLY_H

#include <stdint.h>

#include "limiter/decision.h"

#define HR_BILL_CLASSES (HR_ACCURACY_LOSS + 1)

struct hr_bill_tally_class {
    uint64_t figures;
    /* Of the figures that the ledger can compare: */
    uint64_t units;       /* that clients were told */
    uint64_t units_wrong; /* too many or too few */
};

struct hr_bill_tally {
    struct hr_bill_tally_class classes[HR_BILL_CLASSES]; /* by enum hr_accuracy */
};

static inline void hr_bill_tally_add(struct hr_bill_tally *sum, const struct hr_bill_tally *tally)
{
    for (uint32_t i = 0; i < HR_BILL_CLASSES; i++) {
        sum->classes[i].figures += tally->classes[i].figures;
        sum->classes[i].units += tally->classes[i].units;
        sum->classes[i].units_wrong += tally->classes[i].units_wrong;
    }
}

#endif

/* Contacts: which regions can reach each other while links between whole regions are cut. A packet takes the direct
 * link, or is relayed by one third region. A side is the regions that have the same contacts.
 *
 * Thread: any. Pure. A set of regions has a bit for each. */
#ifndef HR_CHAOS_WORLD_CONTACTS_H
#define HR_CHAOS_WORLD_CONTACTS_H

#include <stdint.h>

#include "chaos/world/place.h"

struct hr_contacts {
    bool has_relay;    /* two regions whose link is cut, one way or both, have a third with a working link to each */
    bool is_complete;  /* all such pairs have one */
    bool is_uncertain; /* some pair has no such region, but a path each way over links that work one way only */
    uint8_t sides[HR_SIM_REGIONS_MAX]; /* of each region, itself included */
};

/* `cut[r]` is the set of regions that get no packet straight from region r. */
struct hr_contacts hr_contacts_of(uint32_t regions, const uint8_t cut[HR_SIM_REGIONS_MAX]);

#endif

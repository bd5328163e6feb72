/* Starve: the pauses of nodes that compete for too few cores. One random node after another pauses for 20 to 300 ms,
 * and one pause in four begins before the last has ended. The simulator and `headroom-chaos run` both draw them here.
 *
 * Thread: any. Pure. Memory: the structs. Time: whole milliseconds, if the fault begins and ends on one. */
#ifndef HR_CHAOS_WORLD_STARVE_H
#define HR_CHAOS_WORLD_STARVE_H

#include <stdint.h>

#include "base/rng.h"
#include "base/units.h"

#define HR_STARVE_PAUSE_NS_MAX (300 * HR_NS_PER_MS)
#define HR_STARVE_APART_NS_MIN (10 * HR_NS_PER_MS) /* between the starts of two pauses */

struct hr_starve {
    struct hr_rng rng;
    uint32_t nodes;
    hr_ns next, until;
};

struct hr_starve_pause {
    uint32_t node; /* below `nodes` */
    hr_ns from, until;
};

struct hr_starve hr_starve_begin(uint64_t seed, uint32_t nodes, hr_ns from, hr_ns until);

/* The next pause, in the order of their starts. None outlasts the fault. False: the fault is over. */
bool hr_starve_next(struct hr_starve *starve, struct hr_starve_pause *ret_pause);

#endif

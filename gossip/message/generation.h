/* Boot generation: a number that identifies one run of a node, and rises with each start.
 *
 * A member's incarnation has the boot generation in its high bits, and a count of refuted suspicions in its low bits.
 * Code that must know whether a process is still the same, such as the envelope, compares only the generation. A node's
 * names and addresses are constant within a generation.
 *
 * The driver chooses the generation at start, from the stored one and the Unix time in seconds. The time keeps a node
 * that lost its disk from reusing a generation. With 32 bits of generation and 20 of count an incarnation is below
 * 2^52, which any reply format can hold.
 *
 * Pure. */
#ifndef HR_GOSSIP_MESSAGE_GENERATION_H
#define HR_GOSSIP_MESSAGE_GENERATION_H

#include <stdint.h>

#define HR_REFUTATION_BITS 20
#define HR_GENERATION_MAX UINT32_MAX
#define HR_INCARNATION_MAX ((UINT64_C(1) << (32 + HR_REFUTATION_BITS)) - 1)

/* The first incarnation of a generation (1 to HR_GENERATION_MAX). */
static inline uint64_t hr_generation_begin(uint64_t boot)
{
    return boot << HR_REFUTATION_BITS;
}

static inline uint64_t hr_generation_of(uint64_t incarnation)
{
    return incarnation >> HR_REFUTATION_BITS;
}

/* True if the refutations of this run are used up: no further suspicion can be refuted. */
static inline bool hr_incarnation_is_last(uint64_t incarnation)
{
    return hr_generation_of(incarnation + 1) != hr_generation_of(incarnation);
}

#endif

/* Refused: changes to limits that the cluster has made and this node could not apply, for status and for a retry.
 *
 * Thread: one at a time. Memory: the heap; at most one entry for each name in the replicated map. */
#ifndef HR_NODE_ADMIN_LIMITS_REFUSED_H
#define HR_NODE_ADMIN_LIMITS_REFUSED_H

#include "limiter/policy/limit.h"
#include "node/text/problem.h"
#include "rpc/msgpack/pack_msgpack.h"

/* A list; NULL is empty. */
struct hr_refused {
    struct hr_refused *next;
    char name[HR_LIMIT_NAME_BYTES_MAX + 1];
    uint64_t ordinal; /* of the change (catalog.h) */
    struct hr_problem problem;
};

/* Replaces any entry of that name. Without memory nothing is added. */
void hr_refused_add(struct hr_refused **list, struct hr_span name, uint64_t ordinal, const struct hr_problem *problem);
void hr_refused_remove(struct hr_refused **list, struct hr_span name);
void hr_refused_free(struct hr_refused *list);

/* An array of {name, reason}, of the latest 32. */
void hr_refused_pack(const struct hr_refused *list, struct hr_packer *out);

#endif

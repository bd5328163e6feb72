/* Succession: what a node knows of a partition's earlier holders. It tells whose store has all strict usage when a
 * partition is taken over without a copy (docs/internals/adr/0061).
 *
 * A holder is named by the last epoch in which it was the owner. 0 names nobody.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_VIEW_SUCCESSION_H
#define HR_REGION_VIEW_SUCCESSION_H

#include "base/le.h"
#include "region/view/holdings.h"

/* Added to the name of a source that may have handed the partition over. */
#define HR_SUCCESSION_MAY_HAVE_GIVEN (UINT32_C(1) << 31)

/* At most one node can return under either name, and that one was the last holder. */
struct hr_predecessors {
    uint32_t names[2];
};

static inline void hr_predecessors_write(struct hr_le_writer *writer, struct hr_predecessors predecessors)
{
    hr_le_write_u32(writer, predecessors.names[0]);
    hr_le_write_u32(writer, predecessors.names[1]);
}

static inline struct hr_predecessors hr_predecessors_read(struct hr_le_reader *reader)
{
    const uint32_t first = hr_le_read_u32(reader);
    return (struct hr_predecessors){{first, hr_le_read_u32(reader)}};
}

struct hr_succession {
    struct hr_predecessors predecessors; /* of the current owner */
    uint32_t own_since; /* the epoch in which this node became the owner; 0 once its entries are of no use */
    uint32_t own_name;  /* once it is the owner no more */
    bool is_pinned; /* it holds the partition as its source, and may not hand it over: so it still does at a start */
};

/* This node's part in a partition, as `next` is about to replace the current map. */
struct hr_succession_change {
    bool will_hold, was_merging, will_merge;
    bool pins; /* a move that begins is pinned */
};

void hr_succession_adopt(struct hr_succession *succession, const struct hr_holdings *holdings,
                         const struct hr_partition_map *next, uint32_t p, struct hr_succession_change change);

/* What a stored map tells without a stored succession. */
struct hr_succession hr_succession_of_map(const struct hr_view *view, uint32_t p);

#endif

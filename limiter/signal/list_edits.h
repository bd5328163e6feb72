/* List edits: the changes that lists.add and lists.remove have made to the lists of the limits file.
 *
 * An edit concerns one entry (a text, an address or a network) of one list, and stores only a hash of the two. It has
 * an end time for the removal and one for the addition. The one that ends first applies first; after both, the file
 * applies again. A removal also excludes its addresses from wider networks that the list had at that time. Times are on
 * the wall clock, because edits are stored and sent to all regions. The later of two edits of an entry wins, so edits
 * merge in any order.
 *
 * An edit is live until both times have passed. Then it is a tombstone, which only keeps earlier edits from coming
 * back. A full segment evicts its oldest tombstone, and never a live edit. That order is the same on every node, so all
 * end with the same edits.
 *
 * An edit is encoded, little-endian, as: id 16, spelling 8, version 8, removed until 8, added until 8, keep until 8,
 * list 4, family 1, prefix 1.
 *
 * Thread: any number of readers, or one writer. Pure. Memory: the caller's, zero-filled. */
#ifndef HR_LIMITER_SIGNAL_LIST_EDITS_H
#define HR_LIMITER_SIGNAL_LIST_EDITS_H

#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/policy/list.h"
#include "limiter/signal/live_table.h"

#define HR_LIST_EDITS_MAX 65536U       /* live ones, in all lists together */
#define HR_LIST_SEGMENT_EDITS_MAX 128U /* twice the average of a full table */
#define HR_LIST_FOREVER INT64_MAX
#define HR_LIST_PREFIXES 129
#define HR_LIST_EDIT_BYTES 62

/* How long an edit that undoes another is kept at most, so that a returning node cannot restore the undone edit. */
#define HR_LIST_TOMBSTONE_NS (7 * HR_S_PER_DAY * HR_NS_PER_S)

struct hr_list_edit {
    struct hr_id128 id;                             /* hash of the list and the entry (a text is trimmed and folded) */
    uint64_t spelling;                              /* hash of a text as written; 0 for a network */
    uint64_t version;                               /* above 0 */
    int64_t removed_until, added_until, keep_until; /* wall clock, ns */
    uint32_t list;                                  /* hash of the list's name */
    uint8_t family_bytes, prefix_bits;              /* 0: a text */
    bool is_unsent;
    bool is_counted; /* in live_count */
};

struct hr_list_edits {
    struct hr_live_table table;
    struct hr_list_edit *all; /* HR_LIST_SEGMENT_EDITS_MAX for each segment, sorted by id and spelling */
    uint64_t latest;          /* the greatest version */
    uint32_t live_count;      /* as of the last hr_list_edits_expire */
    uint32_t text_count;
    uint32_t prefix_counts[2][HR_LIST_PREFIXES]; /* of IPv4 and IPv6 networks, by prefix length */
};

/* One call of lists.add or lists.remove. */
struct hr_list_change {
    const struct hr_list *list;
    const struct hr_list_entry *entries;
    uint32_t entry_count;
    bool is_removal;
    uint64_t ttl_ns;        /* 0: forever. At most HR_PERIOD_NS_MAX */
    bool counts_tombstones; /* towards HR_LIST_EDITS_MAX; set it while a node is below HR_LEVEL_LIST_EVICTION */
};

void hr_list_edits_init(struct hr_list_edits *edits, struct hr_bump *bump);

/* hr_list_has with the edits applied; edits may be NULL. Costs one more hash for a text, or one for each prefix length
 * that edits use. */
bool hr_list_edits_has(const struct hr_list_edits *edits, const struct hr_list *list, const struct hr_list_probe *probe,
                       struct hr_wall now);

/* HR_E_FULL: not all entries fit; nothing was changed. */
HR_MUST enum hr_err hr_list_edits_apply(struct hr_list_edits *edits, const struct hr_list_change *change,
                                        struct hr_wall now);

/* Drops the edits whose keep_until has passed, and updates live_count. O(segments), plus the size of the segments that
 * change. */
void hr_list_edits_expire(struct hr_list_edits *edits, struct hr_wall now);

/* The numbers of a list's entries that are currently added and removed. O(edits). */
struct hr_list_edit_counts {
    uint32_t added, removed;
};
struct hr_list_edit_counts hr_list_edits_count(const struct hr_list_edits *edits, struct hr_span list,
                                               struct hr_wall now);

#endif

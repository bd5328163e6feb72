/* Step: one bounded request of a backup or a restore, or its answer. The commands send steps in `backup.step`, and the
 * node that they ask passes each to one owner in an HR_PEER_MESSAGE_BACKUP. Any step may be repeated.
 *
 *     op 1, id 8, origin 8, token 8, generation 8, time 8, parts 520, data
 *
 * Thread: any. Pure. */
#ifndef HR_NODE_CORE_BACKUP_STEP_H
#define HR_NODE_CORE_BACKUP_STEP_H

#include "storage/format/backup.h"

/* On the wire: never renumbered. A request names parts. Its answer names those that one owner has finished. */
enum hr_backup_op {
    HR_BACKUP_READ = 1,    /* the answer has their records */
    HR_BACKUP_RESTORE = 2, /* merges the request's records; the answer has notes */
    HR_BACKUP_SYNC = 3,    /* finishes once the store and the standby have all that was merged; notes forfeits */
    HR_BACKUP_RECLAIM = 4, /* ends the forfeits of strict caps, if the owner has the request's generation */
    HR_BACKUP_POLL = 5,    /* asks for the answer to a request that was passed on */
    HR_BACKUP_ANSWER = 6,
    HR_BACKUP_RECLAIMED = 7, /* from an owner to its standbys; `generation` is the version of the partition map */
};

/* A note is a byte with its cause, then 8 that name the limit (struct hr_limit_keys) or are 0. */
enum hr_backup_note {
    HR_BACKUP_NO_LIMIT = 1,
    HR_BACKUP_NO_SIGNAL = 2,
    HR_BACKUP_NO_ROOM = 3,
    HR_BACKUP_INVALID = 4,
    HR_BACKUP_FORFEITED = 5,
    HR_BACKUP_OTHER_FORM = 6, /* of a strict cap, which a lone region counts in cells */
    HR_BACKUP_LISTS_FULL = 7,
    HR_BACKUP_OVERRIDES_FULL = 8,
};

#define HR_BACKUP_DATA_BYTES_MAX (192U << 10)
#define HR_BACKUP_STEP_BYTES_MAX (HR_BACKUP_DATA_BYTES_MAX + 1024)

struct hr_backup_parts {
    uint64_t bits[(HR_BACKUP_PARTS + 63) / 64];
};

static inline bool hr_backup_parts_has(const struct hr_backup_parts *parts, uint32_t part)
{
    return (parts->bits[part / 64] >> (part % 64) & 1) != 0;
}

static inline void hr_backup_parts_set(struct hr_backup_parts *parts, uint32_t part, bool is_in)
{
    parts->bits[part / 64] = (parts->bits[part / 64] & ~(UINT64_C(1) << (part % 64))) | (uint64_t)is_in << (part % 64);
}

void hr_backup_parts_fill(struct hr_backup_parts *parts);

/* The first part at or after `from`. HR_BACKUP_PARTS: there is none. */
uint32_t hr_backup_parts_next(const struct hr_backup_parts *parts, uint32_t from);

#define HR_BACKUP_EACH_PART(part, parts)                                           \
    for (uint32_t part = hr_backup_parts_next(parts, 0); (part) < HR_BACKUP_PARTS; \
         (part) = hr_backup_parts_next(parts, (part) + 1))

struct hr_backup_step {
    enum hr_backup_op op;
    uint64_t id;     /* pairs an answer with its request */
    uint64_t origin; /* a hash of the HR_BACKUP_ORIGIN payload; between nodes, of the limits that were put */
    /* Not 0 in an answer whose last part is unfinished. A read of that part alone with this token continues it; an
     * answer without records and parts then means that the part must be read again. */
    uint64_t token;
    uint64_t generation;     /* in answers: changes when the owner restarts or the partition map changes */
    struct hr_wall ended_at; /* SYNC and RECLAIM: the time of the backup's last record */
    struct hr_backup_parts parts;
    struct hr_span data;
};

/* `out` has HR_BACKUP_STEP_BYTES_MAX of room. */
struct hr_span hr_backup_step_encode(const struct hr_backup_step *step, uint8_t *out);
bool hr_backup_step_decode(struct hr_span bytes, struct hr_backup_step *ret_step);

#endif

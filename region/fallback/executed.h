/* Executed: what this worker has carried out lately for others, so that it can say so if its answer was lost
 * (journal_doubts.c). A ticket names a forwarded call, a hold, a journal entry or an idempotency id.
 *
 * It is a ring of notes with a chained hash index. A full ring drops its oldest note, and cannot tell about that time.
 *
 * Thread: the worker's. Pure. Memory: handed in. Every call is O(1). */
#ifndef HR_REGION_FALLBACK_EXECUTED_H
#define HR_REGION_FALLBACK_EXECUTED_H

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

/* Stored: never renumbered. */
enum hr_execution {
    HR_NOT_EXECUTED,
    HR_EXECUTED,
    HR_MAYBE_EXECUTED,
    /* An admission of an id that another worker may have admitted too: */
    HR_CLAIMED,   /* this worker has not asked the others yet */
    HR_CONTESTED, /* it is asking them */
    HR_YIELDED,   /* another worker's admission counts */
};

struct hr_executed_entry {
    /* From the top: 45 bits of the ticket's hash, 16 of the first asker's, enum hr_execution. 0: empty */
    uint64_t tag;
    hr_ns at; /* for an id, the time of the admission that the note is about */
};

struct hr_executed {
    struct hr_executed_entry *entries;
    /* Links are slots plus 1, and 0 ends a chain. So does a link to a newer note: its slot has been used again. */
    uint32_t *newest;     /* of each bucket */
    uint32_t *older;      /* of each slot: the note before it in its bucket */
    uint32_t count, next; /* slots; the one of the next note, which has the oldest */
    hr_ns yielded_at;     /* of the newest entry with HR_YIELDED; INT64_MIN: there is none */
    hr_ns unknown_before; /* a crash or a full ring has lost notes until then. INT64_MIN: none is lost */
};

void hr_executed_init(struct hr_executed *executed, uint32_t count, struct hr_bump *bump);

/* The newest note of a ticket counts. */
void hr_executed_note(struct hr_executed *executed, struct hr_id128 ticket, enum hr_execution execution, hr_ns now);

/* For a ticket that has only one use: repeats no note, so that resent messages do not fill the ring. */
void hr_executed_note_once(struct hr_executed *executed, struct hr_id128 ticket, enum hr_execution execution,
                           hr_ns now);

/* Adds an entry of an earlier run. They must come oldest first. */
void hr_executed_restore(struct hr_executed *executed, struct hr_executed_entry entry);

struct hr_executed_query {
    struct hr_id128 ticket;
    hr_ns since, until; /* an execution at another time is of another use of the ticket; a yield may be later */
    uint64_t asker;     /* if not 0, only the first node that asks is told of an execution, so only one undoes it */
};

enum hr_execution hr_executed_ask(struct hr_executed *executed, const struct hr_executed_query *query);

/* Changes the id's newest note if it says `from`. That takes no room in the ring. */
void hr_executed_change(struct hr_executed *executed, struct hr_id128 id, hr_ns since, enum hr_execution from,
                        enum hr_execution to);

/* True if this worker has agreed, since then, that another worker's admission of the id counts. */
static inline bool hr_executed_has_yielded(struct hr_executed *executed, struct hr_id128 id, hr_ns since)
{
    return executed->yielded_at >= since &&
           hr_executed_ask(executed, &(struct hr_executed_query){id, since, INT64_MAX, 0}) == HR_YIELDED;
}

#endif

/* The body of a LATE_CHARGES message (journal.h). Little-endian. Like a CALL (region/routing/call_wire.h) it
 * begins with a version and its age. 1 to HR_JOURNAL_ITEMS_MAX items follow:
 *
 *   verb u8, counter 16 bytes, ticket 16 bytes
 *   for CHARGE, REFUND, ADOPT and ASK also: limit name u64, units u64, age_ns i64, period i64, terms (terms.h)
 *   with bit 7 in the verb (HR_LEVEL_JOURNAL) also: unused u64, stamp_ns i64
 *   for CLAIM and ASK also: id 16 bytes
 *   for CLAIM also: ttl_ms u16, length u16, answer
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_FALLBACK_JOURNAL_WIRE_H
#define HR_REGION_FALLBACK_JOURNAL_WIRE_H

#include "limiter/fallback/late_charge.h"
#include "region/routing/call_wire.h"
#include "rpc/api/reply.h"

#define HR_JOURNAL_ITEMS_MAX 256U

/* Items are added to a message only until it exceeds this size. */
#define HR_JOURNAL_BATCH_BYTES (17U + (81U + HR_TERMS_BYTES_MAX) * HR_JOURNAL_ITEMS_MAX)
#define HR_JOURNAL_MESSAGE_BYTES_MAX (HR_JOURNAL_BATCH_BYTES + 53U + HR_DECISION_BYTES_MAX)

/* On the wire: never renumbered. */
enum hr_journal_verb {
    HR_JOURNAL_CHARGE = 0, /* book these units under this ticket */
    HR_JOURNAL_CHARGED = 1,
    HR_JOURNAL_CLOSE = 2, /* the ticket will not be sent again: drop its receipt */
    HR_JOURNAL_CLOSED = 3,
    HR_JOURNAL_VERIFY = 4, /* replaces ASK if either node is below HR_LEVEL_JOURNAL */
    HR_JOURNAL_EXECUTED = 5,
    HR_JOURNAL_NOT_EXECUTED = 6,
    HR_JOURNAL_CLAIM = 7,
    HR_JOURNAL_REFUND = 8,
    HR_JOURNAL_ADOPT = 9, /* the ticket is the lease, as for RELEASE */
    HR_JOURNAL_RELEASE = 10,
    HR_JOURNAL_FIRST = 11, /* 11 to 14 acknowledge 7 to 10, in that order */
    HR_JOURNAL_REFUNDED = 12,
    HR_JOURNAL_ADOPTED = 13,
    HR_JOURNAL_RELEASED = 14,
    HR_JOURNAL_DUPLICATE = 15, /* the other verdict on a CLAIM */
    /* The verbs from here on need HR_LEVEL_JOURNAL. ASK: was the ticket executed in the last age_ns? The verdict echoes
     * `counter`, the key of the asker's doubt. A node of 0.2.0 also asks about ids, and then sets `period`. */
    HR_JOURNAL_ASK = 16,
    HR_JOURNAL_MAYBE_EXECUTED = 17,
    HR_JOURNAL_PASSED_ON = 18, /* sent only by 0.2.0; treated as MAYBE_EXECUTED */
};

static inline enum hr_journal_verb hr_journal_acknowledgement(enum hr_journal_verb verb)
{
    return verb + (verb < HR_JOURNAL_CLAIM ? 1 : HR_JOURNAL_FIRST - HR_JOURNAL_CLAIM);
}

struct hr_journal_item {
    enum hr_journal_verb verb;
    struct hr_counter counter;
    struct hr_id128 ticket; /* a member id (not 0), and that member's serial for the charge or call */
    uint64_t units;
    hr_ns age_ns;
    int64_t period; /* of a CHARGE */
    bool has_stamp; /* a CHARGE or REFUND */
    /* How long ago the sender accepted the change; a later reset erases it. A quota's is the age of its newest units. A
     * rate has no marks and must not deny wrongly, so its charge has the age of the oldest, plus the transit time. */
    hr_ns stamp_ns;
    struct hr_id128 id;    /* of a CLAIM; in an ASK from 0.2.0, the id of a check that the asker denied */
    uint16_t ttl_ms;       /* only in a CLAIM, as is `answer` */
    struct hr_span answer; /* borrowed */
};

void hr_wire_put_journal_item(struct hr_le_writer *out, const struct hr_journal_item *item);

/* HR_E_TRUNCATED: it ends early. HR_E_CORRUPT: a value is out of bounds. */
HR_MUST enum hr_err hr_wire_get_journal_item(struct hr_le_reader *in, struct hr_journal_item *ret_item);

#endif

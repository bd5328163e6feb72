/* The body of a LATE_CHARGES message (late_charges.h). Little-endian. Like a CALL (region/routing/call_wire.h) it
 * begins with a version and its age. 1 to HR_LATE_CHARGES_ITEMS_MAX items follow:
 *
 *   verb u8, counter 16 bytes, ticket 16 bytes
 *   for CHARGE also: limit name u64, units u64, age_ns i64, period i64, terms (terms.h)
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_FALLBACK_LATE_CHARGES_WIRE_H
#define HR_REGION_FALLBACK_LATE_CHARGES_WIRE_H

#include "region/routing/call_wire.h"

#define HR_LATE_CHARGES_ITEMS_MAX 256U
#define HR_LATE_CHARGES_MESSAGE_BYTES_MAX (17U + (65U + HR_TERMS_BYTES_MAX) * HR_LATE_CHARGES_ITEMS_MAX)

/* On the wire: never renumbered. */
enum hr_late_charges_verb {
    HR_LATE_CHARGES_CHARGE = 0, /* book these units under this ticket */
    HR_LATE_CHARGES_CHARGED = 1,
    HR_LATE_CHARGES_CLOSE = 2, /* the ticket will not be sent again: drop its receipt */
    HR_LATE_CHARGES_CLOSED = 3,
    HR_LATE_CHARGES_VERIFY = 4, /* asks whether the call that the ticket names was admitted */
    HR_LATE_CHARGES_ADMITTED = 5,
    HR_LATE_CHARGES_NOT_ADMITTED = 6,
};

struct hr_late_charges_item {
    enum hr_late_charges_verb verb;
    struct hr_counter counter;
    struct hr_id128 ticket; /* a member id (not 0), and that member's serial for the charge or call */
    uint64_t units;
    hr_ns age_ns;
    int64_t period;
};

void hr_wire_put_late_charges_item(struct hr_le_writer *out, const struct hr_late_charges_item *item);

/* HR_E_TRUNCATED: it ends early. HR_E_CORRUPT: a value is out of bounds. */
HR_MUST enum hr_err hr_wire_get_late_charges_item(struct hr_le_reader *in, struct hr_late_charges_item *ret_item);

#endif

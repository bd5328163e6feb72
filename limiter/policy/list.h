/* List: a named set of texts, addresses and networks, for conditions such as {in: partners}.
 *
 * Entries are in one hash table, so a text costs one probe, and an address one for each prefix length in the list.
 *
 * Thread: any once built (read-only). Pure. Memory: handed in. */
#ifndef HR_LIMITER_POLICY_LIST_H
#define HR_LIMITER_POLICY_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit.h"

#define HR_LIST_ENTRIES_MAX (16 * 1000 * 1000)

/* A text, or a network; an address is a network of full length. Different spellings of a network give the same bytes.
 */
struct hr_list_entry {
    struct hr_span text;    /* as written */
    struct hr_cidr network; /* family_bytes 0: the entry is a text */
};

/* HR_E_INVALID: empty, or no valid attribute value. HR_E_RANGE: a network with host bits set. */
HR_MUST enum hr_err hr_list_entry_parse(struct hr_span text, struct hr_list_entry *ret_entry);

/* An attribute's value, as it is looked up. */
struct hr_list_probe {
    struct hr_span text;
    struct hr_cidr address; /* family_bytes 0: the value is no address */
    bool ignores_case;      /* the attribute has fold_case: the text is folded, and entries match in any case */
    bool ignores_space;     /* it has trim: the text is trimmed, and entries match with white space around them */
};

struct hr_list_probe hr_list_probe_of(struct hr_span value, bool ignores_case);

/* Is the value this text, or an address in this network? */
bool hr_list_entry_matches(const struct hr_list_entry *entry, const struct hr_list_probe *probe);

struct hr_list {
    struct hr_span name;
    uint32_t entry_count; /* distinct entries; a zero-filled list is empty */
    uint32_t slot_mask;
    uint8_t *tags;     /* of each slot: a byte of its entry's hash; 0: it is empty */
    uint32_t *offsets; /* of each slot's record */
    uint8_t *records;
    size_t record_bytes;
    uint8_t prefix_count[2]; /* IPv4, IPv6 */
    uint8_t prefixes[2][129];
};

/* Building: measure every entry, init with that much zero-filled and aligned memory, and add the same entries. */
struct hr_list_size {
    uint32_t entry_count; /* at most HR_LIST_ENTRIES_MAX */
    size_t record_bytes;  /* below 4 GiB */
};

void hr_list_measure(struct hr_list_size *size, const struct hr_list_entry *entry);
size_t hr_list_bytes(const struct hr_list_size *size);
void hr_list_init(struct hr_list *list, struct hr_span name, const struct hr_list_size *size, void *memory);
void hr_list_add(struct hr_list *list, const struct hr_list_entry *entry); /* copies it */

/* Entries that were removed at run time, and are to be passed over. A network's `text` is empty here. */
struct hr_list_filter {
    bool (*is_removed)(const void *context, const struct hr_list_entry *entry);
    const void *context;
};

/* Does an entry match? filter may be NULL; it is asked only about entries that match. */
bool hr_list_has(const struct hr_list *list, const struct hr_list_probe *probe, const struct hr_list_filter *filter);

#endif

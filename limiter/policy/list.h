/* List: a named set of texts, addresses and networks, for conditions such as {in: partners}.
 *
 * All entries are in one hash table. A text costs one lookup; an address costs one for each prefix length in the list.
 *
 * Thread: any once built (read-only). Pure. Memory: the caller's. */
#ifndef HR_LIMITER_POLICY_LIST_H
#define HR_LIMITER_POLICY_LIST_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit.h"

#define HR_LIST_ENTRIES_MAX (16 * 1000 * 1000)

/* A text or a network. An address is a full-length network. All spellings of a network give the same bytes. */
struct hr_list_entry {
    struct hr_span text;    /* as written */
    struct hr_cidr network; /* family_bytes 0: the entry is a text */
};

/* HR_E_INVALID: empty, or not a valid attribute value. HR_E_RANGE: a network with host bits set. */
HR_MUST enum hr_err hr_list_entry_parse(struct hr_span text, struct hr_list_entry *ret_entry);

/* An attribute value, prepared for a lookup. */
struct hr_list_probe {
    struct hr_span text;
    struct hr_cidr address; /* family_bytes 0: the value is not an address */
    bool ignores_case;      /* fold_case: the text is folded, and entries match in any case */
    bool ignores_space;     /* trim: the text is trimmed, and white space around entries is ignored */
};

struct hr_list_probe hr_list_probe_of(struct hr_span value, bool ignores_case);

/* True if the value equals the entry's text, or is an address in the entry's network. */
bool hr_list_entry_matches(const struct hr_list_entry *entry, const struct hr_list_probe *probe);

struct hr_list {
    struct hr_span name;
    uint32_t entry_count; /* distinct entries; a zero-filled list is empty */
    uint32_t slot_mask;
    uint8_t *tags;     /* for each slot: one byte of its entry's hash; 0: empty */
    uint32_t *offsets; /* for each slot: the offset of its record */
    uint8_t *records;
    size_t record_bytes;
    uint64_t digest;         /* of the distinct entries, in any order; not keyed */
    uint8_t prefix_count[2]; /* IPv4, IPv6 */
    uint8_t prefixes[2][129];
};

/* To build a list: measure every entry, init with hr_list_bytes of zero-filled, aligned memory, then add the
 * entries. */
struct hr_list_size {
    uint32_t entry_count; /* at most HR_LIST_ENTRIES_MAX */
    size_t record_bytes;  /* below 4 GiB */
};

void hr_list_measure(struct hr_list_size *size, const struct hr_list_entry *entry);
size_t hr_list_bytes(const struct hr_list_size *size);
void hr_list_init(struct hr_list *list, struct hr_span name, const struct hr_list_size *size, void *memory);
void hr_list_add(struct hr_list *list, const struct hr_list_entry *entry); /* copies the entry */

/* Some entry of a list that is not empty; different numbers tend to give different entries. */
struct hr_list_entry hr_list_entry_near(const struct hr_list *list, uint32_t number);

/* Hides entries that were removed at run time. The `text` of a network entry is empty in the callback. */
struct hr_list_filter {
    bool (*is_removed)(const void *context, const struct hr_list_entry *entry);
    const void *context;
};

/* True if an entry matches. filter may be NULL; it is called only for entries that match. */
bool hr_list_has(const struct hr_list *list, const struct hr_list_probe *probe, const struct hr_list_filter *filter);

#endif

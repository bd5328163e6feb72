/* Reads the sections of a node file by tables that have one row for each key (docs/internals/hacking.md). The check
 * for unknown and missing keys, the defaults, the bounds and the names in messages all follow from the rows.
 *
 * Each function that returns a bool is false with the value's problem filled in. Thread: any. Memory: none. */
#ifndef HR_NODE_CONFIG_NODE_CONFIG_VALUES_H
#define HR_NODE_CONFIG_NODE_CONFIG_VALUES_H

#include <stddef.h>
#include <stdint.h>

#include "node/config/doc/doc_yaml.h"
#include "node/text/problem.h"

#define HR_CONFIG_PATH_BYTES_MAX 4095

/* One value of the file, and where it is stored. */
struct hr_config_value {
    const struct hr_doc *doc;
    const char *path; /* of the file */
    struct hr_problem *problem;
    hr_doc_node node;
    const char *what; /* its name in messages: "node.data" */
    const struct hr_config_key *key;
    void *member;
};

typedef bool hr_config_reader(const struct hr_config_value *value);

/* A row: the name, HR_KEY_MEMBER, a type or `.read`, and any of the optional members. A table ends with {0}. Keys are
 * read in the order of their rows, so a reader may use the values of the rows above it. */
struct hr_config_key {
    const char *name;
    size_t offset, bytes; /* of its member in the section's struct. A row without one gets the whole struct */
    hr_config_reader *read;

    /* The parameters of the types. */
    uint64_t min, max;
    const char *range; /* a duration's bounds in words */
    const char *const *choices;
    const struct hr_config_key *keys;
    const char *entry; /* what messages call an entry of a list */

    /* Optional. */
    uint64_t preset; /* the default of a number, a choice or a bool */
    bool is_required;
    const char *needs;   /* the path of a key that must be given with this one: "listen.gossip" */
    bool is_listed_last; /* in the message that lists the section's keys */
};

/* A choice stores `min` plus the index of its word. A list calls `reader` for each entry, and may be a single value. */
#define HR_KEY_MEMBER(type, member) .offset = offsetof(type, member), .bytes = sizeof(((type *)NULL)->member)
#define HR_KEY_BOOL .read = hr_config_read_bool
#define HR_KEY_PATH .read = hr_config_read_path
#define HR_KEY_AMOUNT(from, to) .read = hr_config_read_amount, .min = (from), .max = (to)
#define HR_KEY_DURATION(to_ns, words) .read = hr_config_read_duration, .max = (to_ns), .range = (words)
#define HR_KEY_CHOICE(words) .read = hr_config_read_choice, .choices = (words), .max = sizeof(words) / sizeof(*(words))
#define HR_KEY_LIST(what, reader) .read = (reader), .entry = (what)
#define HR_KEY_SECTION(table) .read = hr_config_read_section, .keys = (table)

hr_config_reader hr_config_read_bool, hr_config_read_amount, hr_config_read_choice, hr_config_read_section;
hr_config_reader hr_config_read_duration; /* from 1 ms on, in nanoseconds */
hr_config_reader hr_config_read_path;     /* a relative path begins at the folder of the file */

/* Stores the presets of a table and of its sections. Other members stay as they are. */
void hr_config_set_defaults(const struct hr_config_key *keys, void *section);

/* Reads a map into map->member. Messages call its keys PREFIX.NAME, or NAME if prefix is NULL. */
HR_MUST bool hr_config_read_keys(const struct hr_config_value *map, const struct hr_config_key *keys,
                                 const char *prefix);

/* For readers. */

/* The same member and row, with another node and name. */
struct hr_config_value hr_config_part(const struct hr_config_value *value, hr_doc_node node, const char *what);

/* Reads each entry of a list under the name `what`. A single value counts as a list of one. */
bool hr_config_read_each(const struct hr_config_value *list, const char *what, hr_config_reader *read);

/* A scalar that is not null. */
bool hr_config_text(const struct hr_config_value *value, struct hr_span *ret_text);

/* Copies the text and a NUL to `place`, which has room for both. Always true. */
bool hr_config_copy(char *place, struct hr_span text);

/* The value at a path such as "cluster.tls"; 0: it is not given. */
hr_doc_node hr_config_find(const struct hr_doc *doc, const char *path);

/* Both are always false. The second says "WHAT must be FORM, not ...". */
#define HR_CONFIG_FAULT(value, ...) hr_doc_fault((value)->doc, (value)->node, (value)->problem, __VA_ARGS__)
bool hr_config_must_be(const struct hr_config_value *value, const char *form);

#endif

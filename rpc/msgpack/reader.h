/* Reader: reads a MessagePack map through a table of its keys, and an array item by item.
 *
 * Keys that the table lacks are skipped, and keys that the map lacks leave their variables unchanged, so that a
 * command can read the answers of older and newer nodes.
 *
 * Thread: any. Pure. Memory: none; spans are borrowed from the map's bytes. */
#ifndef HR_RPC_MSGPACK_READER_H
#define HR_RPC_MSGPACK_READER_H

#include "rpc/msgpack/unpack.h"

#define HR_MAP_FIELDS_MAX 64

/* The items of an array that have not been read. Zero-filled: none. */
struct hr_items {
    struct hr_unpacker in;
    uint32_t left;
};

/* One key, and the variable for its value: exactly one of the pointers is set. A table ends with {0}. */
struct hr_map_field {
    const char *key;
    bool *flag;
    uint64_t *whole;
    int64_t *number;
    struct hr_span *text;
    struct hr_items *items;
    struct hr_span *value; /* the packed bytes of any value but nil */
    char *copy;            /* a text, cut to fit and with a NUL; question marks replace unprintable bytes */
    size_t copy_bytes;
    bool is_strict;   /* a value of another type is an error; otherwise it counts as absent */
    bool is_required; /* an absent key is an error, and so is a value of another type */
};

#define HR_COPY_TO(array) .copy = (array), .copy_bytes = sizeof(array)

/* Errors as in unpack.h. HR_E_NOT_FOUND: a required key is absent. A field that is absent or of another type does not
 * keep the others from being read. */
HR_MUST enum hr_err hr_map_read(struct hr_span map, const struct hr_map_field *fields);

/* For a caller that has a default for every variable: what is no map counts as an empty one. */
void hr_map_read_optional(struct hr_span map, const struct hr_map_field *fields);

/* Errors as in unpack.h. */
HR_MUST enum hr_err hr_items_begin(struct hr_span array, struct hr_items *ret_items);

/* *ret_item is the packed value. False: no item is left, or the next is malformed, which hr_map_read rules out. */
HR_MUST bool hr_items_next(struct hr_items *items, struct hr_span *ret_item);

#endif

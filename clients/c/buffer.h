/* Buffer: bytes on the heap that grow as needed. All zero is an empty one. */
#ifndef HR_CLIENTS_C_BUFFER_H
#define HR_CLIENTS_C_BUFFER_H

#include <stddef.h>

#include "clients/c/headroom.h"

struct hrc_buffer {
    char *data;
    size_t size, capacity;
    bool is_short; /* an append since the last clear found no memory */
};

/* Makes room for this many bytes after `size`. False: no memory. */
bool hrc_buffer_reserve(struct hrc_buffer *buffer, size_t size);
void hrc_buffer_append(struct hrc_buffer *buffer, const void *data, size_t size);

/* Removes the first `size` bytes. */
void hrc_buffer_consume(struct hrc_buffer *buffer, size_t size);
void hrc_buffer_clear(struct hrc_buffer *buffer);
void hrc_buffer_deinit(struct hrc_buffer *buffer);

static inline struct headroom_bytes hrc_buffer_bytes(const struct hrc_buffer *buffer)
{
    return (struct headroom_bytes){buffer->data, buffer->size};
}

#endif

/* Buffer pool: bounded storage for the params, answers and messages of requests in flight. Buffers come in three sizes,
 * each with a free list. A string gets the smallest free buffer that fits it.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1), apart from copying. */
#ifndef HR_REGION_ROUTING_BUFFER_POOL_H
#define HR_REGION_ROUTING_BUFFER_POOL_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "region/routing/delta_coding.h"

#define HR_BUFFER_BYTES_MAX 49152U
#define HR_BUFFER_SIZES 3

/* A pool has `count` small buffers, count / 4 medium ones and count / 32 large ones. */
struct hr_buffer_pool {
    struct {
        char *memory;
        uint32_t *next; /* the free list, by buffer number; numbers start at 1 */
        uint32_t head, fresh, count, used;
    } of_size[HR_BUFFER_SIZES];
};

/* A handle to a stored string. Zero-filled: none. */
struct hr_buffer {
    uint32_t number; /* 0: none */
    uint32_t size;   /* index of its size class */
    uint32_t bytes;
};

void hr_buffer_pool_init(struct hr_buffer_pool *pool, uint32_t count, struct hr_bump *bump);

struct hr_buffer_use {
    uint32_t used, max;
};

/* Of the smallest buffers that fit so many bytes. All 0 if none does. */
struct hr_buffer_use hr_buffer_pool_use(const struct hr_buffer_pool *pool, size_t bytes);

/* Copies a string into the pool. False: there is no room, or it is longer than HR_BUFFER_BYTES_MAX. */
bool hr_buffer_store(struct hr_buffer_pool *pool, struct hr_span bytes, struct hr_buffer *ret_buffer);
bool hr_buffer_store_pieces(struct hr_buffer_pool *pool, const struct hr_pieces *text, struct hr_buffer *ret_buffer);

/* Valid until the buffer is freed. */
struct hr_span hr_buffer_bytes(const struct hr_buffer_pool *pool, struct hr_buffer buffer);

/* Frees the buffer, if any, and clears the handle. */
void hr_buffer_free(struct hr_buffer_pool *pool, struct hr_buffer *buffer);

#endif

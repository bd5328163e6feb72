#include "region/routing/buffer_pool.h"

static const struct {
    uint32_t bytes, divisor;
} sizes[HR_BUFFER_SIZES] = {{512, 1}, {4096, 4}, {HR_BUFFER_BYTES_MAX, 32}};

void hr_buffer_pool_init(struct hr_buffer_pool *pool, uint32_t count, struct hr_bump *bump)
{
    for (uint32_t i = 0; i < HR_BUFFER_SIZES; i++) {
        uint32_t of_size = count / sizes[i].divisor + 1;
        pool->of_size[i].memory = hr_bump_take(bump, of_size, sizes[i].bytes, 64);
        pool->of_size[i].next = hr_bump_take(bump, (size_t)of_size + 1, sizeof(uint32_t), 64);
        pool->of_size[i].count = of_size;
        pool->of_size[i].head = pool->of_size[i].fresh = pool->of_size[i].used = 0;
    }
}

struct hr_buffer_use hr_buffer_pool_use(const struct hr_buffer_pool *pool, size_t bytes)
{
    for (uint32_t size = 0; size < HR_BUFFER_SIZES; size++) {
        if (bytes <= sizes[size].bytes) {
            return (struct hr_buffer_use){pool->of_size[size].used, pool->of_size[size].count};
        }
    }
    return (struct hr_buffer_use){0, 0};
}

static uint32_t take(struct hr_buffer_pool *pool, uint32_t size)
{
    uint32_t number = pool->of_size[size].head;
    if (number != 0) {
        pool->of_size[size].head = pool->of_size[size].next[number];
        return number;
    }
    return pool->of_size[size].fresh < pool->of_size[size].count ? ++pool->of_size[size].fresh : 0;
}

static char *place_of(const struct hr_buffer_pool *pool, struct hr_buffer buffer)
{
    return pool->of_size[buffer.size].memory + (size_t)(buffer.number - 1) * sizes[buffer.size].bytes;
}

bool hr_buffer_store_pieces(struct hr_buffer_pool *pool, const struct hr_pieces *text, struct hr_buffer *ret_buffer)
{
    size_t bytes = hr_pieces_bytes(text);
    for (uint32_t size = 0; size < HR_BUFFER_SIZES; size++) {
        uint32_t number = bytes <= sizes[size].bytes ? take(pool, size) : 0;
        if (number != 0) {
            pool->of_size[size].used++;
            *ret_buffer = (struct hr_buffer){number, size, (uint32_t)bytes};
            hr_pieces_copy(text, place_of(pool, *ret_buffer));
            return true;
        }
    }
    return false;
}

bool hr_buffer_store(struct hr_buffer_pool *pool, struct hr_span bytes, struct hr_buffer *ret_buffer)
{
    const struct hr_pieces text = hr_pieces_of(bytes);
    return hr_buffer_store_pieces(pool, &text, ret_buffer);
}

struct hr_span hr_buffer_bytes(const struct hr_buffer_pool *pool, struct hr_buffer buffer)
{
    return buffer.number == 0 ? (struct hr_span){"", 0} : (struct hr_span){place_of(pool, buffer), buffer.bytes};
}

void hr_buffer_free(struct hr_buffer_pool *pool, struct hr_buffer *buffer)
{
    if (buffer->number != 0) {
        pool->of_size[buffer->size].next[buffer->number] = pool->of_size[buffer->size].head;
        pool->of_size[buffer->size].head = buffer->number;
        pool->of_size[buffer->size].used--;
    }
    *buffer = (struct hr_buffer){0};
}

#include "clients/c/buffer.h"

#include <stdlib.h>
#include <string.h>

bool hrc_buffer_reserve(struct hrc_buffer *buffer, size_t size)
{
    if (size <= buffer->capacity - buffer->size) {
        return true;
    }
    size_t capacity = 2 * buffer->size + size;
    char *data = capacity >= size ? realloc(buffer->data, capacity) : NULL;
    if (data == NULL) {
        return false;
    }
    buffer->data = data;
    buffer->capacity = capacity;
    return true;
}

void hrc_buffer_append(struct hrc_buffer *buffer, const void *data, size_t size)
{
    if (!hrc_buffer_reserve(buffer, size)) {
        buffer->is_short = true;
    } else if (size > 0) {
        memcpy(buffer->data + buffer->size, data, size);
        buffer->size += size;
    }
}

void hrc_buffer_consume(struct hrc_buffer *buffer, size_t size)
{
    buffer->size -= size;
    if (size > 0 && buffer->size > 0) {
        memmove(buffer->data, buffer->data + size, buffer->size);
    }
}

void hrc_buffer_clear(struct hrc_buffer *buffer)
{
    buffer->size = 0;
    buffer->is_short = false;
}

void hrc_buffer_deinit(struct hrc_buffer *buffer)
{
    free(buffer->data);
    *buffer = (struct hrc_buffer){0};
}

#include <sodium/crypto_shorthash_siphash24.h>
#include <string.h>

#include "clients/c/placement.h"

#define VALUE_BYTES_MAX 256 /* of a route's values together */
#define VALUES_MAX 32

static const char *value_of(const struct headroom_request *request, const char *name)
{
    for (size_t i = 0; i < request->attribute_count; i++) {
        if (request->attributes[i].value != NULL && strcmp(request->attributes[i].name, name) == 0) {
            return request->attributes[i].value;
        }
    }
    return NULL;
}

static bool is_among(const char *text, const char *const *texts, size_t count)
{
    for (size_t i = 0; text != NULL && i < count; i++) {
        if (strcmp(text, texts[i]) == 0) {
            return true;
        }
    }
    return false;
}

static uint32_t hash_of(const uint8_t *key, const void *text, size_t size)
{
    uint8_t digest[crypto_shorthash_siphashx24_BYTES];
    (void)crypto_shorthash_siphashx24(digest, text, size, key); /* it cannot fail */
    return (uint32_t)digest[7] << 24 | (uint32_t)digest[6] << 16 | (uint32_t)digest[5] << 8 | digest[4];
}

static bool holds(const struct hrc_condition *condition, const uint8_t *key, const char *value)
{
    if (value == NULL || strlen(value) > VALUE_BYTES_MAX) {
        return false;
    }
    const uint32_t hash = hash_of(key, value, strlen(value));
    for (size_t i = 0; i < condition->hash_count; i++) {
        if (condition->hashes[i] == hash) {
            return true;
        }
    }
    return false;
}

static bool applies(const struct hrc_placement *placement, const struct hrc_route *route,
                    const struct headroom_request *request)
{
    bool does = request->limit_count == 0 || is_among(route->limit, request->limits, request->limit_count);
    for (size_t i = 0; does && i < route->by.count; i++) {
        does = value_of(request, route->by.at[i]) != NULL;
    }
    for (size_t i = 0; does && i < route->when_count; i++) {
        const struct hrc_condition *condition = &route->when[i];
        does = holds(condition, placement->throttle_hash_key, value_of(request, condition->attribute));
    }
    return does;
}

static bool partition_of(const struct hrc_route *route, const struct headroom_request *request, unsigned *ret_partition)
{
    uint8_t text[VALUE_BYTES_MAX + 2 * VALUES_MAX] = {0};
    size_t size = 0;
    for (size_t i = 0; i < route->by.count; i++) {
        const char *value = value_of(request, route->by.at[i]);
        size_t length = value != NULL ? strlen(value) : 0;
        if (value == NULL || i == VALUES_MAX || size - 2 * i + length > VALUE_BYTES_MAX) {
            return false;
        }
        text[size++] = (uint8_t)length;
        text[size++] = (uint8_t)(length >> 8);
        for (size_t k = 0; k < length; k++) {
            text[size++] = (uint8_t)value[k];
        }
    }
    *ret_partition = hash_of(route->hash_key, text, size) >> 20;
    return true;
}

bool hrc_placement_partition(const struct hrc_placement *placement, const struct headroom_request *request,
                             unsigned *ret_partition)
{
    for (size_t i = 0; placement->region != NULL && i < placement->route_count; i++) {
        if (applies(placement, &placement->routes[i], request)) {
            return partition_of(&placement->routes[i], request, ret_partition);
        }
    }
    return false;
}

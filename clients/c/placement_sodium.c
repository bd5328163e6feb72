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

static bool applies(const struct hrc_route *route, const struct headroom_request *request)
{
    bool does = request->limit_count == 0 || is_among(route->limit, request->limits, request->limit_count);
    for (size_t i = 0; does && i < route->by.count; i++) {
        does = value_of(request, route->by.at[i]) != NULL;
    }
    for (size_t i = 0; does && i < route->when_count; i++) {
        const struct hrc_condition *condition = &route->when[i];
        does = is_among(value_of(request, condition->attribute), condition->values.at, condition->values.count);
    }
    return does;
}

static bool hash(const struct hrc_route *route, const struct headroom_request *request, unsigned *ret_partition)
{
    uint8_t text[VALUE_BYTES_MAX + 2 * VALUES_MAX] = {0}, digest[crypto_shorthash_siphashx24_BYTES];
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
    (void)crypto_shorthash_siphashx24(digest, text, size, route->hash_key); /* it cannot fail */
    *ret_partition = (unsigned)(digest[7] << 4 | digest[6] >> 4);
    return true;
}

bool hrc_placement_partition(const struct hrc_placement *placement, const struct headroom_request *request,
                             unsigned *ret_partition)
{
    for (size_t i = 0; placement->region != NULL && i < placement->route_count; i++) {
        if (applies(&placement->routes[i], request)) {
            return hash(&placement->routes[i], request, ret_partition);
        }
    }
    return false;
}

#include "clients/c/answer_msgpack.h"

#include <msgpack.h>
#include <string.h>

#include "clients/c/frame.h"

#define ARENA_BYTES_FIRST 8192
#define DECODED_BYTES_MAX (1U << 20) /* msgpack-c needs up to 24 bytes for each one */
#define ERROR_BYTES_MAX 300

enum { REQUEST, RESPONSE, NOTIFICATION };

struct msgpack_zone *hrc_arena_new(void)
{
    return msgpack_zone_new(ARENA_BYTES_FIRST);
}

void hrc_arena_free(struct msgpack_zone *arena)
{
    msgpack_zone_free(arena);
}

static bool decode(msgpack_zone *arena, struct headroom_bytes value, msgpack_object *ret_object)
{
    return value.size <= DECODED_BYTES_MAX &&
           msgpack_unpack(value.data, value.size, NULL, arena, ret_object) == MSGPACK_UNPACK_SUCCESS;
}

static bool starts_with(const msgpack_object *object, const char *text)
{
    return object->type == MSGPACK_OBJECT_STR && object->via.str.size >= strlen(text) &&
           memcmp(object->via.str.ptr, text, strlen(text)) == 0;
}

static bool equals(const msgpack_object *object, const char *text)
{
    return starts_with(object, text) && object->via.str.size == strlen(text);
}

/* --- messages --- */

static void read_refusal(const msgpack_object *error, struct hrc_error *ret_error)
{
    static const struct {
        const char *prefix;
        enum headroom_status status;
    } codes[] = {
        {"INVALID_ARGUMENT:", HEADROOM_INVALID_ARGUMENT},
        {"NOT_FOUND:", HEADROOM_NOT_FOUND},
        {"UNAUTHENTICATED:", HEADROOM_UNAUTHENTICATED},
        {"PERMISSION_DENIED:", HEADROOM_PERMISSION_DENIED},
        {"UNIMPLEMENTED:", HEADROOM_UNIMPLEMENTED},
        {"UNAVAILABLE:", HEADROOM_UNAVAILABLE},
        {"RESOURCE_EXHAUSTED:", HEADROOM_RESOURCE_EXHAUSTED},
        {"DEADLINE_EXCEEDED:", HEADROOM_DEADLINE_EXCEEDED},
        {"INTERNAL:", HEADROOM_INTERNAL},
    };
    char text[ERROR_BYTES_MAX + 1] = "";
    if (error->type != MSGPACK_OBJECT_STR) {
        (void)hrc_fail(ret_error, HEADROOM_INTERNAL, "INTERNAL: the node's error is not a string");
        return;
    }
    for (size_t i = 0; i < error->via.str.size && i < ERROR_BYTES_MAX; i++) {
        text[i] = error->via.str.ptr[i];
        if (text[i] < ' ' || text[i] > '~') {
            text[i] = '?';
        }
    }
    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        if (starts_with(error, codes[i].prefix)) {
            (void)hrc_fail(ret_error, codes[i].status, "%s", text);
            return;
        }
    }
    (void)hrc_fail(ret_error, HEADROOM_INTERNAL, "INTERNAL: %s", text);
}

static bool decode_next(msgpack_zone *arena, struct headroom_bytes *rest, msgpack_object *ret_object)
{
    struct headroom_bytes value;
    return hrc_frame_take(rest, &value) && decode(arena, value, ret_object);
}

static bool is_number(const msgpack_object *object, uint64_t number)
{
    return object->type == MSGPACK_OBJECT_POSITIVE_INTEGER && object->via.u64 == number;
}

/* The result stays encoded: it may be large, and headroom_call returns it as it is. */
enum hrc_message hrc_decode_message(struct msgpack_zone *arena, struct headroom_bytes message, uint32_t msgid,
                                    struct headroom_bytes *ret_result, struct hrc_error *ret_error)
{
    struct headroom_bytes rest = message;
    uint32_t count = 0;
    msgpack_object kind, id, error;
    msgpack_zone_clear(arena);
    if (!hrc_frame_enter_array(&rest, &count) || !decode_next(arena, &rest, &kind)) {
        return HRC_MESSAGE_INVALID;
    }
    if ((count == 3 && is_number(&kind, NOTIFICATION)) || (count == 4 && is_number(&kind, REQUEST))) {
        return HRC_MESSAGE_OTHER;
    }
    if (count != 4 || !is_number(&kind, RESPONSE) || !decode_next(arena, &rest, &id) ||
        !decode_next(arena, &rest, &error)) {
        return HRC_MESSAGE_INVALID;
    }
    if (!is_number(&id, msgid)) {
        return HRC_MESSAGE_OTHER;
    }
    if (error.type != MSGPACK_OBJECT_NIL) {
        read_refusal(&error, ret_error);
        return HRC_MESSAGE_REFUSAL;
    }
    *ret_result = rest;
    return HRC_MESSAGE_RESULT;
}

/* --- results --- */

/* Reads values out of maps. An absent or nil value reads as zero; one of another type clears is_valid. */
struct reader {
    msgpack_zone *arena;
    bool is_valid;
    int64_t age_ms; /* waits are shorter by this */
};

static const msgpack_object *find(const msgpack_object *map, const char *key)
{
    for (uint32_t i = 0; map->type == MSGPACK_OBJECT_MAP && i < map->via.map.size; i++) {
        const msgpack_object_kv *pair = &map->via.map.ptr[i];
        if (equals(&pair->key, key) && pair->val.type != MSGPACK_OBJECT_NIL) {
            return &pair->val;
        }
    }
    return NULL;
}

static const msgpack_object *find_typed(struct reader *reader, const msgpack_object *map, const char *key,
                                        msgpack_object_type type)
{
    const msgpack_object *value = find(map, key);
    if (value != NULL && value->type != type) {
        reader->is_valid = false;
        return NULL;
    }
    return value;
}

static bool read_flag(struct reader *reader, const msgpack_object *map, const char *key)
{
    const msgpack_object *value = find_typed(reader, map, key, MSGPACK_OBJECT_BOOLEAN);
    return value != NULL && value->via.boolean;
}

static bool read_required_flag(struct reader *reader, const msgpack_object *map, const char *key)
{
    reader->is_valid &= find(map, key) != NULL;
    return read_flag(reader, map, key);
}

static int64_t read_integer(struct reader *reader, const msgpack_object *map, const char *key)
{
    const msgpack_object *value = find(map, key);
    if (value == NULL) {
        return 0;
    }
    reader->is_valid &= value->type == MSGPACK_OBJECT_NEGATIVE_INTEGER ||
                        (value->type == MSGPACK_OBJECT_POSITIVE_INTEGER && value->via.u64 <= INT64_MAX);
    return reader->is_valid ? value->via.i64 : 0;
}

static int64_t read_wait(struct reader *reader, const msgpack_object *map, const char *key)
{
    int64_t wait_ms = read_integer(reader, map, key);
    return wait_ms < 0 ? wait_ms : wait_ms > reader->age_ms ? wait_ms - reader->age_ms : 0;
}

static void *allocate(struct reader *reader, size_t size)
{
    void *memory = msgpack_zone_malloc(reader->arena, size);
    reader->is_valid &= memory != NULL;
    return memory;
}

static const char *copy_text(struct reader *reader, const msgpack_object *value)
{
    reader->is_valid &= value->type == MSGPACK_OBJECT_STR;
    char *text = reader->is_valid ? allocate(reader, value->via.str.size + 1U) : NULL;
    if (text != NULL) {
        memcpy(text, value->via.str.ptr, value->via.str.size);
        text[value->via.str.size] = '\0';
    }
    return text;
}

static const char *read_text(struct reader *reader, const msgpack_object *map, const char *key)
{
    const msgpack_object *value = find(map, key);
    return value != NULL ? copy_text(reader, value) : NULL;
}

static const struct headroom_limit *read_limit(struct reader *reader, const msgpack_object *map)
{
    const msgpack_object *mode = find(map, "mode");
    struct headroom_limit *limit = allocate(reader, sizeof(*limit));
    if (limit == NULL) {
        return NULL;
    }
    limit->name = read_text(reader, map, "name");
    limit->lease = read_text(reader, map, "lease");
    limit->limit = read_integer(reader, map, "limit");
    limit->remaining = read_integer(reader, map, "remaining");
    limit->retry_after_ms = read_wait(reader, map, "retry_after_ms");
    limit->reset_after_ms = read_wait(reader, map, "reset_after_ms");
    limit->allowed = read_required_flag(reader, map, "allowed");
    limit->shadow = mode != NULL && equals(mode, "shadow");
    reader->is_valid &= limit->name != NULL;
    return limit;
}

static void read_limits(struct reader *reader, const msgpack_object *map, struct headroom_decision *decision)
{
    const msgpack_object *array = find_typed(reader, map, "limits", MSGPACK_OBJECT_ARRAY);
    size_t count = array != NULL ? array->via.array.size : 0;
    const struct headroom_limit **limits = count > 0 ? allocate(reader, count * sizeof(*limits)) : NULL;
    for (size_t i = 0; limits != NULL && reader->is_valid && i < count; i++) {
        limits[i] = read_limit(reader, &array->via.array.ptr[i]);
    }
    decision->limits = limits;
    decision->limit_count = count;
}

static struct reader begin(msgpack_zone *arena, struct headroom_bytes result, msgpack_object *ret_map)
{
    msgpack_zone_clear(arena);
    *ret_map = (msgpack_object){.type = MSGPACK_OBJECT_NIL};
    return (struct reader){arena, decode(arena, result, ret_map), 0};
}

static bool decode_decision(msgpack_zone *arena, struct headroom_bytes result, int64_t age_ms,
                            struct headroom_decision *ret_decision)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    struct headroom_decision decision = {.failure = HEADROOM_OK};
    reader.age_ms = age_ms;
    decision.allowed = read_required_flag(&reader, &map, "allowed");
    decision.degraded = read_flag(&reader, &map, "degraded");
    decision.warning = read_flag(&reader, &map, "warning");
    decision.warning_percent = read_integer(&reader, &map, "warning_percent");
    decision.refundable = read_flag(&reader, &map, "refundable");
    decision.retry_after_ms = read_wait(&reader, &map, "retry_after_ms");
    decision.delay_ms = read_integer(&reader, &map, "delay_ms");
    decision.decided_by = read_text(&reader, &map, "decided_by");
    decision.reason = read_text(&reader, &map, "reason");
    read_limits(&reader, &map, &decision);
    if (reader.is_valid) {
        *ret_decision = decision;
    }
    return reader.is_valid;
}

bool hrc_decode_decision(struct msgpack_zone *arena, struct headroom_bytes result,
                         struct headroom_decision *ret_decision)
{
    return decode_decision(arena, result, 0, ret_decision);
}

bool hrc_decode_remembered(struct msgpack_zone *arena, struct headroom_bytes result, int64_t age_ms,
                           struct headroom_decision *ret_decision)
{
    ret_decision->remembered = decode_decision(arena, result, age_ms, ret_decision);
    return ret_decision->remembered;
}

int64_t hrc_decode_remember_ms(struct msgpack_zone *arena, struct headroom_bytes result)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    return read_integer(&reader, &map, "remember_ms");
}

bool hrc_decode_flag(struct msgpack_zone *arena, struct headroom_bytes result, const char *key, bool *ret_flag)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    *ret_flag = read_required_flag(&reader, &map, key);
    return reader.is_valid;
}

/* A node of an earlier release names no class. */
static const char *read_accuracy(struct reader *reader, const msgpack_object *map, const char *key, bool is_estimate)
{
    const char *name = read_text(reader, map, key);
    return name != NULL ? name : is_estimate ? "loss" : "exact";
}

static const struct headroom_limit_usage *read_usage(struct reader *reader, const msgpack_object *map)
{
    struct headroom_limit_usage *usage = allocate(reader, sizeof(*usage));
    if (usage == NULL) {
        return NULL;
    }
    usage->name = read_text(reader, map, "name");
    usage->used = find(map, "used") != NULL ? read_integer(reader, map, "used") : -1;
    usage->previous = find(map, "previous") != NULL ? read_integer(reader, map, "previous") : -1;
    usage->limit = read_integer(reader, map, "limit");
    usage->reset_after_ms = read_integer(reader, map, "reset_after_ms");
    usage->estimate = read_flag(reader, map, "estimate");
    usage->accuracy = read_accuracy(reader, map, "accuracy", usage->estimate);
    usage->previous_accuracy = read_accuracy(reader, map, "previous_accuracy", usage->estimate);
    reader->is_valid &= usage->name != NULL;
    return usage;
}

bool hrc_decode_usage(struct msgpack_zone *arena, struct headroom_bytes result,
                      const struct headroom_limit_usage *const **ret_limits, size_t *ret_count)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    const msgpack_object *array = find_typed(&reader, &map, "limits", MSGPACK_OBJECT_ARRAY);
    size_t count = array != NULL ? array->via.array.size : 0;
    const struct headroom_limit_usage **limits = count > 0 ? allocate(&reader, count * sizeof(*limits)) : NULL;
    for (size_t i = 0; limits != NULL && reader.is_valid && i < count; i++) {
        limits[i] = read_usage(&reader, &array->via.array.ptr[i]);
    }
    *ret_limits = limits;
    *ret_count = reader.is_valid ? count : 0;
    return reader.is_valid && array != NULL;
}

bool hrc_decode_renewal(struct msgpack_zone *arena, struct headroom_bytes result, int64_t *ret_ttl_ms)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    *ret_ttl_ms = read_required_flag(&reader, &map, "renewed") ? read_integer(&reader, &map, "ttl_ms") : 0;
    return reader.is_valid;
}

/* --- placements --- */

static void read_bin(struct reader *reader, const msgpack_object *value, uint8_t *ret_bytes, size_t size)
{
    if (value != NULL && value->type == MSGPACK_OBJECT_BIN && value->via.bin.size == size) {
        memcpy(ret_bytes, value->via.bin.ptr, size);
    } else {
        reader->is_valid = false;
    }
}

static struct hrc_texts read_texts(struct reader *reader, const msgpack_object *array)
{
    if (array == NULL || array->type != MSGPACK_OBJECT_ARRAY) {
        reader->is_valid = false;
        return (struct hrc_texts){0};
    }
    struct hrc_texts texts = {allocate(reader, array->via.array.size * sizeof(*texts.at)), array->via.array.size};
    for (size_t i = 0; texts.at != NULL && i < texts.count; i++) {
        texts.at[i] = copy_text(reader, &array->via.array.ptr[i]);
    }
    return texts;
}

static void read_hashes(struct reader *reader, const msgpack_object *array, struct hrc_condition *condition)
{
    reader->is_valid &= array->type == MSGPACK_OBJECT_ARRAY;
    condition->hash_count = reader->is_valid ? array->via.array.size : 0;
    condition->hashes = allocate(reader, condition->hash_count * sizeof(*condition->hashes));
    for (size_t i = 0; condition->hashes != NULL && i < condition->hash_count; i++) {
        const msgpack_object *hash = &array->via.array.ptr[i];
        reader->is_valid &= hash->type == MSGPACK_OBJECT_POSITIVE_INTEGER;
        condition->hashes[i] = reader->is_valid ? (uint32_t)hash->via.u64 : 0;
    }
}

static void read_route(struct reader *reader, const msgpack_object *map, struct hrc_route *route)
{
    const msgpack_object *when = find_typed(reader, map, "when", MSGPACK_OBJECT_MAP);
    route->limit = read_text(reader, map, "limit");
    route->by = read_texts(reader, find(map, "by"));
    read_bin(reader, find(map, "hash_key"), route->hash_key, sizeof(route->hash_key));
    route->when_count = when != NULL ? when->via.map.size : 0;
    route->when = allocate(reader, route->when_count * sizeof(*route->when));
    for (size_t i = 0; when != NULL && route->when != NULL && i < route->when_count; i++) {
        route->when[i].attribute = copy_text(reader, &when->via.map.ptr[i].key);
        read_hashes(reader, &when->via.map.ptr[i].val, &route->when[i]);
    }
}

bool hrc_decode_placement(struct msgpack_zone *arena, struct headroom_bytes result, struct hrc_placement *ret_placement)
{
    msgpack_object map;
    struct reader reader = begin(arena, result, &map);
    const msgpack_object *routes = find_typed(&reader, &map, "routes", MSGPACK_OBJECT_ARRAY);
    if (routes == NULL) {
        return false;
    }
    ret_placement->region = read_text(&reader, &map, "region");
    read_bin(&reader, find(&map, "owned"), ret_placement->owned, sizeof(ret_placement->owned));
    read_bin(&reader, find(&map, "throttle_hash_key"), ret_placement->throttle_hash_key, HRC_HASH_KEY_BYTES);
    ret_placement->route_count = routes->via.array.size;
    ret_placement->routes = allocate(&reader, ret_placement->route_count * sizeof(struct hrc_route));
    for (size_t i = 0; ret_placement->routes != NULL && reader.is_valid && i < ret_placement->route_count; i++) {
        read_route(&reader, &routes->via.array.ptr[i], &ret_placement->routes[i]);
    }
    return reader.is_valid && ret_placement->region != NULL;
}

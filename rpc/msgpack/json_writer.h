/* The one JSON writer. It places the commas, colons and quotes, and asserts the nesting.
 *
 *     hr_json_begin_object(json);                {
 *     hr_json_text(json, "node", name);          "node":"a"
 *     hr_json_begin_array_at(json, "ports");     ,"ports":[
 *     hr_json_whole(json, NULL, 7400);           7400
 *     hr_json_end_array(json);                   ]
 *     hr_json_end_object(json);                  }
 *     hr_json_end_line(json);
 *
 * A `key` is the program's own, and is not escaped. It is NULL for an item of an array, for the outermost value, and
 * after hr_json_key.
 *
 * It writes into a packer that serves as a bounded text, or to a stream (node/text/json_stream.h). No call fails: ask
 * the packer or the stream at the end.
 *
 * It is no library because Jansson and YAJL take the heap, which workers and pure layers may not, and would change
 * released output: both escape other characters than base/json_string.h does, and neither replaces invalid UTF-8.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_RPC_MSGPACK_JSON_WRITER_H
#define HR_RPC_MSGPACK_JSON_WRITER_H

#include "rpc/msgpack/pack_msgpack.h"

#define HR_JSON_DEPTH_MAX 64

/* Begin with {.packer = ...}, or with hr_json_stream. */
struct hr_json {
    struct hr_packer *packer; /* NULL: the output goes to `write` */
    void (*write)(void *stream, struct hr_span bytes);
    void *stream;
    bool is_spaced; /* a space follows each comma and colon; only for a stream */

    bool needs_comma;
    bool has_key;     /* hr_json_key has been called, and its value comes next */
    unsigned depth;   /* open objects and arrays */
    uint64_t objects; /* a bit for each of them, the innermost lowest: 1 for an object */
};

/* --- internal --- */

void hr_json_put_prefix(struct hr_json *json, const char *key);
void hr_json_put_open(struct hr_json *json, char bracket);
void hr_json_put_raw(struct hr_json *json, struct hr_span value);
void hr_json_put_name(struct hr_json *json, struct hr_span name);
void hr_json_put_text(struct hr_json *json, const struct hr_span *parts, size_t count);
void hr_json_put_whole(struct hr_json *json, uint64_t number);
void hr_json_put_signed(struct hr_json *json, int64_t number);
void hr_json_put_millionths(struct hr_json *json, int64_t millionths);

/* Inline, so that a literal key costs a few stores: the workers write the decision log and HTTP answers. */
#define HR_JSON_INLINE __attribute__((always_inline)) static inline

/* Writes the comma and the key that precede a value. */
HR_JSON_INLINE void hr_json_begin_value(struct hr_json *json, const char *key)
{
    hr_assert((key != NULL) == ((json->objects & 1) != 0 && !json->has_key));
    hr_assert(json->depth > 0 || !json->needs_comma); /* one value a line */
    struct hr_packer *packer = json->packer;
    const size_t key_bytes = key != NULL ? strlen(key) : 0;
    if (key != NULL && packer != NULL && packer->wanted + key_bytes + 4 <= packer->room) {
        char *comma = packer->at + packer->wanted, *quote = comma + json->needs_comma;
        packer->wanted += json->needs_comma + key_bytes + 3;
        *comma = ',';
        *quote = '"';
        memcpy(quote + 1, key, key_bytes);       /* NOLINT(bugprone-not-null-terminated-result) */
        memcpy(quote + 1 + key_bytes, "\":", 2); /* NOLINT(bugprone-not-null-terminated-result) */
    } else {
        hr_json_put_prefix(json, key);
    }
    json->needs_comma = true;
}

/* --- objects and arrays --- */

HR_JSON_INLINE void hr_json_begin_object_at(struct hr_json *json, const char *key)
{
    hr_json_begin_value(json, key);
    hr_json_put_open(json, '{');
}

HR_JSON_INLINE void hr_json_begin_array_at(struct hr_json *json, const char *key)
{
    hr_json_begin_value(json, key);
    hr_json_put_open(json, '[');
}

/* The same with a NULL key. */
void hr_json_begin_object(struct hr_json *json);
void hr_json_begin_array(struct hr_json *json);

void hr_json_end_object(struct hr_json *json);
void hr_json_end_array(struct hr_json *json);

/* A key of any bytes, such as an attribute's name. Its value comes next, with a NULL key. */
void hr_json_key(struct hr_json *json, struct hr_span key);

/* A line break after the outermost value. Another value may follow. */
void hr_json_end_line(struct hr_json *json);

/* --- values --- */

/* Any bytes, escaped as in base/json_string.h. */
HR_JSON_INLINE void hr_json_text(struct hr_json *json, const char *key, struct hr_span text)
{
    hr_json_begin_value(json, key);
    hr_json_put_text(json, &text, 1);
}

HR_JSON_INLINE void hr_json_string(struct hr_json *json, const char *key, const char *text)
{
    hr_json_text(json, key, hr_span_of(text));
}

/* One string of several parts. */
HR_JSON_INLINE void hr_json_joined(struct hr_json *json, const char *key, const struct hr_span *parts, size_t count)
{
    hr_json_begin_value(json, key);
    hr_json_put_text(json, parts, count);
}

/* Faster than hr_json_text, for a text that is known to need no escapes, such as a hash or a limit's name. */
HR_JSON_INLINE void hr_json_name(struct hr_json *json, const char *key, struct hr_span name)
{
    hr_json_begin_value(json, key);
    hr_json_put_name(json, name);
}

HR_JSON_INLINE void hr_json_whole(struct hr_json *json, const char *key, uint64_t number)
{
    hr_json_begin_value(json, key);
    hr_json_put_whole(json, number);
}

HR_JSON_INLINE void hr_json_signed(struct hr_json *json, const char *key, int64_t number)
{
    hr_json_begin_value(json, key);
    hr_json_put_signed(json, number);
}

/* As a decimal fraction without trailing zeros. */
HR_JSON_INLINE void hr_json_millionths(struct hr_json *json, const char *key, int64_t millionths)
{
    hr_json_begin_value(json, key);
    hr_json_put_millionths(json, millionths);
}

/* A value that is JSON already. */
HR_JSON_INLINE void hr_json_raw(struct hr_json *json, const char *key, struct hr_span value)
{
    hr_json_begin_value(json, key);
    hr_json_put_raw(json, value);
}

HR_JSON_INLINE void hr_json_bool(struct hr_json *json, const char *key, bool value)
{
    hr_json_raw(json, key, value ? HR_SPAN("true") : HR_SPAN("false"));
}

HR_JSON_INLINE void hr_json_null(struct hr_json *json, const char *key)
{
    hr_json_raw(json, key, HR_SPAN("null"));
}

#endif

#include <jansson.h>

#include "base/le.h"
#include "node/door/common/common.h"
#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"

#define VALUE_HEAP_BYTES 512 /* of a JSON object, or a string with its place in one */

/* --- building --- */

static json_t *of_scalar(const struct hr_doc *doc, hr_doc_node node)
{
    struct hr_span text = hr_doc_text(doc, node);
    bool flag = false;
    if (hr_doc_is_null(doc, node)) {
        return json_null();
    }
    if (hr_doc_is_plain(doc, node) && hr_yaml11_bool(text, &flag)) {
        return json_boolean(flag);
    }
    json_t *number = hr_doc_is_plain(doc, node) ? json_loadb(text.at, text.bytes, JSON_DECODE_ANY, NULL) : NULL;
    return number != NULL ? number : json_stringn(text.at, text.bytes);
}

/* jansson takes the length of a key only from 2.14 on, and Ubuntu 22.04 has 2.13. */
static int set_member(json_t *object, struct hr_span key, json_t *value)
{
    json_t *name = json_stringn(key.at, key.bytes);
    int result = json_object_set_new(object, json_string_value(name), value);
    json_decref(name);
    return result;
}

json_t *hr_envoy_metadata_of_doc(const struct hr_doc *doc, hr_doc_node node)
{
    enum hr_doc_kind kind = hr_doc_kind(doc, node);
    if (kind == HR_DOC_SCALAR) {
        return of_scalar(doc, node);
    }
    json_t *all = kind == HR_DOC_MAP ? json_object() : json_array();
    for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
        struct hr_span key = hr_doc_text(doc, item);
        json_t *value = hr_envoy_metadata_of_doc(doc, kind == HR_DOC_MAP ? hr_doc_value(doc, item) : item);
        (void)(kind == HR_DOC_MAP ? set_member(all, key, value) : json_array_append_new(all, value));
    }
    return all;
}

/* Envoy takes a response with a string that is not UTF-8 for an outage, so a client's bytes are made valid first. */
static json_t *of_descriptor(const struct hr_envoy_descriptor *descriptor)
{
    json_t *entries = json_array();
    for (size_t i = 0; i < descriptor->entry_count; i++) {
        char key_room[HR_ATTRIBUTE_VALUE_BYTES_MAX], value_room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
        struct hr_span key = hr_attribute_text(descriptor->entries[i].key, key_room);
        struct hr_span value = hr_attribute_text(descriptor->entries[i].value, value_room);
        (void)json_array_append_new(entries, json_pack("s%++%", key.at, key.bytes, "=", value.at, value.bytes));
    }
    json_t *hits = descriptor->has_hits ? json_real((double)descriptor->hits) : NULL;
    return json_pack("{s:o*, s:o*}", "entries", entries, "hitsAddend", hits);
}

json_t *hr_envoy_metadata_of_request(const struct hr_envoy_request *request)
{
    json_t *descriptors = json_array(), *hits = request->hits == 0 ? NULL : json_integer(request->hits);
    for (size_t i = 0; i < request->descriptor_count; i++) {
        (void)json_array_append_new(descriptors, of_descriptor(&request->descriptors[i]));
    }
    return json_pack("{s:o*, s:o*, s:o*}", "domain", json_stringn(request->domain.at, request->domain.bytes),
                     "descriptors", descriptors, "hitsAddend", hits);
}

size_t hr_envoy_metadata_bytes(const struct hr_envoy_request *request)
{
    size_t bytes = request->domain.bytes;
    for (size_t i = 0; i < request->descriptor_count; i++) {
        bytes += VALUE_HEAP_BYTES + request->descriptors[i].entry_count * 2 * HR_ATTRIBUTE_VALUE_BYTES_MAX;
    }
    return bytes;
}

json_t *hr_envoy_metadata_with(json_t *metadata, const char *key, struct hr_span text)
{
    if (metadata == NULL) {
        metadata = json_object();
    }
    (void)json_object_set_new(metadata, key, json_stringn(text.at, text.bytes));
    return metadata;
}

json_t *hr_envoy_metadata_share(json_t *metadata)
{
    return json_incref(metadata);
}

void hr_envoy_metadata_free(json_t *metadata)
{
    json_decref(metadata);
}

void hr_envoy_metadata_merge(json_t *response, const json_t *descriptor)
{
    json_t *copy = json_pack("{s:o}", "metadata", json_deep_copy(descriptor));
    (void)json_object_update_recursive(response, copy);
    json_decref(copy);
}

/* --- as protobuf --- */

enum wire_type { VARINT = 0, FIXED64 = 1, SIZED = 2 };
enum value_field { NULL_VALUE = 1, NUMBER_VALUE, STRING_VALUE, BOOL_VALUE, STRUCT_VALUE, LIST_VALUE };

#define LENGTH_BYTES 4

static void pack_tag(struct hr_packer *out, unsigned field, enum wire_type type)
{
    hr_pack_byte(out, (uint8_t)(field << 3 | type));
}

/* A varint may be padded, so a length has a fixed size and is filled in afterwards. */
static size_t begin_sized(struct hr_packer *out, unsigned field)
{
    pack_tag(out, field, SIZED);
    hr_pack_raw(out, "\0\0\0", LENGTH_BYTES);
    return out->wanted;
}

static void end_sized(struct hr_packer *out, size_t start)
{
    size_t bytes = out->wanted - start;
    for (size_t i = 0; i < LENGTH_BYTES && hr_packer_fits(out); i++, bytes >>= 7) {
        out->at[start - LENGTH_BYTES + i] = (char)((bytes & 0x7f) | (i + 1 < LENGTH_BYTES ? 0x80 : 0));
    }
}

static void pack_string(struct hr_packer *out, unsigned field, const char *text, size_t bytes)
{
    size_t start = begin_sized(out, field);
    hr_pack_raw(out, text, bytes);
    end_sized(out, start);
}

static void pack_number(struct hr_packer *out, double number)
{
    uint8_t bytes[sizeof(number)];
    uint64_t bits;
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    memcpy(&bits, &number, sizeof(bits));
    hr_le_write_u64(&writer, bits);
    pack_tag(out, NUMBER_VALUE, FIXED64);
    hr_pack_raw(out, (const char *)bytes, sizeof(bytes));
}

/* No deeper than the doc that it was read from. */
static void pack_value(struct hr_packer *out, unsigned field, json_t *value)
{
    size_t start = begin_sized(out, field);
    if (json_is_object(value)) {
        hr_envoy_metadata_pack(value, STRUCT_VALUE, out);
    } else if (json_is_array(value)) {
        size_t list = begin_sized(out, LIST_VALUE);
        for (size_t i = 0; i < json_array_size(value); i++) {
            pack_value(out, 1, json_array_get(value, i));
        }
        end_sized(out, list);
    } else if (json_is_string(value)) {
        pack_string(out, STRING_VALUE, json_string_value(value), json_string_length(value));
    } else if (json_is_number(value)) {
        pack_number(out, json_number_value(value));
    } else {
        pack_tag(out, json_is_null(value) ? NULL_VALUE : BOOL_VALUE, VARINT);
        hr_pack_byte(out, json_is_true(value));
    }
    end_sized(out, start);
}

void hr_envoy_metadata_pack(json_t *metadata, uint8_t field, struct hr_packer *out)
{
    size_t start = begin_sized(out, field);
    for (void *pair = json_object_iter(metadata); pair != NULL; pair = json_object_iter_next(metadata, pair)) {
        size_t entry = begin_sized(out, 1);
        pack_string(out, 1, json_object_iter_key(pair), strlen(json_object_iter_key(pair)));
        pack_value(out, 2, json_object_iter_value(pair));
        end_sized(out, entry);
    }
    end_sized(out, start);
}

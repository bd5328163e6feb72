#include "clients/c/request_msgpack.h"

#include <msgpack.h>
#include <string.h>

/* It never fails, so the packer's results are not looked at: the buffer remembers a failure. */
static int append(void *buffer, const char *data, size_t size)
{
    hrc_buffer_append(buffer, data, size);
    return 0;
}

static msgpack_packer begin(struct hrc_buffer *out)
{
    hrc_buffer_clear(out);
    return (msgpack_packer){.data = out, .callback = append};
}

static void pack_text(msgpack_packer *packer, const char *text)
{
    msgpack_pack_str_with_body(packer, text, strlen(text));
}

static void pack_number_pair(msgpack_packer *packer, const char *key, uint64_t number)
{
    pack_text(packer, key);
    msgpack_pack_uint64(packer, number);
}

static void pack_attributes(msgpack_packer *packer, const struct headroom_request *request)
{
    size_t count = 0;
    for (size_t i = 0; i < request->attribute_count; i++) {
        count += request->attributes[i].value != NULL;
    }
    pack_text(packer, "attributes");
    if (count == 0) {
        /* Rules and limits without a key still apply, but nodes refuse an empty map. */
        msgpack_pack_map(packer, 1);
        pack_text(packer, "no_attributes");
        pack_text(packer, "true");
        return;
    }
    msgpack_pack_map(packer, count);
    for (size_t i = 0; i < request->attribute_count; i++) {
        if (request->attributes[i].value != NULL) {
            pack_text(packer, request->attributes[i].name);
            pack_text(packer, request->attributes[i].value);
        }
    }
}

static void pack_limits(msgpack_packer *packer, const struct headroom_request *request)
{
    pack_text(packer, "limits");
    msgpack_pack_array(packer, request->limit_count);
    for (size_t i = 0; i < request->limit_count; i++) {
        pack_text(packer, request->limits[i]);
    }
}

static void pack_status(msgpack_packer *packer, int status)
{
    pack_text(packer, "status");
    if (status == HEADROOM_REPORT_TIMEOUT) {
        pack_text(packer, "timeout");
    } else {
        msgpack_pack_int(packer, status);
    }
}

void hrc_encode_params(struct hrc_buffer *out, const struct hrc_params *params)
{
    msgpack_packer packer = begin(out);
    int optional = (params->request->limit_count > 0) + (params->age_ms > 0) + (params->id.size > 0) +
                   (params->id_ttl_ms > 0) + params->peek + (params->max_wait_ms > 0) + (params->status != NULL);
    msgpack_pack_map(&packer, 2 + (size_t)optional);
    pack_attributes(&packer, params->request);
    pack_number_pair(&packer, "cost", params->cost);
    if (params->request->limit_count > 0) {
        pack_limits(&packer, params->request);
    }
    if (params->age_ms > 0) {
        pack_number_pair(&packer, "age_ms", params->age_ms);
    }
    if (params->max_wait_ms > 0) {
        pack_number_pair(&packer, "max_wait_ms", params->max_wait_ms);
    }
    if (params->id.size > 0) {
        pack_text(&packer, "id");
        msgpack_pack_bin_with_body(&packer, params->id.data, params->id.size);
    }
    if (params->id_ttl_ms > 0) {
        pack_number_pair(&packer, "id_ttl_ms", params->id_ttl_ms);
    }
    if (params->peek) {
        pack_text(&packer, "peek");
        msgpack_pack_true(&packer);
    }
    if (params->status != NULL) {
        pack_status(&packer, *params->status);
    }
}

void hrc_encode_report(struct hrc_buffer *out, const struct headroom_request *request, int status)
{
    msgpack_packer packer = begin(out);
    msgpack_pack_map(&packer, 2);
    pack_attributes(&packer, request);
    pack_status(&packer, status);
}

void hrc_encode_usage(struct hrc_buffer *out, const struct headroom_request *request)
{
    msgpack_packer packer = begin(out);
    msgpack_pack_map(&packer, request->limit_count > 0 ? 2 : 1);
    pack_attributes(&packer, request);
    if (request->limit_count > 0) {
        pack_limits(&packer, request);
    }
}

void hrc_encode_pair(struct hrc_buffer *out, const char *key, const char *value)
{
    msgpack_packer packer = begin(out);
    msgpack_pack_map(&packer, 1);
    pack_text(&packer, key);
    pack_text(&packer, value);
}

void hrc_encode_request(struct hrc_buffer *out, uint32_t msgid, const char *method, struct headroom_bytes params)
{
    msgpack_packer packer = begin(out);
    msgpack_pack_array(&packer, 4);
    msgpack_pack_uint8(&packer, 0);
    msgpack_pack_uint32(&packer, msgid);
    pack_text(&packer, method);
    msgpack_pack_array(&packer, 1);
    if (params.size > 0) {
        hrc_buffer_append(out, params.data, params.size);
    } else {
        msgpack_pack_map(&packer, 0);
    }
}

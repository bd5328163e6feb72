#include "rpc/api/message.h"

#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/unpack.h"

/* Containers around the params' one map. */
#define CONTAINERS_AROUND 2

/* [type, ...: the head of any envelope. */
static enum hr_err read_type(struct hr_unpacker *in, uint32_t *ret_count, uint64_t *ret_type)
{
    if (hr_unpack_array(in, ret_count) != HR_OK || hr_unpack_whole(in, ret_type) != HR_OK) {
        return HR_E_INVALID;
    }
    return *ret_type <= HR_MESSAGE_NOTIFICATION ? HR_OK : HR_E_INVALID;
}

static enum hr_err read_msgid(struct hr_unpacker *in, uint64_t *ret_msgid)
{
    uint64_t msgid;
    if (hr_unpack_whole(in, &msgid) != HR_OK || msgid > HR_MSGID_MAX) {
        return HR_E_INVALID;
    }
    *ret_msgid = msgid;
    return HR_OK;
}

/* The params' one map, or what is wrong. */
static const char *read_params(struct hr_unpacker *in, struct hr_span *ret_params)
{
    uint32_t count = 0;
    enum hr_kind kind;
    if (hr_unpack_nil(in) != HR_OK && (hr_unpack_array(in, &count) != HR_OK || count > 1)) {
        return "params must be an array holding one map";
    }
    if (count == 0 || hr_unpack_nil(in) == HR_OK) {
        *ret_params = HR_SPAN("\x80"); /* libraries call a method that takes nothing with [], [nil] or nil */
        return NULL;
    }
    if (hr_unpack_peek(in, &kind) != HR_OK || kind != HR_KIND_MAP) {
        return "params must be an array holding one map";
    }
    *ret_params = in->left; /* it is the frame's last value, and where that ends is known */
    return NULL;
}

static const char *read_call(struct hr_unpacker *in, struct hr_message *message)
{
    if (hr_unpack_text(in, &message->method) != HR_OK) {
        return "method must be text";
    }
    return read_params(in, &message->params);
}

static enum hr_err read_request(struct hr_unpacker *in, uint32_t count, struct hr_message *message)
{
    if (read_msgid(in, &message->msgid) != HR_OK) {
        return HR_E_INVALID;
    }
    message->fault = count == 4 ? read_call(in, message) : "a request must be [0, msgid, method, params]";
    return HR_OK;
}

static enum hr_err read_response(struct hr_unpacker *in, uint32_t count, struct hr_message *message)
{
    if (count != 4 || read_msgid(in, &message->msgid) != HR_OK || hr_unpack_skip(in, &message->error) != HR_OK) {
        return HR_E_INVALID;
    }
    message->result = in->left; /* the frame's last value */
    return HR_OK;
}

static void read_notification(struct hr_unpacker *in, uint32_t count, struct hr_message *message)
{
    if (count != 3 || read_call(in, message) != NULL) {
        message->method = message->params = HR_SPAN("");
    }
}

enum hr_err hr_message_decode(struct hr_span frame, struct hr_message *ret_message)
{
    struct hr_unpacker in = {frame};
    uint32_t count;
    uint64_t type;
    if (read_type(&in, &count, &type) != HR_OK) {
        return HR_E_INVALID;
    }
    struct hr_message message = {.kind = (enum hr_message_kind)type};
    enum hr_err err = HR_OK;
    switch (message.kind) {
    case HR_MESSAGE_REQUEST:
        err = read_request(&in, count, &message);
        break;
    case HR_MESSAGE_RESPONSE:
        err = read_response(&in, count, &message);
        break;
    case HR_MESSAGE_NOTIFICATION:
        read_notification(&in, count, &message);
        break;
    }
    if (err == HR_OK) {
        *ret_message = message;
    }
    return err;
}

static size_t map_bytes(struct hr_span rest, const struct hr_template *template, hr_fit *ret_fit)
{
    *ret_fit = HR_FIT_UNKNOWN;
    size_t bytes = template == NULL ? 0 : hr_template_match(template, rest, ret_fit);
    return bytes > 0 ? bytes : hr_frame_plain_bytes(rest, HR_NESTING_MAX - CONTAINERS_AROUND);
}

/* What stands between a check's msgid and its map. */
#define CHECK_WORDS \
    "\xa5"          \
    "check\x91"

/* A check's head, as most write it: what read_type and read_request would find. False: they are to be asked. */
static inline bool read_check_head(struct hr_unpacker *in, uint64_t *ret_msgid)
{
    const struct hr_span words = HR_SPAN(CHECK_WORDS);
    if (in->left.bytes < 2 || !HR_SPAN_IS(in->left, "\x94\x00")) {
        return false;
    }
    hr_unpack_step(in, 2);
    if (read_msgid(in, ret_msgid) != HR_OK || in->left.bytes <= words.bytes || !HR_SPAN_IS(in->left, CHECK_WORDS) ||
        ((uint8_t)in->left.at[words.bytes] & 0xf0) != 0x80) {
        return false;
    }
    hr_unpack_step(in, words.bytes);
    return true;
}

size_t hr_message_read_check(struct hr_span arrived, const struct hr_template *template,
                             struct hr_check_call *ret_check)
{
    struct hr_unpacker in = {arrived};
    if (!read_check_head(&in, &ret_check->msgid)) {
        return 0;
    }
    size_t bytes = hr_template_match(template, in.left, &ret_check->fit);
    ret_check->params.at = in.left.at;
    ret_check->params.bytes = bytes;
    return bytes == 0 ? 0 : (size_t)(in.left.at - arrived.at) + bytes;
}

static bool read_any_head(struct hr_unpacker *in, uint32_t count, struct hr_message *message)
{
    return read_request(in, count, message) == HR_OK && message->fault == NULL &&
           message->params.at == in->left.at; /* it lies elsewhere where params were left out */
}

/* One whose map has one text or bin, however long, under one key: so nodes send each other packets. */
static bool read_plain_notification(struct hr_unpacker *in, uint32_t count, struct hr_message *message)
{
    struct hr_span key, value;
    if (count != 3 || read_call(in, message) != NULL || message->params.at != in->left.at) {
        return false; /* params that were left out lie elsewhere, and what comes next is another message */
    }
    if (hr_unpack_map(in, &count) != HR_OK || count != 1 || hr_unpack_text(in, &key) != HR_OK ||
        hr_unpack_text(in, &value) != HR_OK) {
        return false;
    }
    message->kind = HR_MESSAGE_NOTIFICATION;
    message->params.bytes -= in->left.bytes;
    return true;
}

bool hr_message_read_plain(struct hr_span arrived, const struct hr_template *template, struct hr_message *ret_message,
                           size_t *ret_bytes)
{
    struct hr_unpacker in = {arrived};
    if (read_check_head(&in, &ret_message->msgid)) {
        ret_message->method = HR_SPAN("check");
        ret_message->fault = NULL;
        ret_message->params = in.left;
    } else {
        uint32_t count;
        uint64_t type;
        in.left = arrived;
        if (read_type(&in, &count, &type) != HR_OK) {
            return false;
        }
        if (type == HR_MESSAGE_NOTIFICATION) {
            bool is_plain = read_plain_notification(&in, count, ret_message);
            *ret_bytes = (size_t)(in.left.at - arrived.at);
            return is_plain;
        }
        if (type != HR_MESSAGE_REQUEST || !read_any_head(&in, count, ret_message)) {
            return false;
        }
    }
    ret_message->kind = HR_MESSAGE_REQUEST;
    ret_message->params.bytes = map_bytes(in.left, template, &ret_message->fit);
    *ret_bytes = (size_t)(in.left.at - arrived.at) + ret_message->params.bytes;
    return ret_message->params.bytes > 0;
}

bool hr_message_find_msgid(struct hr_span beginning, uint64_t *ret_msgid)
{
    struct hr_unpacker in = {beginning};
    struct hr_head head;
    uint64_t type;
    /* The array's count cannot be held against the bytes, as they are only its beginning. It is not used either. */
    if (hr_head_read(beginning, &head) != HR_OK || head.kind != HR_KIND_ARRAY) {
        return false;
    }
    in.left = (struct hr_span){beginning.at + head.bytes, beginning.bytes - head.bytes};
    return hr_unpack_whole(&in, &type) == HR_OK && type == HR_MESSAGE_REQUEST && read_msgid(&in, ret_msgid) == HR_OK;
}

void hr_pack_request_head(struct hr_packer *packer, uint64_t msgid, struct hr_span method)
{
    hr_pack_raw(packer, "\x94\x00", 2);
    hr_pack_whole(packer, msgid);
    hr_pack_text(packer, method);
    hr_pack_array(packer, 1);
}

/* A client counts its msgids up, so that most take four bytes: they are written with all around them at once. */
static void pack_result_head_of_four(struct hr_packer *packer, uint32_t msgid)
{
    const char head[] = {(char)0x94,         1,           (char)0xce, (char)(msgid >> 24), (char)(msgid >> 16),
                         (char)(msgid >> 8), (char)msgid, (char)0xc0};
    hr_pack_raw(packer, head, sizeof(head));
}

void hr_pack_result_head(struct hr_packer *packer, uint64_t msgid)
{
    if (msgid > UINT16_MAX && msgid <= UINT32_MAX) {
        pack_result_head_of_four(packer, (uint32_t)msgid);
        return;
    }
    hr_pack_raw(packer, "\x94\x01", 2);
    hr_pack_whole(packer, msgid);
    hr_pack_nil(packer);
}

/* `CODE: message` */
static void pack_words(struct hr_packer *packer, const struct hr_fault *fault)
{
    char text[HR_CODE_BYTES_MAX + 2 + HR_FAULT_BYTES_MAX];
    struct hr_span code = hr_code_name(fault->code);
    struct hr_packer words = {.at = text, .room = sizeof(text)};
    hr_pack_raw(&words, code.at, code.bytes);
    hr_pack_raw(&words, ": ", 2);
    hr_pack_raw(&words, fault->text, fault->bytes);
    hr_pack_text(packer, hr_packer_bytes(&words));
}

void hr_pack_error(struct hr_packer *packer, uint64_t msgid, const struct hr_fault *fault)
{
    hr_pack_raw(packer, "\x94\x01", 2);
    hr_pack_whole(packer, msgid);
    pack_words(packer, fault);
    hr_pack_nil(packer);
}

void hr_pack_overloaded(struct hr_packer *packer, uint64_t msgid)
{
    hr_pack_raw(packer, "\x94\x01", 2);
    hr_pack_whole(packer, msgid);
    hr_pack_text(packer, HR_SPAN("RESOURCE_EXHAUSTED: " HR_OVERLOADED_TEXT));
    hr_pack_nil(packer);
}

void hr_pack_refusal(struct hr_packer *packer, const struct hr_fault *fault)
{
    hr_pack_map(packer, 1);
    hr_pack_text(packer, HR_SPAN("error"));
    pack_words(packer, fault);
}

bool hr_unpack_error(struct hr_span error, struct hr_fault *ret_fault)
{
    struct hr_unpacker in = {error};
    struct hr_span text;
    if (hr_unpack_nil(&in) == HR_OK) {
        return false;
    }
    if (hr_unpack_text(&in, &text) != HR_OK) {
        hr_fault_set(ret_fault, HR_CODE_INTERNAL, "the node's error is not a string");
        return true;
    }
    const char *colon = text.bytes > 0 ? memchr(text.at, ':', text.bytes) : NULL;
    size_t code_bytes = colon != NULL ? (size_t)(colon - text.at) : 0;
    hr_fault_begin(ret_fault, HR_CODE_INTERNAL);
    if (hr_code_find((struct hr_span){text.at, code_bytes}, &ret_fault->code)) {
        size_t begin = code_bytes + 1;
        begin += begin < text.bytes && text.at[begin] == ' ';
        text = (struct hr_span){text.at + begin, text.bytes - begin};
    }
    hr_fault_add_text(ret_fault, text);
    return true;
}

/* Feeds arbitrary bytes to the decoders of the messages by which nodes decide together. What one accepts must encode to
 * the same bytes again. The input: which message, and its body. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "region/routing/call_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define OUT_BYTES (1U << 20)

static void require_same(const struct hr_le_writer *out, struct hr_span body)
{
    if (out->failed || out->used != body.bytes || memcmp(out->at, body.at, body.bytes) != 0) {
        abort();
    }
}

/* A text in one piece. */
static struct hr_span whole(const struct hr_pieces *text)
{
    static char at[HR_CALL_ANSWER_BYTES_MAX];
    hr_pieces_copy(text, at);
    return (struct hr_span){at, hr_pieces_bytes(text)};
}

static bool again_calls(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_le_reader in;
    struct hr_wire_call call;
    struct hr_wire_age age = {0, 0};
    struct hr_delta_coding read, written;
    struct hr_pieces text;
    enum hr_err err = hr_wire_open_calls(body, &in, &age);
    hr_delta_coding_begin(&read);
    hr_delta_coding_begin(&written);
    hr_wire_begin_calls(out, age);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_call(&in, &read, &call, &text);
        if (err == HR_OK) {
            hr_wire_put_call(out, &written, &call, whole(&text));
        }
    }
    return err == HR_OK;
}

static bool again_answers(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_le_reader in;
    struct hr_wire_answer answer;
    struct hr_delta_coding read, written;
    struct hr_pieces text;
    enum hr_err err = hr_wire_open(body, &in);
    hr_delta_coding_begin(&read);
    hr_delta_coding_begin(&written);
    hr_wire_begin(out);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_answer(&in, &read, &answer, &text);
        if (err == HR_OK) {
            hr_wire_put_answer(out, &written, &answer, whole(&text));
        }
    }
    return err == HR_OK;
}

static bool again_hold(struct hr_span body, struct hr_le_writer *out)
{
    static struct hr_wire_hold hold;
    bool is_read = hr_wire_get_hold(body, &hold) == HR_OK;
    if (is_read) {
        hr_wire_put_hold(out, &hold);
    }
    return is_read;
}

static bool again_held(struct hr_span body, struct hr_le_writer *out)
{
    static struct hr_wire_held held;
    bool is_read = hr_wire_get_held(body, &held) == HR_OK;
    if (is_read) {
        hr_wire_put_held(out, &held);
    }
    return is_read;
}

static bool again_settle(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_wire_outcome outcome;
    bool is_read = hr_wire_get_outcome(body, &outcome) == HR_OK;
    if (is_read) {
        hr_wire_put_outcome(out, &outcome);
    }
    return is_read;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static bool (*const again[])(struct hr_span body, struct hr_le_writer *out) = {
        again_calls, again_answers, again_hold, again_held, again_settle,
    };
    static uint8_t written[OUT_BYTES];
    if (bytes < 1 || bytes > OUT_BYTES) {
        return 0;
    }
    struct hr_le_writer out = hr_le_writer_of(written, sizeof(written));
    const struct hr_span body = {(const char *)data + 1, bytes - 1};
    if (again[data[0] % (sizeof(again) / sizeof(again[0]))](body, &out)) {
        require_same(&out, body);
    }
    return 0;
}

/* The load client's codecs: each finds the answers in what arrives, however it was cut into pieces. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "bench/codec.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define ANSWERS_MAX 4

/* A span in a table. */
#define ROW(literal) {(literal), sizeof(literal) - 1}

#define RPC_REQUEST            \
    "\x94\x00\xce\0\0\0\0\xa5" \
    "check\x91\x80"
#define GRPC_REQUEST         \
    "\0\0\1\1\4\0\0\0\1\x83" \
    "\0\0\2\0\1\0\0\0\1xx"

struct seen {
    uint32_t answers, replies;
    size_t reply_bytes;
    uint32_t numbers[ANSWERS_MAX];
    bool errors[ANSWERS_MAX];
};

struct row {
    const char *name;
    struct hr_span request, arrives;
    struct seen seen;
};

static const struct row rows[] = {
    {"fixed:3", ROW("k"), ROW("abcdefghi"), {.answers = 3, .numbers = {0, 1, 2}}},
    {"rpc",
     ROW(RPC_REQUEST),
     ROW("\x94\1\7\xc0\x81\xa1"
         "a\xc3"
         "\x94\1\xcd\1\0\xa4"
         "X: y\xc0"),
     {.answers = 2, .numbers = {7, 256}, .errors = {false, true}}},
    /* The same result again; and once more, behind an error. */
    {"rpc",
     ROW(RPC_REQUEST),
     ROW("\x94\1\7\xc0\x91\1"
         "\x94\1\xcd\1\0\xc0\x91\1"
         "\x94\1\3\xa1X\x91\1"
         "\x94\1\4\xc0\x91\xcc\1"),
     {.answers = 4, .numbers = {7, 256, 3, 4}, .errors = {false, false, true, false}}},
    {"resp",
     ROW("k"),
     ROW(":5\r\n"
         "*3\r\n:1\r\n$2\r\n\r\n\r\n$-1\r\n"
         "-ERR no\r\n"
         "*0\r\n"),
     {.answers = 4, .numbers = {0, 1, 2, 3}, .errors = {false, false, true, false}}},
    {"http",
     ROW("k"),
     ROW("HTTP/1.1 204 No Content\r\nRateLimit: a\r\n\r\n"
         "HTTP/1.1 429 Too Many\r\nContent-Length: 5\r\nRateLimit: a\r\n\r\n\r\n\r\nx"
         "HTTP/1.1 500\r\n\r\n"),
     {.answers = 3, .numbers = {0, 1, 2}, .errors = {false, false, true}}},
    /* Settings and a ping are acknowledged; the second stream brings no data, the third is reset. */
    {"grpc",
     ROW(GRPC_REQUEST),
     ROW("\0\0\0\4\0\0\0\0\0"
         "\0\0\0\4\1\0\0\0\0"
         "\0\0\x8\6\0\0\0\0\0"
         "12345678"
         "\0\0\1\1\4\0\0\0\1h"
         "\0\0\2\0\0\0\0\0\1dd"
         "\0\0\1\1\5\0\0\0\1t"
         "\0\0\1\1\5\0\0\0\3t"
         "\0\0\4\3\0\0\0\0\5"
         "eeee"),
     {.answers = 3, .replies = 2, .reply_bytes = 9 + 17, .numbers = {0, 1, 2}, .errors = {false, true, true}}},
};

static void take_all(struct codec_stream *wire, struct hr_span arrived, size_t *begin, struct seen *seen)
{
    struct codec_answer answer;
    size_t consumed;
    while (codec_take(wire, (struct hr_span){arrived.at + *begin, arrived.bytes - *begin}, &consumed, &answer) ==
           CODEC_TOOK) {
        *begin += consumed;
        seen->replies += answer.reply_bytes > 0;
        seen->reply_bytes += answer.reply_bytes;
        if (answer.is_answer) {
            assert_true(seen->answers < ANSWERS_MAX);
            seen->errors[seen->answers] = answer.is_error;
            seen->numbers[seen->answers++] = answer.number;
        }
    }
}

static bool is_same(const struct seen *a, const struct seen *b)
{
    return a->answers == b->answers && a->replies == b->replies && a->reply_bytes == b->reply_bytes &&
           memcmp(a->numbers, b->numbers, sizeof(a->numbers)) == 0 &&
           memcmp(a->errors, b->errors, sizeof(a->errors)) == 0;
}

/* What is seen when the bytes come in two pieces; the first one stands in memory of just its size. */
static void assert_seen(const struct row *row, size_t cut)
{
    static struct codec_stream wire;
    struct codec codec;
    struct seen seen = {.answers = 0};
    size_t begin = 0;
    char *piece = malloc(cut + 1);
    assert_non_null(piece);
    memcpy(piece, row->arrives.at, cut);
    assert_true(codec_init(&codec, row->name, row->request));
    codec_stream_init(&wire, &codec);
    take_all(&wire, (struct hr_span){piece, cut}, &begin, &seen);
    free(piece);
    take_all(&wire, row->arrives, &begin, &seen);
    if (!is_same(&seen, &row->seen) || begin != row->arrives.bytes) {
        fail_msg("%s, cut at %zu: %u answers, %zu of %zu bytes", row->name, cut, seen.answers, begin,
                 row->arrives.bytes);
    }
}

static void answers_are_the_same_however_they_were_cut(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        for (size_t cut = 0; cut <= rows[i].arrives.bytes; cut++) {
            assert_seen(&rows[i], cut);
        }
    }
}

static void a_request_gets_its_number_where_its_codec_has_it(void **state)
{
    static const struct {
        const char *name;
        struct hr_span request, sent; /* the latter as number 258 */
    } cases[] = {
        {"fixed:3", ROW("k"), ROW("k")},
        {"resp", ROW("k"), ROW("k")},
        {"rpc", ROW(RPC_REQUEST),
         ROW("\x94\x00\xce\0\0\1\2\xa5"
             "check\x91\x80")},
        {"grpc", ROW(GRPC_REQUEST),
         ROW("\0\0\1\1\4\0\0\2\5\x83"
             "\0\0\2\0\1\0\0\2\5xx")},
    };
    static struct codec_stream wire;
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct codec codec;
        char sent[64];
        assert_true(codec_init(&codec, cases[i].name, cases[i].request));
        codec_stream_init(&wire, &codec);
        memcpy(sent, cases[i].request.at, cases[i].request.bytes);
        assert_true(codec_number(&wire, sent, 258));
        if (memcmp(sent, cases[i].sent.at, cases[i].sent.bytes) != 0) {
            fail_msg("%s", cases[i].name);
        }
    }
}

static void a_peer_is_sent_no_more_than_its_window(void **state)
{
    static const char more[] = "\0\0\4\x8\0\0\0\0\0\0\0\0\2";
    static struct codec_stream wire;
    struct codec codec;
    struct codec_answer answer;
    char request[] = GRPC_REQUEST;
    size_t consumed;
    uint32_t sent = 0;
    (void)state;
    assert_true(codec_init(&codec, "grpc", HR_SPAN(GRPC_REQUEST)));
    codec_stream_init(&wire, &codec);
    while (codec_number(&wire, request, sent)) {
        sent++;
    }
    assert_int_equal(sent, 65535 / 2); /* each has two bytes of data */
    assert_int_equal(codec_take(&wire, HR_SPAN(more), &consumed, &answer), CODEC_TOOK);
    assert_false(answer.is_answer);
    assert_true(codec_number(&wire, request, sent));
    assert_false(codec_number(&wire, request, sent + 1));
}

static void what_is_no_request_or_no_answer_is_refused(void **state)
{
    static const struct {
        const char *name;
        struct hr_span request;
    } cases[] = {
        {"fixed:0", ROW("k")},
        {"tongs", ROW("k")},
        {"rpc", ROW("\x94\x00\x01\xa5"
                    "check\x91\x80")},
        {"grpc", ROW("\0\0\x9\0\1\0\0\0\1xx")},
    };
    static struct codec_stream wire;
    struct codec codec;
    struct codec_answer answer;
    size_t consumed;
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        if (codec_init(&codec, cases[i].name, cases[i].request)) {
            fail_msg("case %zu", i);
        }
    }
    assert_true(codec_init(&codec, "resp", HR_SPAN("k")));
    codec_stream_init(&wire, &codec);
    assert_int_equal(codec_take(&wire, HR_SPAN("HTTP/1.1 400 Bad Request\r\n"), &consumed, &answer), CODEC_BROKEN);
}

#define ALLOWED "\247allowed"
#define DEGRADED "\250degraded"
#define GRPC_HEAD "\0\0\1\1\4\0\0\0\1h"

static void a_refusal_is_told_from_a_decision_and_from_an_outage(void **state)
{
    static const struct {
        struct hr_span answer;
        enum codec_kind kind;
        enum codec_outcome outcome;
    } cases[] = {
        {ROW("\x94\1\7\xc0\x81" ALLOWED "\xc3"), CODEC_RPC, CODEC_ADMITTED},
        {ROW("\x94\1\xcd\1\0\xc0\x82" ALLOWED "\xc2" DEGRADED "\xc2"), CODEC_RPC, CODEC_DENIED},
        {ROW("\x94\1\7\xc0\x82" ALLOWED "\xc3" DEGRADED "\xc3"), CODEC_RPC, CODEC_ADMITTED_DEGRADED},
        {ROW("\x94\1\7\xc0\x82" DEGRADED "\xc3" ALLOWED "\xc2"), CODEC_RPC, CODEC_DENIED_DEGRADED},
        {ROW("\x94\1\7\xb5RESOURCE_EXHAUSTED: x\xc0"), CODEC_RPC, CODEC_REFUSED},
        {ROW("\x94\1\7\xaeUNAVAILABLE: x\xc0"), CODEC_RPC, CODEC_FAILED},
        {ROW("\x94\1\7\xc0\x80"), CODEC_RPC, CODEC_FAILED},
        {ROW("*2\r\n:1\r\n:0\r\n"), CODEC_RESP, CODEC_ADMITTED},
        {ROW("*2\r\n:0\r\n:1\r\n"), CODEC_RESP, CODEC_DENIED},
        {ROW("-ERR:1\r\n"), CODEC_RESP, CODEC_FAILED},
        {ROW("HTTP/1.1 200 OK\r\nRateLimit: a\r\n\r\n"), CODEC_HTTP, CODEC_ADMITTED},
        {ROW("HTTP/1.1 429 No\r\nRateLimit: a\r\n\r\n"), CODEC_HTTP, CODEC_DENIED},
        {ROW("HTTP/1.1 429 No\r\nRetry-After: 1\r\n\r\n"), CODEC_HTTP, CODEC_REFUSED},
        {ROW("HTTP/1.1 200 OK\r\n\r\n"), CODEC_HTTP, CODEC_FAILED}, /* the gateway has failed open */
        {ROW(GRPC_HEAD "\0\0\x9\0\0\0\0\0\1\0\0\0\0\4\xa\2\x10\x64"), CODEC_GRPC, CODEC_ADMITTED},
        {ROW(GRPC_HEAD "\0\0\xb\0\0\0\0\0\1\0\0\0\0\6\xa\4\x8\1\x10\x64"), CODEC_GRPC, CODEC_DENIED},
        {ROW(GRPC_HEAD "\0\0\xa\0\0\0\0\0\1\0\0\0\0\5\xa\3\x2a\1x"), CODEC_GRPC, CODEC_FAILED}, /* an error */
        {ROW(GRPC_HEAD "\0\0\7\0\0\0\0\0\1\0\0\0\0\2\xa\0"), CODEC_GRPC, CODEC_FAILED},
        {ROW(GRPC_HEAD), CODEC_GRPC, CODEC_FAILED},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        if (codec_outcome(&(struct codec){.kind = cases[i].kind}, cases[i].answer) != cases[i].outcome) {
            fail_msg("case %zu", i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(answers_are_the_same_however_they_were_cut),
        cmocka_unit_test(a_request_gets_its_number_where_its_codec_has_it),
        cmocka_unit_test(a_peer_is_sent_no_more_than_its_window),
        cmocka_unit_test(what_is_no_request_or_no_answer_is_refused),
        cmocka_unit_test(a_refusal_is_told_from_a_decision_and_from_an_outage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

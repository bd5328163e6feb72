/* The JSON writer, into a packer and to a stream: commas, nesting, escapes, numbers, and a buffer that is too small. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/text/json_stream.h"

typedef void (*write_fn)(struct hr_json *json);

static void assert_streamed(write_fn write, bool is_spaced, const char *want)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    assert_non_null(out);
    struct hr_json json = hr_json_stream(out);
    json.is_spaced = is_spaced;
    write(&json);
    assert_int_equal(fclose(out), 0);
    assert_string_equal(text, want);
    free(text);
}

/* A packer of any size counts the whole text and keeps within its room. */
static void assert_written(write_fn write, const char *want)
{
    assert_streamed(write, false, want);
    for (size_t room = 0; room <= strlen(want); room++) {
        char buffer[1024];
        memset(buffer, '#', sizeof(buffer));
        struct hr_packer packer = {.at = buffer, .room = room};
        write(&(struct hr_json){.packer = &packer});
        assert_int_equal(packer.wanted, strlen(want));
        assert_int_equal(buffer[room], '#');
        if (hr_packer_fits(&packer)) {
            assert_memory_equal(buffer, want, room);
        }
    }
}

static void write_nested(struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_begin_array_at(json, "a");
    hr_json_begin_object(json);
    hr_json_end_object(json);
    hr_json_begin_array(json);
    hr_json_end_array(json);
    hr_json_null(json, NULL);
    hr_json_end_array(json);
    hr_json_key(json, HR_SPAN("b\""));
    hr_json_begin_object(json);
    hr_json_bool(json, "c", true);
    hr_json_raw(json, "d", HR_SPAN("[1]"));
    hr_json_end_object(json);
    hr_json_name_key(json, HR_SPAN("e"));
    hr_json_name(json, NULL, HR_SPAN("f"));
    hr_json_end_object(json);
    hr_json_end_line(json);
    hr_json_bool(json, NULL, false);
    hr_json_end_line(json);
}

static void commas_stand_between_values(void **state)
{
    (void)state;
    assert_written(write_nested, "{\"a\":[{},[],null],\"b\\\"\":{\"c\":true,\"d\":[1]},\"e\":\"f\"}\nfalse\n");
    assert_streamed(write_nested, true,
                    "{\"a\": [{}, [], null], \"b\\\"\": {\"c\": true, \"d\": [1]}, \"e\": \"f\"}\nfalse\n");
}

static void write_texts(struct hr_json *json)
{
    hr_json_begin_array(json);
    hr_json_text(json, NULL, (struct hr_span){NULL, 0});
    hr_json_text(json, NULL, HR_SPAN("\"\\\n\0\x7f\xff\xc3\xa9"));
    hr_json_string(json, NULL, "a/b");
    hr_json_joined(json, NULL, (struct hr_span[]){HR_SPAN("a\t"), HR_SPAN(""), HR_SPAN("b")}, 3);
    hr_json_end_array(json);
}

static void texts_are_escaped(void **state)
{
    (void)state;
    assert_written(write_texts, "[\"\",\"\\\"\\\\\\n\\u0000\\u007f\\ufffd\xc3\xa9\",\"a/b\",\"a\\tb\"]");
}

static void write_numbers(struct hr_json *json)
{
    hr_json_begin_array(json);
    hr_json_whole(json, NULL, UINT64_MAX);
    hr_json_signed(json, NULL, INT64_MIN);
    hr_json_signed(json, NULL, 0);
    hr_json_millionths(json, NULL, -50000);
    hr_json_millionths(json, NULL, 2000000);
    hr_json_real(json, NULL, 1.5, 3);
    hr_json_real(json, NULL, (double)NAN, 0);
    hr_json_end_array(json);
}

static void numbers_are_exact(void **state)
{
    (void)state;
    assert_written(write_numbers, "[18446744073709551615,-9223372036854775808,0,-0.05,2,1.500,null]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commas_stand_between_values),
        cmocka_unit_test(texts_are_escaped),
        cmocka_unit_test(numbers_are_exact),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

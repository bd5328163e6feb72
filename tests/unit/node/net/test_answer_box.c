/* The answer box: each owner gets what is for it, in its order, whatever lies between. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "node/net/answer_box.h"

struct owner {
    struct hr_owed owed;
};

static void put(struct hr_answer_box *box, struct owner *owner, const char *answer)
{
    memcpy(box->at + box->bytes, answer, strlen(answer));
    hr_answer_box_add(box, &owner->owed, owner, strlen(answer));
}

static void expect(struct hr_answer_box *box, struct owner *owner, const char *answers)
{
    assert_int_not_equal(owner->owed.first, 0);
    const struct hr_answer_run *run = hr_answer_box_take(box, &owner->owed);
    assert_null(run->owner);
    assert_int_equal(run->to - run->from, strlen(answers));
    assert_memory_equal(box->at + run->from, answers, strlen(answers));
}

static void each_gets_its_own_in_order_and_what_lies_together_at_once(void **state)
{
    char buffer[64];
    struct hr_answer_box box = {.at = buffer};
    struct owner one = {{0, 0}}, two = {{0, 0}};
    (void)state;
    for (int round = 0; round < 2; round++) {
        put(&box, &one, "a");
        put(&box, &one, "bc");
        put(&box, &two, "X");
        put(&box, &one, "d");
        assert_int_equal(box.count, 3);
        assert_ptr_equal(box.runs[1].owner, &two);
        expect(&box, &one, "abc");
        expect(&box, &one, "d");
        assert_int_equal(one.owed.first, 0);
        put(&box, &one, "e"); /* what lies before it has been taken: it is a run of its own */
        expect(&box, &one, "e");
        expect(&box, &two, "X");
        hr_answer_box_empty(&box);
    }
}

static void who_is_gone_is_owed_nothing_and_others_are(void **state)
{
    char buffer[64];
    struct hr_answer_box box = {.at = buffer};
    struct owner one = {{0, 0}}, two = {{0, 0}};
    (void)state;
    put(&box, &one, "a");
    put(&box, &two, "X");
    put(&box, &one, "b");
    hr_answer_box_drop(&box, &one.owed);
    assert_null(box.runs[0].owner);
    assert_ptr_equal(box.runs[1].owner, &two);
    assert_null(box.runs[2].owner);
    assert_int_equal(one.owed.first, 0);
    expect(&box, &two, "X");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_gets_its_own_in_order_and_what_lies_together_at_once),
        cmocka_unit_test(who_is_gone_is_owed_nothing_and_others_are),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

#include "node/net/answer_box.h"

#include "base/assert.h"

void hr_answer_box_add(struct hr_answer_box *box, struct hr_owed *owed, void *owner, size_t bytes)
{
    hr_assert(box->count < HR_ANSWER_RUNS_MAX);
    size_t from = box->bytes;
    box->bytes += bytes;
    if (owed->last != 0 && owed->last == box->count) {
        box->runs[box->count - 1].to = box->bytes;
        return;
    }
    box->runs[box->count++] = (struct hr_answer_run){owner, from, box->bytes, 0};
    if (owed->last == 0) {
        owed->first = box->count;
    } else {
        box->runs[owed->last - 1].next = box->count;
    }
    owed->last = box->count;
}

const struct hr_answer_run *hr_answer_box_take(struct hr_answer_box *box, struct hr_owed *owed)
{
    hr_assert(owed->first != 0);
    struct hr_answer_run *run = &box->runs[owed->first - 1];
    run->owner = NULL;
    owed->first = run->next;
    if (run->next == 0) {
        owed->last = 0;
    }
    return run;
}

void hr_answer_box_drop(struct hr_answer_box *box, struct hr_owed *owed)
{
    while (owed->first != 0) {
        (void)hr_answer_box_take(box, owed);
    }
}

void hr_answer_box_empty(struct hr_answer_box *box)
{
    for (uint32_t i = 0; i < box->count; i++) {
        hr_assert(box->runs[i].owner == NULL);
    }
    box->bytes = 0;
    box->count = 0;
}

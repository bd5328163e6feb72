/* Answer box: one buffer that holds the answers to many connections until they are written.
 *
 * The answers of different owners may be interleaved. An owner's answers come out in order, as runs of adjacent bytes,
 * so that one vectored write can send them all.
 *
 * Thread: the owner's. Pure. Memory: the struct, and a buffer that is handed in. */
#ifndef HR_NODE_NET_ANSWER_BOX_H
#define HR_NODE_NET_ANSWER_BOX_H

#include <stddef.h>
#include <stdint.h>

#define HR_ANSWER_RUNS_MAX 512U

/* A run of answers to one owner: bytes [from, to) of the buffer. */
struct hr_answer_run {
    void *owner; /* NULL: the run was taken or dropped */
    size_t from, to;
    uint32_t next; /* of the same owner; 0: the last. Runs are numbered from 1 on */
};

struct hr_answer_box {
    char *at;     /* the buffer; borrowed */
    size_t bytes; /* in it */
    uint32_t count;
    struct hr_answer_run runs[HR_ANSWER_RUNS_MAX];
};

/* What the box has for one owner: its first and last run; 0: nothing. */
struct hr_owed {
    uint32_t first, last;
};

/* Assigns to the owner the bytes that were just written at the end of the box. The box must have a free run. O(1). */
void hr_answer_box_add(struct hr_answer_box *box, struct hr_owed *owed, void *owner, size_t bytes);

/* Takes out the owner's first run, whose bytes stay until the box is emptied. */
const struct hr_answer_run *hr_answer_box_take(struct hr_answer_box *box, struct hr_owed *owed);

/* Discards the owner's runs. */
void hr_answer_box_drop(struct hr_answer_box *box, struct hr_owed *owed);

/* Every run must have been taken or dropped. */
void hr_answer_box_empty(struct hr_answer_box *box);

#endif

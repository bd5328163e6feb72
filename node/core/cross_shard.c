#include "node/core/cross_shard.h"

#include <assert.h>
#include <stdalign.h>
#include <string.h>

static_assert(HR_CROSS_SHARD_MAX <= UINT16_MAX, "a slot is told in 16 bits");
static_assert(sizeof(struct hr_cross_request) == 32 && sizeof(struct hr_cross_request_answer) == 32,
              "both are as long as is said");
static_assert((HR_CROSS_SHARD_MAX & (HR_CROSS_SHARD_MAX - 1)) == 0, "positions in the ring wrap around");

void hr_cross_shard_init(struct hr_cross_shard *errands, uint32_t worker_count, struct hr_bump *bump)
{
    *errands = (struct hr_cross_shard){.worker_count = worker_count};
    errands->askers = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request_asker),
                                   alignof(struct hr_cross_request_asker));
    errands->params = hr_bump_take(bump, HR_CROSS_SHARD_MAX, HR_CROSS_REQUEST_PARAMS_BYTES_MAX, 64);
    errands->free_slots = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(uint16_t), alignof(uint16_t));
    errands->done =
        hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(*errands->done), alignof(struct hr_cross_request_answer));
    for (uint32_t i = 0; i < worker_count; i++) {
        errands->others[i].asked =
            hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request), alignof(struct hr_cross_request));
        errands->others[i].answers = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request_answer),
                                                  alignof(struct hr_cross_request_answer));
    }
    while (errands->free_slots != NULL &&
           errands->free_count < HR_CROSS_SHARD_MAX) { /* slot 0 is the first to be taken */
        errands->free_slots[errands->free_count] = (uint16_t)(HR_CROSS_SHARD_MAX - 1 - errands->free_count);
        errands->free_count++;
    }
}

static char *params_of(const struct hr_cross_shard *errands, uint32_t slot)
{
    return errands->params + (size_t)slot * HR_CROSS_REQUEST_PARAMS_BYTES_MAX;
}

struct hr_cross_request_asker *hr_cross_shard_draft(struct hr_cross_shard *errands)
{
    return errands->free_count == 0 ? NULL : &errands->askers[errands->free_slots[errands->free_count - 1]];
}

static uint8_t count_asked(const struct hr_cross_request_asker *asker)
{
    uint8_t count = asker->count;
    for (unsigned own = asker->own; own != 0; own &= own - 1) {
        count--;
    }
    return count;
}

static void put_asked(struct hr_cross_shard *errands, uint32_t worker, const struct hr_cross_request_asker *asker,
                      uint16_t slot)
{
    struct hr_cross_request *asked = &errands->others[worker].asked[errands->others[worker].asked_count];
    uint8_t behind = asker->asked;
    errands->others[worker].asked_count += asker->asked;
    for (uint32_t i = 0; i < asker->count; i++) {
        if ((asker->own >> i & 1) == 0) {
            behind--;
            *asked++ = (struct hr_cross_request){.counter = asker->counters[i].id,
                                                 .name = asker->counters[i].name,
                                                 .cost = asker->cost,
                                                 .slot = slot,
                                                 .behind = behind,
                                                 .detail = asker->detail,
                                                 .is_denied = asker->is_denied};
        }
    }
}

bool hr_cross_shard_ask(struct hr_cross_shard *errands, uint32_t worker, struct hr_span params)
{
    uint16_t slot = errands->free_slots[errands->free_count - 1];
    struct hr_cross_request_asker *asker = &errands->askers[slot];
    asker->asked = count_asked(asker);
    if (errands->on_way + asker->asked > HR_CROSS_SHARD_MAX || params.bytes > HR_CROSS_REQUEST_PARAMS_BYTES_MAX) {
        return false;
    }
    errands->free_count--;
    errands->on_way += asker->asked;
    asker->params_bytes = (uint32_t)params.bytes;
    put_asked(errands, worker, asker, slot);
    memcpy(params_of(errands, slot), params.at, params.bytes);
    return true;
}

/* There is room: the other worker has so many counters on their way at most. */
struct hr_cross_request_answer *hr_cross_shard_answer(struct hr_cross_shard *errands, uint32_t worker, uint32_t count)
{
    uint32_t first = errands->others[worker].answer_count;
    assert(first + count <= HR_CROSS_SHARD_MAX);
    errands->others[worker].answer_count += count;
    return &errands->others[worker].answers[first];
}

bool hr_cross_shard_has_letter(const struct hr_cross_shard *errands)
{
    bool has = false;
    for (uint32_t i = 0; i < errands->worker_count; i++) {
        has |= errands->others[i].asked_count > 0 || errands->others[i].answer_count > 0;
    }
    return has;
}

bool hr_cross_shard_letter_to(struct hr_cross_shard *errands, uint32_t worker, enum hr_peer_message_kind *ret_kind,
                              struct hr_span *ret_body)
{
    uint32_t asked = errands->others[worker].asked_count, answered = errands->others[worker].answer_count;
    if (answered > 0) {
        *ret_kind = HR_PEER_MESSAGE_CROSS_SHARD_DONE;
        *ret_body = (struct hr_span){(const char *)errands->others[worker].answers,
                                     answered * sizeof(struct hr_cross_request_answer)};
        errands->others[worker].answer_count = 0;
    } else if (asked > 0) {
        *ret_kind = HR_PEER_MESSAGE_CROSS_SHARD;
        *ret_body =
            (struct hr_span){(const char *)errands->others[worker].asked, asked * sizeof(struct hr_cross_request)};
        errands->others[worker].asked_count = 0;
    }
    return answered > 0 || asked > 0;
}

bool hr_cross_shard_next_letter(struct hr_cross_shard *errands, uint32_t *ret_worker,
                                enum hr_peer_message_kind *ret_kind, struct hr_span *ret_body)
{
    for (uint32_t i = 0; i < errands->worker_count; i++) {
        if (hr_cross_shard_letter_to(errands, i, ret_kind, ret_body)) {
            *ret_worker = i;
            return true;
        }
    }
    return false;
}

void hr_cross_shard_take_answers(struct hr_cross_shard *errands, struct hr_span body)
{
    for (size_t at = 0; at < body.bytes; at += sizeof(*errands->done)) {
        assert(errands->done_count < HR_CROSS_SHARD_MAX);
        uint32_t place = (errands->first_done + errands->done_count++) % HR_CROSS_SHARD_MAX;
        memcpy(&errands->done[place], body.at + at, sizeof(*errands->done));
        __builtin_prefetch(&errands->askers[errands->done[place].slot]);
    }
}

static const struct hr_cross_request_answer *pop_answer(struct hr_cross_shard *errands)
{
    uint32_t place = errands->first_done;
    errands->first_done = (place + 1) % HR_CROSS_SHARD_MAX;
    errands->done_count--;
    return &errands->done[place];
}

/* Returns whether all of them allow it. */
static bool take_rows(struct hr_cross_shard *errands, const struct hr_cross_request_answer *answer,
                      struct hr_cross_request_asker *asker)
{
    bool allowed = true;
    for (uint32_t i = 0; i < asker->count; i++) {
        if ((asker->own >> i & 1) == 0) {
            asker->rows[i] = (struct hr_cross_request_row){answer->allowed, answer->retry_after_ms, answer->remaining,
                                                           answer->reset_after_ms};
            answer = answer->behind > 0 ? pop_answer(errands) : answer;
        }
        allowed &= asker->rows[i].allowed;
    }
    return allowed;
}

bool hr_cross_shard_next_done(struct hr_cross_shard *errands, struct hr_cross_request_done *ret_done)
{
    if (errands->done_count == 0) {
        return false;
    }
    const struct hr_cross_request_answer *answer = pop_answer(errands);
    struct hr_cross_request_asker *asker = &errands->askers[answer->slot];
    bool is_all_said = answer->allowed && answer->behind == 0 && !asker->detail && !asker->is_denied;
    *ret_done = (struct hr_cross_request_done){.asker = asker,
                                               .params = {params_of(errands, answer->slot), asker->params_bytes},
                                               .is_decided = answer->is_decided,
                                               .allowed = is_all_said || take_rows(errands, answer, asker)};
    errands->on_way -= asker->asked;
    errands->free_slots[errands->free_count++] = answer->slot;
    return true;
}

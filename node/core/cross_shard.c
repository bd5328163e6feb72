#include "node/core/cross_shard.h"

#include <string.h>

#include "base/assert.h"

static_assert(HR_CROSS_SHARD_MAX <= UINT16_MAX, "a slot fits in 16 bits");
static_assert(sizeof(struct hr_cross_request) == 32 && sizeof(struct hr_cross_request_answer) == 32,
              "a request and an answer take 32 bytes");
static_assert((HR_CROSS_SHARD_MAX & (HR_CROSS_SHARD_MAX - 1)) == 0, "positions in the ring wrap around");

void hr_cross_shard_init(struct hr_cross_shard *cross_shard, uint32_t worker_count, struct hr_bump *bump)
{
    *cross_shard = (struct hr_cross_shard){.worker_count = worker_count};
    cross_shard->askers = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request_asker),
                                       alignof(struct hr_cross_request_asker));
    cross_shard->params = hr_bump_take(bump, HR_CROSS_SHARD_MAX, HR_CROSS_REQUEST_PARAMS_BYTES_MAX, 64);
    cross_shard->free_slots = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(uint16_t), alignof(uint16_t));
    cross_shard->done =
        hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(*cross_shard->done), alignof(struct hr_cross_request_answer));
    for (uint32_t i = 0; i < worker_count; i++) {
        cross_shard->others[i].asked =
            hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request), alignof(struct hr_cross_request));
        cross_shard->others[i].answers = hr_bump_take(bump, HR_CROSS_SHARD_MAX, sizeof(struct hr_cross_request_answer),
                                                      alignof(struct hr_cross_request_answer));
    }
    while (cross_shard->free_slots != NULL &&
           cross_shard->free_count < HR_CROSS_SHARD_MAX) { /* slot 0 is taken first */
        cross_shard->free_slots[cross_shard->free_count] = (uint16_t)(HR_CROSS_SHARD_MAX - 1 - cross_shard->free_count);
        cross_shard->free_count++;
    }
}

static char *params_of(const struct hr_cross_shard *cross_shard, uint32_t slot)
{
    return cross_shard->params + (size_t)slot * HR_CROSS_REQUEST_PARAMS_BYTES_MAX;
}

struct hr_cross_request_asker *hr_cross_shard_draft(struct hr_cross_shard *cross_shard)
{
    return cross_shard->free_count == 0 ? NULL
                                        : &cross_shard->askers[cross_shard->free_slots[cross_shard->free_count - 1]];
}

static bool sends_id(const struct hr_cross_request_asker *asker)
{
    return asker->form.id_ttl_ms != 0 && !asker->has_claim;
}

static uint8_t count_asked(const struct hr_cross_request_asker *asker)
{
    uint8_t count = asker->count + sends_id(asker);
    for (unsigned own = asker->own; own != 0; own &= own - 1) {
        count--;
    }
    return count;
}

static void put_asked(struct hr_cross_shard *cross_shard, uint32_t worker, const struct hr_cross_request_asker *asker,
                      uint16_t slot)
{
    struct hr_cross_request *asked = &cross_shard->others[worker].asked[cross_shard->others[worker].asked_count];
    uint8_t behind = asker->asked;
    cross_shard->others[worker].asked_count += asker->asked;
    if (sends_id(asker)) {
        behind--;
        *asked++ = (struct hr_cross_request){
            .id = asker->id, .form = asker->form, .slot = slot, .behind = behind, .is_id = true};
    }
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

bool hr_cross_shard_ask(struct hr_cross_shard *cross_shard, uint32_t worker, struct hr_span params)
{
    hr_assert(cross_shard->free_count > 0);
    hr_assert(worker < cross_shard->worker_count);
    uint16_t slot = cross_shard->free_slots[cross_shard->free_count - 1];
    struct hr_cross_request_asker *asker = &cross_shard->askers[slot];
    asker->asked = count_asked(asker);
    if (cross_shard->in_flight + asker->asked > HR_CROSS_SHARD_MAX ||
        params.bytes > HR_CROSS_REQUEST_PARAMS_BYTES_MAX) {
        return false;
    }
    hr_assert(asker->asked > 0);
    cross_shard->free_count--;
    cross_shard->in_flight += asker->asked;
    asker->params_bytes = (uint32_t)params.bytes;
    put_asked(cross_shard, worker, asker, slot);
    memcpy(params_of(cross_shard, slot), params.at, params.bytes);
    return true;
}

/* There is always room, because the other worker has at most HR_CROSS_SHARD_MAX counters in flight. */
struct hr_cross_request_answer *hr_cross_shard_answer(struct hr_cross_shard *cross_shard, uint32_t worker,
                                                      uint32_t count)
{
    uint32_t first = cross_shard->others[worker].answer_count;
    hr_assert(first + count <= HR_CROSS_SHARD_MAX);
    cross_shard->others[worker].answer_count += count;
    return &cross_shard->others[worker].answers[first];
}

bool hr_cross_shard_has_message(const struct hr_cross_shard *cross_shard)
{
    bool has = false;
    for (uint32_t i = 0; i < cross_shard->worker_count; i++) {
        has |= cross_shard->others[i].asked_count > 0 || cross_shard->others[i].answer_count > 0;
    }
    return has;
}

bool hr_cross_shard_message_to(struct hr_cross_shard *cross_shard, uint32_t worker, enum hr_peer_message_kind *ret_kind,
                               struct hr_span *ret_body)
{
    uint32_t asked = cross_shard->others[worker].asked_count, answered = cross_shard->others[worker].answer_count;
    if (answered > 0) {
        *ret_kind = HR_PEER_MESSAGE_CROSS_SHARD_DONE;
        *ret_body = (struct hr_span){(const char *)cross_shard->others[worker].answers,
                                     answered * sizeof(struct hr_cross_request_answer)};
        cross_shard->others[worker].answer_count = 0;
    } else if (asked > 0) {
        *ret_kind = HR_PEER_MESSAGE_CROSS_SHARD;
        *ret_body =
            (struct hr_span){(const char *)cross_shard->others[worker].asked, asked * sizeof(struct hr_cross_request)};
        cross_shard->others[worker].asked_count = 0;
    }
    return answered > 0 || asked > 0;
}

bool hr_cross_shard_next_message(struct hr_cross_shard *cross_shard, uint32_t *ret_worker,
                                 enum hr_peer_message_kind *ret_kind, struct hr_span *ret_body)
{
    for (uint32_t i = 0; i < cross_shard->worker_count; i++) {
        if (hr_cross_shard_message_to(cross_shard, i, ret_kind, ret_body)) {
            *ret_worker = i;
            return true;
        }
    }
    return false;
}

void hr_cross_shard_take_answers(struct hr_cross_shard *cross_shard, struct hr_span body)
{
    hr_assert(body.bytes % sizeof(*cross_shard->done) == 0);
    for (size_t at = 0; at < body.bytes; at += sizeof(*cross_shard->done)) {
        hr_assert(cross_shard->done_count < HR_CROSS_SHARD_MAX);
        uint32_t place = (cross_shard->first_done + cross_shard->done_count++) % HR_CROSS_SHARD_MAX;
        memcpy(&cross_shard->done[place], body.at + at, sizeof(*cross_shard->done));
        __builtin_prefetch(&cross_shard->askers[cross_shard->done[place].slot]);
    }
}

static const struct hr_cross_request_answer *pop_answer(struct hr_cross_shard *cross_shard)
{
    hr_assert(cross_shard->done_count > 0);
    uint32_t place = cross_shard->first_done;
    cross_shard->first_done = (place + 1) % HR_CROSS_SHARD_MAX;
    cross_shard->done_count--;
    return &cross_shard->done[place];
}

/* Copies the answers into the asker's rows. Returns true if all rows allow the request. */
static bool take_rows(struct hr_cross_shard *cross_shard, const struct hr_cross_request_answer *answer,
                      struct hr_cross_request_asker *asker)
{
    bool allowed = true;
    for (uint32_t i = 0; i < asker->count; i++) {
        if ((asker->own >> i & 1) == 0) {
            asker->rows[i] = (struct hr_cross_request_row){answer->allowed, answer->wants_share, answer->wait_ms,
                                                           answer->remaining, answer->reset_after_ms};
            hr_assert(&cross_shard->askers[answer->slot] == asker);
            if (answer->behind > 0) {
                answer = pop_answer(cross_shard);
            }
        }
        allowed &= asker->rows[i].allowed;
    }
    return allowed;
}

bool hr_cross_shard_next_done(struct hr_cross_shard *cross_shard, struct hr_cross_request_done *ret_done)
{
    if (cross_shard->done_count == 0) {
        return false;
    }
    const struct hr_cross_request_answer *answer = pop_answer(cross_shard);
    struct hr_cross_request_asker *asker = &cross_shard->askers[answer->slot];
    bool is_admitted = answer->allowed && answer->behind == 0 && !asker->detail && !asker->is_denied;
    *ret_done = (struct hr_cross_request_done){.asker = asker,
                                               .params = {params_of(cross_shard, answer->slot), asker->params_bytes},
                                               .is_decided = answer->is_decided,
                                               .allowed = is_admitted || take_rows(cross_shard, answer, asker)};
    hr_assert(asker->asked <= cross_shard->in_flight);
    hr_assert(cross_shard->free_count < HR_CROSS_SHARD_MAX);
    cross_shard->in_flight -= asker->asked;
    cross_shard->free_slots[cross_shard->free_count++] = answer->slot;
    return true;
}

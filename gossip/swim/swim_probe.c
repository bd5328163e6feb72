/* Probing: two rotations of probes, and indirect probes for other members.
 *
 *            period begins          timeout              period ends
 *     IDLE ---- ping ----> DIRECT ---- ask helpers ---> INDIRECT ---- suspicion ----> (next target)
 *       ^                    |                             |
 *       +------- ack --------+------------ ack -----------+
 */
#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/swim/swim_state.h"

#define WAIT_US_MIN 1000U
#define WAIT_US_MAX 10000000U

#define SKIPPED_PROBES_MAX 4U /* in a row */

/* Lifeguard's local health multiplier: a node that gets no answers, or is suspected, lengthens its own timeouts. */

static void raise_health(struct hr_swim *swim)
{
    swim->counts.health -= swim->counts.health > 0 ? 1 : 0;
}

static hr_ns stretched(const struct hr_swim *swim, hr_ns ns)
{
    return ns * (1 + (hr_ns)swim->counts.health);
}

/* Never 0, which marks a ping whose answer is not awaited. */
static uint32_t next_seq(struct hr_swim *swim)
{
    swim->seq += swim->seq == UINT32_MAX ? 2 : 1;
    return swim->seq;
}

/* --- this node's probes --- */

/* The order is fixed, so each member is probed once a round, and the nodes' rounds have random phases. Reshuffling for
 * each round would leave gaps of almost two rounds. */
static uint32_t next_target(const struct hr_swim *swim, struct hr_swim_rotation *rotation)
{
    uint32_t urgent = rotation->urgent;
    rotation->urgent = HR_MEMBER_NONE;
    if (urgent != HR_MEMBER_NONE && swim->members.all[urgent].state == HR_MEMBER_SUSPECT) {
        return urgent;
    }
    for (uint32_t tried = 0; tried < rotation->count; tried++) {
        uint32_t index = rotation->order[rotation->next++ % rotation->count];
        if (hr_member_is_live(&swim->members.all[index])) {
            return index;
        }
    }
    return HR_MEMBER_NONE;
}

/* Probes also carry rumors, and restore the local health. */
static bool may_skip_near_probe(const struct hr_swim *swim)
{
    const bool has_rumors = swim->news_count[true] > 0 || swim->suspect_count > 0;
    return swim->hears_region && !has_rumors && swim->counts.health == 0 && swim->skipped_probes < SKIPPED_PROBES_MAX;
}

static void begin_period(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now)
{
    rotation->ask_at = now + stretched(swim, rotation->pace.timeout_ns);
    rotation->period_at = now + stretched(swim, rotation->pace.period_ns);
    rotation->stage = HR_SWIM_IDLE;
    rotation->asked = 0;
    rotation->nacks = 0;
    rotation->target = next_target(swim, rotation);
    if (rotation->target == HR_MEMBER_NONE || hr_swim_self(swim)->state == HR_MEMBER_LEFT) {
        return;
    }
    hr_assert(rotation->target != swim->members.self);
    rotation->seq = next_seq(swim);
    rotation->stage = HR_SWIM_DIRECT;
    swim->counts.probes++;
    hr_swim_ping(swim, rotation->target, rotation->seq);
}

static void ask_one(struct hr_swim *swim, struct hr_swim_rotation *rotation, uint32_t helper, uint32_t wait_us)
{
    struct hr_swim_head head = {
        .type = HR_SWIM_PING_REQ,
        .seq = rotation->seq,
        .target = swim->members.all[rotation->target].id,
        .wait_us = wait_us,
    };
    hr_swim_send(swim, helper, &head, HR_MEMBER_NONE);
    rotation->asked++;
}

/* Draws one more helper. HR_MEMBER_NONE: the draw found no new one. */
static uint32_t draw_helper(struct hr_swim *swim, const struct hr_swim_rotation *rotation, const uint32_t *helpers,
                            uint32_t count)
{
    /* Helpers for a near member must be near: far ones could not answer in time. */
    uint32_t helper = hr_swim_pick_live(swim, rotation == &swim->near, rotation->target);
    for (uint32_t i = 0; i < count; i++) {
        if (helpers[i] == helper) {
            return HR_MEMBER_NONE;
        }
    }
    return helper;
}

static void ask_others(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now)
{
    uint32_t helpers[HR_SWIM_HELPERS_MAX] = {0}, count = 0;
    hr_ns wait_ns = stretched(swim, rotation->pace.period_ns - rotation->pace.timeout_ns);
    uint32_t wait_us = (uint32_t)(wait_ns / HR_NS_PER_US);
    if (rotation->period_at < now + wait_ns) {
        rotation->period_at = now + wait_ns; /* this node is late: the helpers still get their full time */
    }
    rotation->stage = HR_SWIM_INDIRECT;
    for (uint32_t draw = 0; draw < 2 * HR_SWIM_HELPERS_MAX && count < HR_SWIM_HELPERS_MAX; draw++) {
        uint32_t helper = draw_helper(swim, rotation, helpers, count);
        if (helper != HR_MEMBER_NONE) {
            helpers[count++] = helper;
            ask_one(swim, rotation, helper, wait_us);
        }
    }
    if (count == 0) {
        hr_swim_ping(swim, rotation->target, rotation->seq); /* no helpers: try directly again */
    }
}

/* Ends an unanswered probe. Each helper that sent no NACK counts against this node's own health. */
static void fail(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now)
{
    const struct hr_member *member = &swim->members.all[rotation->target];
    hr_assert(rotation->nacks <= rotation->asked);
    rotation->stage = HR_SWIM_IDLE;
    swim->counts.failed++;
    if (!hr_member_is_live(member)) {
        return; /* already known */
    }
    if (member->state == HR_MEMBER_ALIVE) { /* a suspect's silence is expected */
        hr_swim_lower_health(swim, rotation->asked == 0 ? 1 : rotation->asked - rotation->nacks);
    }
    struct hr_rumor rumor = {
        .id = member->id,
        .incarnation = member->incarnation,
        .state = HR_MEMBER_SUSPECT,
        .accuser = hr_swim_self(swim)->id,
    };
    swim->counts.suspicions += member->state == HR_MEMBER_ALIVE ? 1 : 0;
    hr_swim_merge(swim, &rumor, now);
}

static void step(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now)
{
    if (now >= rotation->question_at) {
        hr_swim_question_again(swim, rotation, now);
    }
    if (rotation->stage == HR_SWIM_DIRECT && now >= rotation->ask_at) {
        ask_others(swim, rotation, now);
    }
    if (now < rotation->period_at) {
        return;
    }
    if (rotation->stage != HR_SWIM_IDLE) {
        fail(swim, rotation, now);
    }
    if (rotation == &swim->near) {
        swim->answers_left = HR_SWIM_ANSWERS_MAX;
        if (may_skip_near_probe(swim)) {
            swim->skipped_probes++;
            rotation->period_at = hr_next_beat(now, rotation->pace.period_ns); /* with the node's other timers */
            return;
        }
        swim->skipped_probes = 0;
    }
    begin_period(swim, rotation, now);
}

/* --- indirect probes for other members --- */

static struct hr_swim_relay *free_relay(struct hr_swim *swim)
{
    for (uint32_t i = 0; i < HR_SWIM_RELAYS_MAX; i++) {
        if (swim->relays[i].asker == 0) {
            if (i >= swim->relay_end) {
                swim->relay_end = i + 1;
            }
            return &swim->relays[i];
        }
    }
    return NULL;
}

/* Without a free relay the request is dropped, as if it were lost. */
void hr_swim_take_ping_req(struct hr_swim *swim, uint32_t from, const struct hr_swim_head *head, hr_ns now)
{
    uint32_t target = hr_members_find(&swim->members, head->target);
    struct hr_swim_relay *relay = free_relay(swim);
    if (target == HR_MEMBER_NONE || target == swim->members.self || relay == NULL) {
        return;
    }
    uint32_t wait_us = hr_max(head->wait_us, WAIT_US_MIN);
    wait_us = hr_min(wait_us, WAIT_US_MAX);
    *relay = (struct hr_swim_relay){
        .asker = swim->members.all[from].id,
        .asker_seq = head->seq,
        .seq = next_seq(swim),
        .nack_at = now + wait_us * HR_NS_PER_US / 2,
        .ends_at = now + wait_us * HR_NS_PER_US,
    };
    hr_swim_ping(swim, target, relay->seq);
}

static void answer_asker(struct hr_swim *swim, const struct hr_swim_relay *relay, enum hr_swim_type type)
{
    struct hr_swim_head head = {.type = type, .seq = relay->asker_seq};
    uint32_t asker = hr_members_find(&swim->members, relay->asker);
    if (asker != HR_MEMBER_NONE) {
        hr_swim_send(swim, asker, &head, HR_MEMBER_NONE);
    }
}

static void step_relays(struct hr_swim *swim, hr_ns now)
{
    for (uint32_t i = 0; i < swim->relay_end; i++) {
        struct hr_swim_relay *relay = &swim->relays[i];
        if (relay->asker != 0 && !relay->is_nacked && now >= relay->nack_at) {
            relay->is_nacked = true;
            answer_asker(swim, relay, HR_SWIM_NACK);
        }
        if (relay->asker != 0 && now >= relay->ends_at) {
            relay->asker = 0;
        }
    }
    while (swim->relay_end > 0 && swim->relays[swim->relay_end - 1].asker == 0) {
        swim->relay_end--;
    }
}

static bool take_own_ack(struct hr_swim *swim, struct hr_swim_rotation *rotation, uint32_t seq)
{
    if (rotation->stage == HR_SWIM_IDLE || rotation->seq != seq) {
        return false;
    }
    rotation->stage = HR_SWIM_IDLE;
    raise_health(swim);
    return true;
}

void hr_swim_take_ack(struct hr_swim *swim, uint32_t seq)
{
    if (take_own_ack(swim, &swim->near, seq) || take_own_ack(swim, &swim->far, seq)) {
        return;
    }
    for (uint32_t i = 0; i < swim->relay_end; i++) {
        struct hr_swim_relay *relay = &swim->relays[i];
        if (relay->asker != 0 && relay->seq == seq) {
            answer_asker(swim, relay, HR_SWIM_ACK);
            relay->asker = 0;
        }
    }
}

void hr_swim_take_nack(struct hr_swim *swim, uint32_t seq)
{
    struct hr_swim_rotation *const rotations[] = {&swim->near, &swim->far};
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_swim_rotation *rotation = rotations[i];
        if (rotation->stage == HR_SWIM_INDIRECT && rotation->seq == seq && rotation->nacks < rotation->asked) {
            rotation->nacks++;
        }
    }
}

/* --- time --- */

/* The first periods begin at random, so that nodes that started together do not probe in step. */
void hr_swim_begin_probes(struct hr_swim *swim, hr_ns now)
{
    swim->near.period_at = now + (hr_ns)hr_rng_below(&swim->rng, (uint64_t)swim->near.pace.period_ns);
    swim->far.period_at = now + (hr_ns)hr_rng_below(&swim->rng, (uint64_t)swim->far.pace.period_ns);
}

void hr_swim_step_probes(struct hr_swim *swim, hr_ns now)
{
    step(swim, &swim->near, now);
    step(swim, &swim->far, now);
    step_relays(swim, now);
}

void hr_swim_postpone_probes(struct hr_swim *swim, hr_ns late_ns)
{
    swim->near.ask_at += late_ns;
    swim->near.period_at += late_ns;
    swim->far.ask_at += late_ns;
    swim->far.period_at += late_ns;
    for (uint32_t i = 0; i < swim->relay_end; i++) {
        swim->relays[i].asker = 0; /* the requester has long given up */
    }
}

static hr_ns rotation_deadline(const struct hr_swim_rotation *rotation)
{
    return hr_min(rotation->stage == HR_SWIM_DIRECT ? rotation->ask_at : rotation->period_at, rotation->question_at);
}

hr_ns hr_swim_probes_deadline(const struct hr_swim *swim)
{
    hr_ns deadline = hr_min(rotation_deadline(&swim->near), rotation_deadline(&swim->far));
    for (uint32_t i = 0; i < swim->relay_end; i++) {
        const struct hr_swim_relay *relay = &swim->relays[i];
        if (relay->asker != 0) {
            deadline = hr_min(deadline, relay->is_nacked ? relay->ends_at : relay->nack_at);
        }
    }
    return deadline;
}

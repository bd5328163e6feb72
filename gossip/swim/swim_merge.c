/* Merges rumors into the member table. The greater wins, by incarnation and then by state. */
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "gossip/message/generation.h"
#include "gossip/swim/swim_state.h"

/* log(1 + confirmations) / log(1 + confirmations wanted), in thousandths: how far the suspicion timeout has shrunk
 * towards its minimum (Lifeguard, section IV-B). Row: confirmations wanted. Column: confirmations received. */
static const uint16_t shrunk_milli[HR_SWIM_ACCUSERS_MAX][HR_SWIM_ACCUSERS_MAX] = {
    {1000, 1000, 1000, 1000},
    {0, 1000, 1000, 1000},
    {0, 631, 1000, 1000},
    {0, 500, 792, 1000},
};

static void report(struct hr_swim *swim, enum hr_swim_event_kind kind, uint32_t member, uint64_t boot)
{
    if (swim->event_count == HR_SWIM_EVENTS_MAX) {
        swim->event_first = (swim->event_first + 1) % HR_SWIM_EVENTS_MAX;
        swim->event_count--;
        swim->counts.events_lost++;
    }
    uint32_t place = (swim->event_first + swim->event_count++) % HR_SWIM_EVENTS_MAX;
    swim->events[place] = (struct hr_swim_event){kind, member, boot};
}

void hr_swim_lower_health(struct hr_swim *swim, uint32_t by)
{
    uint32_t health = swim->counts.health + by;
    swim->counts.health = hr_min(health, HR_SWIM_HEALTH_MAX);
}

static int compare(const struct hr_rumor *rumor, const struct hr_member *member)
{
    if (rumor->incarnation != member->incarnation) {
        return rumor->incarnation > member->incarnation ? 1 : -1;
    }
    return (int)rumor->state - (int)member->state;
}

static void copy_text(char *to, struct hr_span from)
{
    if (from.bytes > 0) {
        memcpy(to, from.at, from.bytes);
    }
    to[from.bytes] = '\0';
}

static void copy_meta(struct hr_member *member, const struct hr_rumor *rumor)
{
    member->level = rumor->level; /* also if it is 0: a new boot may run an older release */
    member->weight = rumor->weight;
    member->last_worker = rumor->last_worker;
    copy_text(member->name, rumor->name);
    copy_text(member->region, rumor->region);
    copy_text(member->host, rumor->host);
    copy_text(member->rpc, rumor->rpc);
    copy_text(member->gossip, rumor->gossip);
}

static bool is_at(const struct hr_rumor *rumor, const struct hr_member *member)
{
    return hr_span_equal(rumor->gossip, hr_span_of(member->gossip));
}

static bool comes_before(struct hr_span a, struct hr_span b)
{
    int order = memcmp(a.at, b.at, hr_min(a.bytes, b.bytes));
    return order < 0 || (order == 0 && a.bytes < b.bytes);
}

/* True if the rumor's boot supersedes the known one. Two namesakes may have the same generation; the gossip address
 * then breaks the tie identically on all nodes, which needs a rumor with metadata. */
static bool is_later_boot(const struct hr_rumor *rumor, const struct hr_member *member)
{
    uint64_t boot = hr_generation_of(rumor->incarnation), known_boot = hr_generation_of(member->incarnation);
    if (boot != known_boot) {
        return boot > known_boot;
    }
    return rumor->has_meta && comes_before(hr_span_of(member->gossip), rumor->gossip);
}

/* --- suspicion --- */

static void begin_suspicion(struct hr_swim *swim, uint32_t index, uint64_t accuser, hr_ns now)
{
    struct hr_swim_peer *peer = &swim->peers[index];
    hr_assert(index != swim->members.self);
    hr_assert(peer->accuser_count == 0);
    peer->suspected_at = now;
    peer->accuser_count = 1;
    peer->accusers[0] = accuser;
    peer->is_mine = accuser == hr_swim_self(swim)->id;
    swim->suspect_count++;
}

static void end_suspicion(struct hr_swim *swim, uint32_t index)
{
    hr_assert(swim->suspect_count > 0);
    swim->peers[index].accuser_count = 0;
    swim->peers[index].is_mine = false;
    swim->suspect_count--;
}

/* A suspect that is near, or that this node suspects, is pinged twice a period regardless of local health. It thus
 * learns of the suspicion early, and one lost refutation does not kill it. */
static bool is_questioned(const struct hr_swim *swim, uint32_t index)
{
    const struct hr_swim_peer *peer = &swim->peers[index];
    return swim->members.all[index].state == HR_MEMBER_SUSPECT && (peer->is_mine || peer->is_near);
}

static void question(struct hr_swim *swim, uint32_t index, hr_ns now)
{
    const struct hr_swim_peer *peer = &swim->peers[index];
    struct hr_swim_rotation *rotation = peer->is_near ? &swim->near : &swim->far;
    hr_ns next_at = now + rotation->pace.period_ns / 2;
    if (!is_questioned(swim, index)) {
        return;
    }
    rotation->question_at = hr_min(rotation->question_at, next_at);
    if (!peer->is_mine) {
        rotation->urgent = index;
    }
    hr_swim_ping(swim, index, 0);
}

void hr_swim_question_again(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now)
{
    uint32_t left = swim->suspect_count;
    rotation->question_at = INT64_MAX;
    for (uint32_t i = 0; i < swim->members.count && left > 0; i++) {
        left -= swim->members.all[i].state == HR_MEMBER_SUSPECT ? 1 : 0;
        if (is_questioned(swim, i) && swim->peers[i].is_near == (rotation == &swim->near)) {
            rotation->question_at = now + rotation->pace.period_ns / 2;
            hr_swim_ping(swim, i, 0);
        }
    }
}

/* Records another accuser, which shortens the timeout, and spreads it. */
static void confirm(struct hr_swim *swim, uint32_t index, uint64_t accuser, hr_ns now)
{
    struct hr_swim_peer *peer = &swim->peers[index];
    if (accuser == hr_swim_self(swim)->id && !peer->is_mine) {
        peer->is_mine = true;
        question(swim, index, now);
    }
    if (peer->accuser_count == HR_SWIM_ACCUSERS_MAX) {
        return;
    }
    for (uint32_t i = 0; i < peer->accuser_count; i++) {
        if (peer->accusers[i] == accuser) {
            return;
        }
    }
    peer->accusers[peer->accuser_count++] = accuser;
    hr_swim_spread(swim, index);
}

static uint32_t log2_floor(uint32_t n)
{
    uint32_t bits = 0;
    while (n > 1) {
        n >>= 1;
        bits++;
    }
    return bits;
}

/* A refutation spreads in time logarithmic in the member count, so the timeout grows from 32 members on. For a near
 * suspect only near members count: far ones probe too slowly to confirm. */
hr_ns hr_swim_suspicion_end(const struct hr_swim *swim, uint32_t index)
{
    const struct hr_swim_peer *peer = &swim->peers[index];
    hr_assert(peer->accuser_count > 0);
    uint32_t live = hr_swim_live_count(swim, peer->is_near);
    uint32_t bits = log2_floor(live);
    hr_ns shortest = (peer->is_near ? &swim->near : &swim->far)->pace.suspicion_ns;
    if (bits > 4) {
        shortest = shortest / 4 * bits;
    }
    uint32_t wanted = live < 3 ? 0 : live - 2; /* neither the suspect nor the first accuser can confirm */
    if (wanted >= HR_SWIM_ACCUSERS_MAX) {
        wanted = HR_SWIM_ACCUSERS_MAX - 1;
    }
    hr_ns shrunk = shortest / 2000 * (1000 - shrunk_milli[wanted][peer->accuser_count - 1]);
    return peer->suspected_at + shortest + shrunk;
}

void hr_swim_expire_suspicions(struct hr_swim *swim, hr_ns now)
{
    for (uint32_t i = 0; i < swim->members.count && swim->suspect_count > 0; i++) {
        const struct hr_member *member = &swim->members.all[i];
        if (member->state == HR_MEMBER_SUSPECT && now >= hr_swim_suspicion_end(swim, i)) {
            struct hr_rumor rumor = {.id = member->id, .incarnation = member->incarnation, .state = HR_MEMBER_DEAD};
            swim->counts.deaths++;
            hr_swim_merge(swim, &rumor, now);
        }
    }
}

/* --- rumors about other members --- */

uint32_t hr_swim_add(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    struct hr_members *members = &swim->members;
    if (members->count == members->count_max) {
        swim->counts.table_full++;
        report(swim, HR_SWIM_TABLE_FULL, HR_MEMBER_NONE, hr_generation_of(rumor->incarnation));
        return HR_MEMBER_NONE;
    }
    hr_assert(hr_members_find(members, rumor->id) == HR_MEMBER_NONE);
    uint32_t index = members->count++;
    struct hr_member *member = &members->all[index];
    memset(member, 0, sizeof(*member));
    copy_meta(member, rumor);
    member->id = rumor->id;
    member->incarnation = rumor->incarnation;
    member->state = rumor->state;
    members->view++;
    return index;
}

/* The position is random, so that not all nodes probe a newcomer at once. */
static void enter_rotation(struct hr_swim *swim, uint32_t index)
{
    struct hr_swim_rotation *rotation = swim->peers[index].is_near ? &swim->near : &swim->far;
    uint32_t place = (uint32_t)hr_rng_below(&swim->rng, rotation->count + 1);
    rotation->order[rotation->count] = rotation->order[place];
    rotation->order[place] = index;
    rotation->count++;
}

static bool is_of_known_region(const struct hr_swim *swim, struct hr_span region)
{
    bool is_known =
        swim->region_count == 0 || hr_span_equal(region, hr_span_of(swim->members.all[swim->members.self].region));
    for (uint32_t i = 0; i < swim->region_count && !is_known; i++) {
        is_known = hr_span_equal(region, hr_span_of(swim->regions[i]));
    }
    return is_known;
}

static void note_stranger(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    struct hr_swim_stranger *stranger = &swim->stranger;
    stranger->count++;
    copy_text(stranger->name, rumor->name);
    copy_text(stranger->region, rumor->region);
}

static void admit(struct hr_swim *swim, const struct hr_rumor *rumor, hr_ns now)
{
    if (!is_of_known_region(swim, rumor->region)) {
        note_stranger(swim, rumor);
        return;
    }
    uint32_t index = hr_swim_add(swim, rumor);
    if (index == HR_MEMBER_NONE) {
        return;
    }
    swim->peers[index].is_near = hr_span_equal(rumor->region, hr_span_of(hr_swim_self(swim)->region));
    enter_rotation(swim, index);
    if (rumor->state == HR_MEMBER_SUSPECT) {
        begin_suspicion(swim, index, rumor->accuser, now);
    }
    if (hr_member_is_live(&swim->members.all[index])) {
        report(swim, HR_SWIM_JOINED, index, hr_generation_of(rumor->incarnation));
    }
    hr_swim_spread(swim, index);
    hr_swim_exchange_soon(swim, now);
}

static enum hr_swim_event_kind event_of(const struct hr_rumor *rumor, bool is_new_boot)
{
    switch (rumor->state) {
    case HR_MEMBER_ALIVE:
        return is_new_boot ? HR_SWIM_JOINED : HR_SWIM_RECOVERED;
    case HR_MEMBER_SUSPECT:
        return HR_SWIM_SUSPECTED;
    case HR_MEMBER_DEAD:
        return HR_SWIM_DIED;
    case HR_MEMBER_LEFT:
        break;
    }
    return HR_SWIM_LEFT;
}

/* Sends the member's entry to a process that wrongly claims to be that member. */
static void notify(struct hr_swim *swim, struct hr_span address, uint32_t index)
{
    if (swim->answers_left == 0) {
        return;
    }
    swim->answers_left--;
    struct hr_swim_head head = {.type = HR_SWIM_NEWS};
    hr_swim_send_to_address(swim, address, &head, index);
}

/* Applies a new boot. A process at the old address may still claim to be this member, so it is notified. */
static void move(struct hr_swim *swim, uint32_t index, const struct hr_rumor *rumor)
{
    struct hr_member *member = &swim->members.all[index];
    char before[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    memcpy(before, member->gossip, sizeof(before));
    bool is_moved = !is_at(rumor, member);
    copy_meta(member, rumor);
    member->incarnation = rumor->incarnation;
    member->state = rumor->state;
    if (is_moved) {
        notify(swim, hr_span_of(before), index);
    }
}

static void apply(struct hr_swim *swim, uint32_t index, const struct hr_rumor *rumor, hr_ns now)
{
    struct hr_member *member = &swim->members.all[index];
    bool is_new_boot = is_later_boot(rumor, member);
    bool is_change = is_new_boot || rumor->state != member->state;
    enum hr_swim_event_kind event = event_of(rumor, is_new_boot);
    hr_assert(hr_generation_of(rumor->incarnation) >= hr_generation_of(member->incarnation));
    hr_assert(!is_new_boot || rumor->has_meta);
    if (member->state == HR_MEMBER_SUSPECT) {
        end_suspicion(swim, index);
    }
    if (is_new_boot) {
        move(swim, index, rumor);
    }
    member->incarnation = rumor->incarnation;
    member->state = rumor->state;
    if (rumor->state == HR_MEMBER_SUSPECT) {
        begin_suspicion(swim, index, rumor->accuser, now);
    }
    if (is_change) {
        swim->members.view++;
        report(swim, event, index, hr_generation_of(rumor->incarnation));
    }
    hr_swim_spread(swim, index);
    if (rumor->state == HR_MEMBER_SUSPECT) {
        question(swim, index, now);
    }
}

static void report_conflict(struct hr_swim *swim, uint32_t index, const struct hr_rumor *rumor)
{
    uint64_t boot = hr_generation_of(rumor->incarnation);
    if (swim->peers[index].conflict_boot != boot) {
        swim->peers[index].conflict_boot = boot;
        report(swim, HR_SWIM_NAME_CONFLICT, index, boot);
    }
}

bool hr_swim_notify_outlived(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    uint32_t index = hr_members_find(&swim->members, rumor->id);
    if (index == HR_MEMBER_NONE || index == swim->members.self || !rumor->has_meta ||
        hr_generation_of(rumor->incarnation) >= hr_generation_of(swim->members.all[index].incarnation)) {
        return false;
    }
    notify(swim, rumor->gossip, index);
    return true;
}

void hr_swim_merge_level(struct hr_swim *swim, uint32_t index, uint64_t generation, uint8_t level)
{
    struct hr_member *member = &swim->members.all[index];
    if (generation == hr_generation_of(member->incarnation) && level > member->level) {
        member->level = level;
        swim->members.view++;
        hr_swim_spread(swim, index);
    }
}

static void merge_other(struct hr_swim *swim, uint32_t index, const struct hr_rumor *rumor, hr_ns now)
{
    const struct hr_member *member = &swim->members.all[index];
    uint64_t boot = hr_generation_of(rumor->incarnation), known_boot = hr_generation_of(member->incarnation);
    if (boot > known_boot && !rumor->has_meta) {
        return; /* wait for a rumor with the new boot's addresses */
    }
    if (boot == known_boot && rumor->has_meta && !is_at(rumor, member)) {
        report_conflict(swim, index, rumor);
        if (!is_later_boot(rumor, member)) {
            notify(swim, rumor->gossip, index);
            return;
        }
    }
    hr_swim_merge_level(swim, index, boot, rumor->level);
    int order = compare(rumor, member);
    if (order > 0 || is_later_boot(rumor, member)) {
        apply(swim, index, rumor, now);
    } else if (order == 0 && rumor->state == HR_MEMBER_SUSPECT) {
        confirm(swim, index, rumor->accuser, now);
    }
}

/* --- rumors about this node --- */

/* Only this node raises its incarnation, so a greater rumor about it is false. */
static void refute(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    struct hr_member *self = hr_swim_self(swim);
    uint64_t incarnation = rumor->incarnation + 1;
    if (hr_defect(NEVER_REFUTES) || hr_incarnation_is_last(rumor->incarnation)) {
        return;
    }
    hr_assert(incarnation > self->incarnation);
    self->incarnation = incarnation;
    hr_swim_lower_health(swim, 1);
    report(swim, HR_SWIM_REFUTED, swim->members.self, hr_generation_of(incarnation));
    hr_swim_spread(swim, swim->members.self);
}

static void yield_name(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    swim->is_usurped = true;
    copy_text(swim->usurper, rumor->gossip);
    report(swim, HR_SWIM_USURPED, swim->members.self, hr_generation_of(rumor->incarnation));
}

/* A later boot under this node's name. At this node's address it is its own forgotten past; elsewhere it is a
 * namesake. */
static void merge_later_boot(struct hr_swim *swim, const struct hr_rumor *rumor, uint64_t boot)
{
    bool is_live = rumor->state == HR_MEMBER_ALIVE || rumor->state == HR_MEMBER_SUSPECT;
    if (!rumor->has_meta) {
        return;
    }
    if (is_live && !is_at(rumor, hr_swim_self(swim))) {
        yield_name(swim, rumor);
        return;
    }
    if (!swim->is_outlived) {
        swim->is_outlived = true;
        report(swim, HR_SWIM_OUTLIVED, swim->members.self, boot);
    }
}

static void merge_self(struct hr_swim *swim, const struct hr_rumor *rumor)
{
    const struct hr_member *self = hr_swim_self(swim);
    uint64_t boot = hr_generation_of(rumor->incarnation), own_boot = hr_generation_of(self->incarnation);
    if (boot > own_boot) {
        merge_later_boot(swim, rumor, boot);
        return;
    }
    if (boot == own_boot && rumor->has_meta && !is_at(rumor, self)) {
        if (is_later_boot(rumor, self)) {
            yield_name(swim, rumor);
        } else {
            report_conflict(swim, swim->members.self, rumor);
        }
        return;
    }
    if (compare(rumor, self) > 0 && self->state == HR_MEMBER_ALIVE) {
        refute(swim, rumor);
    }
}

void hr_swim_merge(struct hr_swim *swim, const struct hr_rumor *rumor, hr_ns now)
{
    uint32_t index = hr_members_find(&swim->members, rumor->id);
    if (index == HR_MEMBER_NONE) {
        if (rumor->has_meta) {
            admit(swim, rumor, now);
        }
    } else if (index == swim->members.self) {
        merge_self(swim, rumor);
    } else {
        merge_other(swim, index, rumor, now);
    }
}

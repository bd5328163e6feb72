#include "region/ownership/remote_clocks.h"

#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"

#define SEND_EVERY_NS HR_NS_PER_S
/* A reading counts for this long. The clocks may have been corrected since. */
#define VALID_NS (3 * SEND_EVERY_NS)

#define FLAG_QUESTION 1U
#define FLAG_ANSWER 2U

/* --- messages --- */

size_t hr_remote_clock_message_encode(const struct hr_remote_clock_message *message,
                                      uint8_t out[HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX);
    hr_le_write_i64(&writer, message->shown.ns);
    hr_le_write_i64(&writer, message->stamp);
    hr_le_write_i64(&writer, message->echo);
    const unsigned flags = (message->is_question ? FLAG_QUESTION : 0) | (message->is_answer ? FLAG_ANSWER : 0);
    if (flags != 0) {
        hr_le_write_u8(&writer, (uint8_t)flags);
    }
    return writer.used;
}

enum hr_err hr_remote_clock_message_decode(struct hr_span body, struct hr_remote_clock_message *ret_message)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    const int64_t shown = hr_le_read_i64(&reader);
    const hr_ns stamp = hr_le_read_i64(&reader);
    const hr_ns echo = hr_le_read_i64(&reader);
    const bool has_flags = !hr_le_is_at_end(&reader);
    const unsigned flags = has_flags ? hr_le_read_u8(&reader) : 0;
    if (has_flags && (flags == 0 || flags > (FLAG_QUESTION | FLAG_ANSWER))) {
        return HR_E_CORRUPT;
    }
    if (!hr_le_is_at_end(&reader) || shown != hr_clamp_time(shown) || stamp != hr_clamp_time(stamp) ||
        echo != hr_clamp_time(echo)) {
        return HR_E_CORRUPT;
    }
    *ret_message = (struct hr_remote_clock_message){
        {shown}, stamp, echo, .is_question = (flags & FLAG_QUESTION) != 0, .is_answer = (flags & FLAG_ANSWER) != 0};
    return HR_OK;
}

static bool is_remote(const struct hr_members *members, uint32_t member)
{
    return strcmp(members->all[member].region, members->all[members->self].region) != 0;
}

static bool is_recipient(const struct hr_members *members, uint32_t member)
{
    return is_remote(members, member) && hr_member_is_live(&members->all[member]) &&
           hr_member_understands(&members->all[member], HR_PEER_MESSAGE_REMOTE_CLOCK);
}

static hr_ns echo_of(const struct hr_remote_clock *clock, hr_ns now)
{
    return clock->arrived_at == 0 ? 0 : hr_clock_shows(clock->stamp - clock->arrived_at, now);
}

static void send_to(struct hr_remote_clocks *clocks, uint32_t member, struct hr_wall shown, hr_ns now)
{
    struct hr_remote_clock *clock = &clocks->by_member[member];
    const struct hr_remote_clock_message message = {shown, hr_clamp_time(now), echo_of(clock, now),
                                                    .is_question = clock->is_asked, .is_answer = clock->has_asked};
    uint8_t body[HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX];
    const size_t bytes = hr_remote_clock_message_encode(&message, body);
    hr_outbox_send(clocks->outbox, HR_PEER_MESSAGE_REMOTE_CLOCK, clocks->members->all[member].id,
                   (struct hr_span){(const char *)body, bytes});
    clock->has_asked = false;
}

void hr_remote_clocks_send(struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now)
{
    const int64_t shown = hr_clock_shows(ahead_ns, now);
    const int64_t step_ns = shown - hr_clock_shows(clocks->told_ns, now);
    const bool is_due = now >= clocks->send_at || hr_max(step_ns, -step_ns) > HR_NS_PER_S;
    if (is_due) {
        clocks->send_at = hr_next_beat(now, SEND_EVERY_NS);
        clocks->told_ns = ahead_ns;
    }

    for (uint32_t i = 0; i < clocks->members->count; i++) {
        if ((is_due || clocks->by_member[i].has_asked) && is_recipient(clocks->members, i)) {
            send_to(clocks, i, (struct hr_wall){shown}, now);
        }
    }
}

void hr_remote_clocks_ask(struct hr_remote_clocks *clocks)
{
    clocks->send_at = 0;
    for (uint32_t i = 0; i < clocks->members->count; i++) {
        clocks->by_member[i].is_asked = is_recipient(clocks->members, i);
    }
}

bool hr_remote_clocks_await_answer(const struct hr_remote_clocks *clocks)
{
    for (uint32_t i = 0; i < clocks->members->count; i++) {
        if (clocks->by_member[i].is_asked && is_recipient(clocks->members, i)) {
            return true;
        }
    }
    return false;
}

bool hr_remote_clocks_receive(struct hr_remote_clocks *clocks, uint32_t member, struct hr_span body, hr_ns now)
{
    hr_assert(member < clocks->members->count && is_remote(clocks->members, member));
    struct hr_remote_clock_message message;
    if (hr_remote_clock_message_decode(body, &message) != HR_OK) {
        return false;
    }
    const struct hr_remote_clock before = clocks->by_member[member];
    clocks->by_member[member] = (struct hr_remote_clock){
        .arrived_at = now,
        .stamp = message.stamp,
        .least_ns = message.shown.ns - now,
        .most_ns = message.echo == 0 ? INT64_MAX : message.shown.ns - hr_min(message.echo, now),
        .is_asked = before.is_asked && !message.is_answer,
        .has_asked = before.has_asked || message.is_question,
    };
    return true;
}

/* --- comparing --- */

static bool is_lost(const struct hr_remote_clocks *clocks, uint32_t member)
{
    for (uint32_t i = 0; i < clocks->lost.count; i++) {
        if (hr_span_equal(clocks->lost.names[i], hr_span_of(clocks->members->all[member].region))) {
            return true;
        }
    }
    return false;
}

bool hr_remote_clocks_can_confirm(const struct hr_remote_clocks *clocks)
{
    const struct hr_members *members = clocks->members;
    bool has_older = false;
    for (uint32_t i = 0; i < members->count; i++) {
        if (!is_remote(members, i) || members->all[i].state == HR_MEMBER_LEFT || is_lost(clocks, i)) {
            continue;
        }
        if (hr_member_understands(&members->all[i], HR_PEER_MESSAGE_REMOTE_CLOCK)) {
            return true;
        }
        has_older = true;
    }
    return clocks->expects_regions && !clocks->lost.are_all_others && !has_older;
}

/* How far a region's clocks are from some time, by the node of that region whose reading is closest. */
struct distance {
    const char *region;
    int64_t least_ahead_ns; /* the value nearest to 0 that the transit allows */
    bool is_near;           /* all values that it allows are within HR_CLOCK_STEP_NS */
};

struct distances {
    uint32_t count;
    struct distance all[HR_SWIM_REGIONS_MAX];
};

static struct distance distance_of(const struct hr_remote_clock *clock, int64_t ahead_ns, hr_ns now)
{
    const int64_t time = hr_clock_shows(ahead_ns, now);
    const int64_t least_ns = hr_clock_shows(clock->least_ns, now) - time;
    const int64_t most_ns = hr_clock_shows(clock->most_ns, now) - time;
    return (struct distance){.least_ahead_ns = least_ns > 0 ? least_ns : hr_min(most_ns, (int64_t)0),
                             .is_near = least_ns >= -HR_CLOCK_STEP_NS && most_ns <= HR_CLOCK_STEP_NS};
}

/* A cluster without a list of regions may have more than fit. Those are left out. */
static void add_distance(struct distances *distances, struct distance new)
{
    for (uint32_t i = 0; i < distances->count; i++) {
        struct distance *old = &distances->all[i];
        if (strcmp(old->region, new.region) == 0) {
            old->is_near |= new.is_near;
            if (hr_max(new.least_ahead_ns, -new.least_ahead_ns) < hr_max(old->least_ahead_ns, -old->least_ahead_ns)) {
                old->least_ahead_ns = new.least_ahead_ns;
            }
            return;
        }
    }
    if (distances->count < HR_SWIM_REGIONS_MAX) {
        distances->all[distances->count++] = new;
    }
}

static struct distances distances_from(const struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now)
{
    struct distances distances = {0};
    for (uint32_t i = 0; i < clocks->members->count; i++) {
        const struct hr_remote_clock *clock = &clocks->by_member[i];
        if (clock->arrived_at != 0 && now - clock->arrived_at < VALID_NS && !is_lost(clocks, i)) {
            struct distance distance = distance_of(clock, ahead_ns, now);
            distance.region = clocks->members->all[i].region;
            add_distance(&distances, distance);
        }
    }
    return distances;
}

bool hr_remote_clocks_are_heard(const struct hr_remote_clocks *clocks, hr_ns now)
{
    return distances_from(clocks, 0, now).count > 0;
}

bool hr_remote_clocks_confirm(const struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now)
{
    const struct distances distances = distances_from(clocks, ahead_ns, now);
    uint32_t near_count = 0;
    for (uint32_t i = 0; i < distances.count; i++) {
        near_count += distances.all[i].is_near;
    }
    return near_count > 0 && 2 * near_count >= distances.count;
}

void hr_remote_clocks_compare(const struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now,
                              struct hr_clock_report *report)
{
    const struct distances distances = distances_from(clocks, ahead_ns, now);
    report->count = distances.count;
    for (uint32_t i = 0; i < distances.count; i++) {
        report->others[i] = hr_region_clock_of(distances.all[i].region, distances.all[i].least_ahead_ns);
    }
}

/* Liveness after the last fault, in three phases. Idle, until leases and quarantines have ended. Busy: all regions ask
 * for more than the cap, and must get the whole rate. Silent: no counter may stay promoted, and no message may be
 * sent. */
#include "chaos/strict_sim/world.h"

#define BIN_NS (50 * HR_NS_PER_MS) /* of load.c */
#define IDLE_NS (100 * HR_NS_PER_MS)
#define BUSY_NS (4 * HR_NS_PER_S)
#define SILENCE_NS (5 * HR_NS_PER_S)
#define KEEP_NS (50 * HR_NS_PER_S) /* how long caps_messages.c keeps links up and counters promoted */

/* Utilisation is not checked with fewer tokens, or if buckets overflow within a few load steps. */
#define TOKENS_MIN 400
#define LOOKS_MIN 4

static hr_ns void_ns(const struct cap_scenario *s)
{
    return hr_cap_times_of(s->tick, s->lease).lease_void;
}

/* A fault may outlast the load by an eighth; a restart then makes others wait for two leases; an epoch takes 3 s. */
static hr_ns busy_from(const struct cap_scenario *s)
{
    return s->duration + s->duration / 8 + 2 * void_ns(s) + 4 * HR_NS_PER_S;
}

/* A slow limit averages its demand over the time of four tokens. */
static hr_ns silent_from(const struct cap_scenario *s)
{
    uint64_t slowest = s->rate > 1 ? s->rate / 2 : 1; /* an epoch may have halved it */
    hr_ns fade = 8 * 4 * (hr_ns)(s->period_ns / slowest);
    return busy_from(s) + BUSY_NS + KEEP_NS + 6 * void_ns(s) + 25 * HR_NS_PER_S + fade;
}

hr_ns cap_rest_end(const struct cap_scenario *s)
{
    return s->comes_to_rest ? silent_from(s) + SILENCE_NS : s->duration;
}

uint64_t cap_rest_offered(const struct cap_world *world)
{
    const struct cap_scenario *s = world->scenario;
    bool is_busy = !s->is_cover && world->now >= busy_from(s) && world->now < busy_from(s) + BUSY_NS;
    return is_busy ? cap_load_cap(s) * 3 / 2 / s->regions : 0;
}

/* A lease below its minimum (region/global/strict/cap_link.h) keeps lapsing. The bounds hold, but liveness does not. */
static bool is_lease_long_enough(const struct cap_scenario *s)
{
    hr_ns delay = s->delay + s->delay * s->jitter_permille / 1000;
    if (s->is_uneven) {
        delay = delay * 9 / 5; /* world.c */
    }
    return s->lease >= 6 * s->tick && s->lease >= 2 * delay;
}

/* L1: in the second half of the busy phase, the rate of the current epoch is used. */
static void look_at_use(struct cap_world *world)
{
    const struct cap_scenario *s = world->scenario;
    const struct hr_lend_rule *rule = &world->limits[world->regions[0].epoch - 1].lend;
    hr_ns from = busy_from(s) + BUSY_NS / 2, until = busy_from(s) + BUSY_NS;
    int64_t all = hr_mul_div(rule->rate / rule->token, until - from, (int64_t)rule->scale.period_ns), used = 0;
    for (hr_ns at = from; at < until; at += BIN_NS) {
        used += (int64_t)world->bin_admitted[at / BIN_NS];
    }
    int64_t in_a_look = hr_mul_div(rule->rate, s->step, (int64_t)rule->scale.period_ns) + rule->token;
    if (is_lease_long_enough(s) && all >= TOKENS_MIN && rule->depth / s->regions >= LOOKS_MIN * in_a_look) {
        cap_world_fail(world, "L1 less than the rate is used after all has healed", all - all / 10 - used);
    }
}

static uint64_t messages_of(const struct cap_world *world)
{
    uint64_t messages = 0;
    for (uint32_t k = 0; k < world->scenario->regions; k++) {
        messages += hr_caps_counts(world->regions[k].caps).messages_out;
    }
    return messages;
}

static void look_at_silence(struct cap_world *world)
{
    cap_world_fail(world, "L2 messages are sent though nothing goes on",
                   (int64_t)(messages_of(world) - world->messages_at_rest));
    for (uint32_t k = 0; k < world->scenario->regions; k++) {
        struct cap_region *region = &world->regions[k];
        cap_world_fail(world, "L3 a counter is hot though nothing goes on", hr_caps_hot_count(region->caps));
        cap_world_fail(world, "L4 an epoch is not adopted", !hr_caps_is_adopted(region->caps));
    }
}

/* Load steps are longer while there is no demand. */
hr_ns cap_rest_step(const struct cap_world *world)
{
    const struct cap_scenario *s = world->scenario;
    bool is_idle =
        world->now >= s->duration && (world->now < busy_from(s) - IDLE_NS || world->now > busy_from(s) + BUSY_NS);
    return is_idle ? IDLE_NS : s->step;
}

/* True in the first load step at or after the instant. */
static bool is_at(const struct cap_world *world, hr_ns at)
{
    return world->now >= at && world->now < at + cap_rest_step(world);
}

void cap_rest_look(struct cap_world *world)
{
    const struct cap_scenario *s = world->scenario;
    if (!s->comes_to_rest || world->now < busy_from(s)) {
        return;
    }
    if (!s->is_cover && is_at(world, busy_from(s) + BUSY_NS)) {
        look_at_use(world);
    }
    if (is_at(world, silent_from(s))) {
        world->messages_at_rest = messages_of(world);
    }
    if (is_at(world, silent_from(s) + SILENCE_NS - HR_NS_PER_S)) {
        look_at_silence(world);
    }
}

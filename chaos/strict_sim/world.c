#include "chaos/strict_sim/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

#define LIMIT_NUMBER 7U
#define OUTBOX_BYTES (1U << 16)
#define WRITE_NS_MAX (20 * HR_NS_PER_MS)

/* ---- clocks and events ---- */

/* Each region's clock has its own origin and drift. */
hr_ns cap_world_clock(const struct cap_world *world, uint32_t k)
{
    return hr_sim_clock_read(&world->regions[k].clock, world->now).steady;
}

/* The simulated time at which a region's clock will have reached `shown`. */
static hr_ns when_shown(const struct cap_world *world, uint32_t k, hr_ns shown)
{
    hr_ns left = shown - cap_world_clock(world, k);
    if (left <= 0) {
        return world->now;
    }
    return world->now + left + left / 1000 + HR_NS_PER_US; /* a little late, whatever the clock's rate */
}

static void push(struct cap_world *world, struct hr_sim_event event)
{
    if (hr_queue_put(&world->events, event) != HR_OK) {
        cap_world_note(world, "out of memory", 0);
    }
}

void cap_world_note(struct cap_world *world, const char *what, int64_t by)
{
    if (world->violation[0] == '\0') {
        (void)snprintf(world->violation, sizeof world->violation, "%s", what);
        world->violated_at = world->now;
        world->violated_by = by;
    }
}

/* ---- the network ---- */

static bool is_cut(const struct cap_world *world, uint32_t from, uint32_t to)
{
    if (world->mute[from] > 0 || world->deaf[to] > 0) {
        return true;
    }
    for (uint32_t i = 0; i < world->scenario->fault_count; i++) {
        uint32_t side = world->scenario->faults[i].who;
        if (world->is_split[i] && ((side >> from ^ side >> to) & 1) != 0) {
            return true;
        }
    }
    return false;
}

/* J4: no region sends units before it has logged them. */
static void check_log(struct cap_world *world, uint32_t from, uint32_t to, const struct hr_cover_record *sent)
{
    const struct cap_region *region = &world->regions[from];
    int64_t logged = 0;
    for (uint32_t w = 0; w < HR_COVER_WINDOWS; w++) {
        const struct hr_cover_snapshot *snapshot = &region->disk[w].snapshot;
        bool is_window = region->has_disk[w] && snapshot->label == sent->label && snapshot->boot == sent->boot;
        if (is_window) {
            logged = hr_max(logged, snapshot->rows[to].out);
        }
    }
    cap_world_fail(world, "J4 units were given that the log does not know of", sent->out - logged);
}

static void check_sent(struct cap_world *world, uint32_t from, uint32_t to, struct hr_span message)
{
    struct hr_cap_reader reader;
    struct hr_cap_header header;
    struct hr_cap_record record;
    enum hr_err err = hr_cap_read_header(message, &reader, &header);
    hr_assert(err == HR_OK);
    while (hr_cap_read_record(&reader, &record)) {
        if (record.is_cover) {
            check_log(world, from, to, &record.cover);
        }
    }
}

static void send(struct cap_world *world, uint32_t from, const struct hr_peer_message *packet)
{
    const struct cap_scenario *s = world->scenario;
    uint32_t to = (uint32_t)packet->to - 1;
    if (world->checks && s->has_log) {
        check_sent(world, from, to, packet->body);
    }
    if (is_cut(world, from, to)) {
        return;
    }
    struct hr_sim_link *link = hr_net_link(world->net, from, to);
    bool is_faulty = world->now < s->duration;
    link->loss_ppm = is_faulty ? s->loss_permille * HR_SIM_PPM_PER_MILLE : 0;
    link->overtake_ppm = is_faulty ? s->reorder_permille * HR_SIM_PPM_PER_MILLE : 0;
    link->overtake_ns = hr_rng_chance(&world->net_rng, 3, 4) ? 4 * s->tick : 3 * s->lease;
    const struct hr_sim_message message = {.from = from, .to = to, .body = packet->body};
    hr_net_send_message(world->net, &message, world->now);
}

/* ---- regions ---- */

static struct hr_share *host_share(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    struct cap_region *region = context;
    (void)id;
    (void)limit;
    if (!region->has_share) {
        hr_share_init(&region->share, now);
        region->has_share = true;
    }
    return &region->share;
}

static struct hr_escrow *host_escrow(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    struct cap_region *region = context;
    (void)id;
    (void)limit;
    (void)now;
    return &region->escrow;
}

static struct hr_cover_when host_when(void *context, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    struct cap_region *region = context;
    const struct cap_scenario *s = region->world->scenario;
    hr_ns wall = region->world->now + region->wall_skew + 10 * HR_NS_PER_S;
    (void)id;
    (void)limit;
    (void)now;
    if (s->period_ns == 0) {
        return (struct hr_cover_when){0};
    }
    hr_ns length = (hr_ns)s->period_ns;
    return (struct hr_cover_when){.label = wall / length, .age_ns = wall % length, .length_ns = length};
}

/* The disk is read only at a start. At a later promotion the escrow still holds the usage. */
static bool host_load_window(void *context, struct hr_id128 id, uint32_t limit, uint32_t place,
                             struct hr_cover_snapshot *ret_snapshot)
{
    const struct cap_region *region = context;
    (void)id;
    (void)limit;
    *ret_snapshot = region->disk[place].snapshot;
    return region->is_starting && region->has_disk[place];
}

static void configure(struct cap_world *world, uint32_t k, uint32_t epoch)
{
    struct cap_region *region = &world->regions[k];
    enum hr_err err = hr_caps_configure(region->caps, epoch, &world->limits[epoch - 1], 1, cap_world_clock(world, k));
    hr_assert(err == HR_OK);
}

static void start_region(struct cap_world *world, uint32_t k, bool is_first)
{
    const struct cap_scenario *s = world->scenario;
    struct cap_region *region = &world->regions[k];
    region->boot++;
    region->is_up = true;
    region->clock.steady_base = (int64_t)hr_rng_below(&world->net_rng, 1000) * HR_NS_PER_S;
    region->has_share = false;
    region->escrow = (struct hr_escrow){.label = INT64_MIN};
    hr_ns now = cap_world_clock(world, k);
    struct hr_caps_config config = {.region_count = s->regions,
                                    .self = k,
                                    .counters_max = 2,
                                    .links_max = 8,
                                    .limits_max = 2,
                                    .tick = s->tick,
                                    .lease = s->lease,
                                    .incarnation = region->boot,
                                    .is_sole = s->is_sole};
    struct hr_caps_host host = {.context = region,
                                .share = host_share,
                                .escrow = host_escrow,
                                .when = host_when,
                                .load_window = host_load_window};
    struct hr_bump measure = {0}, bump = {0};
    (void)hr_caps_init(&config, &host, &measure, now);
    hr_outbox_init(&region->outbox, OUTBOX_BYTES, &measure);
    if (region->memory == NULL) {
        region->memory = calloc(1, measure.taken);
        hr_assert(region->memory != NULL);
    }
    bump.at = region->memory;
    region->caps = hr_caps_init(&config, &host, &bump, now);
    hr_outbox_init(&region->outbox, OUTBOX_BYTES, &bump);
    hr_caps_own(region->caps, 0, now, is_first, s->has_log ? 77 : 0);
    for (uint32_t j = 0; j < s->regions; j++) {
        if (j != k) {
            enum hr_err err = hr_caps_set_owner(region->caps, j, 0, j + 1);
            hr_assert(err == HR_OK);
        }
    }
    configure(world, k, 1);
    if (region->epoch == 2) {
        configure(world, k, 2);
    }
    region->is_starting = true;
    enum hr_err touched = hr_caps_touch(region->caps, world->id, LIMIT_NUMBER, now);
    hr_assert(touched == HR_OK);
    region->is_starting = false;
}

static void note_stale_loans(struct cap_world *world, uint32_t k)
{
    struct cap_region *region = &world->regions[k];
    struct hr_lend *lend = hr_caps_lend(region->caps, world->id);
    for (uint32_t j = 0; j < world->scenario->regions && lend != NULL && !world->scenario->is_sole; j++) {
        const struct hr_cap_link *link = hr_caps_link(region->caps, j, 0);
        struct cap_stale *stale = &region->stale_loans[j];
        hr_ns now = cap_world_clock(world, k);
        if (link != NULL && hr_cap_link_may_use(link, now) && lend->debts[j].rate > 0 && stale->until <= world->now) {
            hr_ns left = link->lease_until - now;
            *stale = (struct cap_stale){lend->debts[j].rate, lend->debts[j].depth,
                                        world->now + left - left / 1000000 * region->clock.drift_ppm};
        }
    }
}

static void start_writes(struct cap_world *world, uint32_t k)
{
    struct cap_region *region = &world->regions[k];
    struct hr_caps_write write;
    while (world->scenario->has_log && hr_caps_next_write(region->caps, &write)) {
        const struct hr_sim_message message = {
            .from = k, .to = k, .to_generation = region->boot, .body = {(const char *)&write, sizeof write}};
        hr_net_send_message(world->net, &message, world->now);
    }
}

/* Puts a completed write on the disk. A write that a restart overtakes is lost. */
static void end_write(struct cap_world *world, const struct hr_sim_message *message)
{
    struct cap_region *region = &world->regions[message->to];
    if (region->boot != message->to_generation) {
        return;
    }
    struct hr_caps_write write;
    memcpy(&write, message->body.at, sizeof write);
    region->disk[write.window] = write;
    region->has_disk[write.window] = true;
    hr_caps_written(region->caps, &write, true, cap_world_clock(world, message->to));
}

static void deliver(struct cap_world *world, const struct hr_sim_message *message)
{
    struct cap_region *region = &world->regions[message->to];
    if (!region->is_up) {
        return;
    }
    if (message->from == message->to) {
        end_write(world, message);
    } else if (hr_caps_receive(region->caps, message->from + 1, message->body, cap_world_clock(world, message->to)) !=
               HR_OK) {
        cap_world_note(world, "a message was refused", 0);
    }
}

static void turn(struct cap_world *world, uint32_t k)
{
    struct cap_region *region = &world->regions[k];
    struct hr_peer_message message;
    hr_ns now = cap_world_clock(world, k);
    if (now >= hr_caps_deadline(region->caps)) {
        hr_caps_tick(region->caps, now, &region->outbox);
    }
    while (hr_outbox_next(&region->outbox, &message)) {
        send(world, k, &message);
    }
    start_writes(world, k);
}

/* ---- faults ---- */

static void begin_fault(struct cap_world *world, uint32_t i)
{
    const struct cap_fault *fault = &world->scenario->faults[i];
    world->deaf[fault->who % HR_REGIONS_MAX] += fault->kind == CAP_CUT || fault->kind == CAP_DEAF;
    world->mute[fault->who % HR_REGIONS_MAX] += fault->kind == CAP_CUT || fault->kind == CAP_MUTE;
    world->is_split[i] = fault->kind == CAP_SPLIT;
    if (fault->kind == CAP_CRASH && world->regions[fault->who].is_up) {
        note_stale_loans(world, fault->who);
        world->regions[fault->who].is_up = false;
    }
    for (uint32_t k = 0; k < world->scenario->regions && fault->kind == CAP_NEW_EPOCH; k++) {
        hr_ns seen = (hr_ns)hr_rng_below(&world->net_rng, (uint64_t)(3 * HR_NS_PER_S));
        push(world, (struct hr_sim_event){.at = world->now + seen, .kind = CAP_EVENT_EPOCH, .who = k});
    }
}

static void end_fault(struct cap_world *world, uint32_t i)
{
    const struct cap_fault *fault = &world->scenario->faults[i];
    world->deaf[fault->who % HR_REGIONS_MAX] -= fault->kind == CAP_CUT || fault->kind == CAP_DEAF;
    world->mute[fault->who % HR_REGIONS_MAX] -= fault->kind == CAP_CUT || fault->kind == CAP_MUTE;
    world->is_split[i] = false;
    if (fault->kind == CAP_CRASH && !world->regions[fault->who].is_up) {
        start_region(world, fault->who, false);
    }
}

static void learn_epoch(struct cap_world *world, uint32_t k)
{
    struct cap_region *region = &world->regions[k];
    if (region->epoch == 2) {
        return;
    }
    region->epoch = 2;
    if (region->is_up) {
        configure(world, k, 2);
    }
}

/* ---- a run ---- */

static void set_limit(struct cap_world *world, uint32_t epoch, uint64_t rate, uint64_t burst, const uint32_t *weights)
{
    const struct cap_scenario *s = world->scenario;
    struct hr_cap_limit *limit = &world->limits[epoch - 1];
    *limit = (struct hr_cap_limit){.number = LIMIT_NUMBER, .is_cover = s->is_cover};
    if (!s->is_cover) {
        struct hr_lend_numbers numbers = {rate, s->period_ns, burst, s->reserve_permille, 0};
        hr_lend_rule_init(&limit->lend, &numbers, s->regions, weights);
        if (s->spreads) {
            (void)hr_lend_rule_spread(&limit->lend);
        }
        return;
    }
    limit->cover = (struct hr_cover_rule){.total = (int64_t)rate,
                                          .reserve_permille = s->reserve_permille,
                                          .reserve_decays = s->reserve_decays,
                                          .has_windows = s->period_ns > 0,
                                          .has_log = s->has_log,
                                          .count = s->regions};
    for (uint32_t k = 0; k < s->regions; k++) {
        limit->cover.weights[k] = weights[k];
    }
}

static void set_limits(struct cap_world *world, struct hr_rng *rng)
{
    const struct cap_scenario *s = world->scenario;
    uint32_t weights[2][HR_REGIONS_MAX] = {0}, divisor = 1;
    for (uint32_t k = 0; k < s->regions; k++) {
        weights[0][k] = s->is_uneven ? 200 + (uint32_t)hr_rng_below(rng, 1000) : 1;
        weights[1][k] = weights[0][k];
    }
    for (uint32_t i = 0; i < s->fault_count; i++) {
        if (s->faults[i].kind == CAP_NEW_EPOCH && s->faults[i].who < 2) {
            weights[s->faults[i].who][s->regions - 1] = 0;
        } else if (s->faults[i].kind == CAP_NEW_EPOCH) {
            divisor = 2;
        }
    }
    set_limit(world, 1, s->rate, s->burst, weights[0]);
    uint64_t rate = s->rate / divisor, burst = s->burst / divisor;
    set_limit(world, 2, rate == 0 ? 1 : rate, burst == 0 ? 1 : burst, weights[1]);
    if (world->limits[0].lend.is_pooled != world->limits[1].lend.is_pooled) {
        world->limits[1] = world->limits[0]; /* another shape would be another limit */
    }
    for (uint32_t e = 0; e < 2 && !s->is_cover; e++) {
        hr_lend_base_shares_of(&world->limits[e].lend, world->id.lo, &world->base_shares[e]);
    }
}

static void set_links(struct cap_world *world, struct hr_rng *rng)
{
    const struct cap_scenario *s = world->scenario;
    for (uint32_t i = 0; i < s->regions; i++) {
        for (uint32_t j = 0; j < s->regions; j++) {
            uint64_t permille = s->is_uneven ? 200 + hr_rng_below(rng, 1600) : 1000;
            hr_ns delay = s->delay / 1000 * (hr_ns)permille, swing = delay / 1000 * s->jitter_permille;
            *hr_net_link(world->net, i, j) =
                (struct hr_sim_link){.delay_ns = delay - swing,
                                     .spread_ns = 2 * swing,
                                     .twice_ppm = s->double_permille * HR_SIM_PPM_PER_MILLE};
        }
        *hr_net_link(world->net, i, i) = (struct hr_sim_link){.delay_ns = 1, .spread_ns = WRITE_NS_MAX};
    }
}

static void begin(struct cap_world *world)
{
    const struct cap_scenario *s = world->scenario;
    struct hr_rng rng = {world->seed * 31 + 5};
    world->load_rng.state = world->seed * 1000003 + 1;
    world->net_rng.state = world->seed * 7919 + 13;
    world->id = (struct hr_id128){world->seed % 1000, world->seed};
    world->net = hr_net_new(s->regions, world->seed);
    hr_assert(world->net != NULL);
    set_limits(world, &rng);
    set_links(world, &rng);
    world->central_level = s->is_cover ? 0 : world->limits[0].lend.depth;
    for (uint32_t k = 0; k < s->regions; k++) {
        struct cap_region *region = &world->regions[k];
        region->world = world;
        region->place = k;
        region->epoch = 1;
        region->clock.drift_ppm =
            s->drift_ppm == 0 ? 0 : (int32_t)hr_random_between(&rng, -(int64_t)s->drift_ppm, s->drift_ppm);
        region->wall_skew = s->skew == 0 ? 0 : (hr_ns)hr_rng_below(&rng, (uint64_t)(2 * s->skew)) - s->skew;
        start_region(world, k, true);
    }
    push(world, (struct hr_sim_event){.at = 0, .kind = CAP_EVENT_LOAD});
    for (uint32_t i = 0; i < s->fault_count; i++) {
        push(world, (struct hr_sim_event){.at = s->faults[i].from, .kind = CAP_EVENT_FAULT, .who = i});
        push(world, (struct hr_sim_event){.at = s->faults[i].until, .kind = CAP_EVENT_FAULT_END, .who = i});
    }
}

static void carry_out(struct cap_world *world, const struct hr_sim_event *event)
{
    switch ((enum cap_event_kind)event->kind) {
    case CAP_EVENT_LOAD:
        cap_load_step(world);
        cap_rest_look(world);
        push(world, (struct hr_sim_event){.at = world->now + cap_rest_step(world), .kind = CAP_EVENT_LOAD});
        break;
    case CAP_EVENT_FAULT:
        begin_fault(world, event->who);
        break;
    case CAP_EVENT_FAULT_END:
        end_fault(world, event->who);
        break;
    case CAP_EVENT_EPOCH:
        learn_epoch(world, event->who);
        break;
    }
}

/* Processes the message or event that is due now. */
static void take_event(struct cap_world *world)
{
    struct hr_sim_message message;
    struct hr_sim_event event;
    if (hr_net_receive_message(world->net, world->now, &message)) {
        deliver(world, &message);
    } else if (hr_queue_take(&world->events, &event)) {
        carry_out(world, &event);
        if (event.kind == CAP_EVENT_LOAD) {
            return;
        }
    }
    for (uint32_t i = 0; i < world->scenario->regions; i++) {
        if (world->regions[i].is_up) {
            start_writes(world, i);
        }
    }
}

/* The region whose next turn comes first, if that is before `until`. */
static uint32_t next_turn(const struct cap_world *world, hr_ns until, hr_ns *ret_at)
{
    uint32_t best = HR_REGIONS_MAX;
    hr_ns at = until;
    for (uint32_t k = 0; k < world->scenario->regions; k++) {
        if (world->regions[k].is_up) {
            hr_ns due = when_shown(world, k, hr_caps_deadline(world->regions[k].caps));
            if (due < at) {
                at = due;
                best = k;
            }
        }
    }
    *ret_at = at;
    return best;
}

void cap_world_run(struct cap_world *world, const struct cap_scenario *scenario, uint64_t seed, bool checks)
{
    cap_world_free(world);
    memset(world, 0, sizeof *world);
    world->scenario = scenario;
    world->seed = seed;
    world->checks = checks;
    begin(world);
    hr_ns end = cap_rest_end(scenario);
    while (world->violation[0] == '\0') {
        hr_ns at = 0;
        uint32_t k = next_turn(world, hr_min(hr_queue_deadline(&world->events), hr_net_deadline(world->net)), &at);
        if (at > end) {
            break;
        }
        world->now = hr_max(world->now, at);
        if (k < HR_REGIONS_MAX) {
            turn(world, k);
        } else {
            take_event(world);
        }
        if (checks) {
            cap_audit(world);
        }
    }
}

void cap_world_free(struct cap_world *world)
{
    hr_queue_deinit(&world->events);
    hr_net_free(world->net);
    world->net = NULL;
    for (uint32_t k = 0; k < HR_REGIONS_MAX; k++) {
        free(world->regions[k].memory);
        world->regions[k].memory = NULL;
    }
}

/* Whole cores of three regions, of which eu and us lose their link. */
#include "base/le.h"
#include "gossip/message/detour.h"
#include "gossip/message/protocol_level.h"
#include "node/core/core_state.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/node/core/cap_cluster.h"

#define LIMIT 900
#define LINK_DELAY_MS_MAX 50

enum { AP, EU, US };
enum { AP_1 = AP * NODES_EACH, EU_1 = EU * NODES_EACH, US_1 = US * NODES_EACH };

static void configure_current(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    configure(cluster, index, config);
    config->self.incarnation = hr_first_incarnation(hr_generation_of(config->self.incarnation), HR_PROTOCOL_LEVEL);
}

/* A strict rate and a loose quota. */
static struct world *open_regions(uint64_t seed)
{
    struct setting setting = daily(LIMIT);
    setting.rules[BUCKET] =
        (struct hr_rule){.algorithm = HR_TOKEN_BUCKET, .capacity = RATE, .rate = RATE, .period_ns = HR_NS_PER_S};
    struct world *world = open_world(seed, &setting);
    world->cluster.reorders = false;
    world->cluster.configure = configure_current;
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    assert_int_equal(hr_limit_set_build(&world->cluster.set, world->limits, 2, world->cluster.set_memory,
                                        hr_limit_set_bytes(world->limits, 2)),
                     HR_OK);
    for (uint32_t i = 0; i < NODES; i++) {
        end_boot(world, i, false);
        cluster_boot(&world->cluster, i);
    }
    idle(world, 9000);
    return world;
}

static struct hr_core *core_of(const struct world *world, uint32_t index)
{
    return world->cluster.cores[index];
}

static struct hr_dead_links dead_links(const struct world *world, uint32_t index, uint32_t region)
{
    return hr_detours_dead_links(hr_core_detours(core_of(world, index)), hr_span_of(region_names[region]),
                                 steady_of(world, index));
}

static void assert_no_dead_link(const struct world *world)
{
    for (uint32_t pair = 0; pair < NODES * REGIONS; pair++) {
        if (core_of(world, pair / REGIONS) != NULL) {
            const struct hr_dead_links links = dead_links(world, pair / REGIONS, pair % REGIONS);
            assert_false(links.is_inbound_down || links.is_outbound_down);
        }
    }
}

static void idle_without_a_split(struct world *world, int ms)
{
    for (; ms > 0; ms -= 50) {
        idle(world, 50);
        for (uint32_t i = 0; i < NODES; i++) {
            assert_int_equal(hr_loose_status(hr_core_loose(core_of(world, i))).share_ppm, HR_PPM);
            for (uint32_t member = 0; member < NODES; member++) {
                assert_true(hr_member_is_live(&hr_core_members(core_of(world, i))->all[member]));
            }
        }
    }
}

static void assert_spent_in_both(struct world *world, uint32_t customer, uint32_t first, uint32_t second)
{
    assert_true(spend(world, first, QUOTA, customer, LIMIT));
    idle(world, 2 * LINK_DELAY_MS_MAX + 200);
    assert_false(spend(world, second, QUOTA, customer, 1));
}

static void a_dead_link_is_no_split_whichever_way_it_is_dead(void **state)
{
    (void)state;
    struct world *world = open_regions(1);
    for (uint32_t ways = 1; ways <= 3; ways++) {
        const bool is_dead_to_us = (ways & 1) != 0, is_dead_to_eu = (ways & 2) != 0;
        world->cluster.is_cut[EU][US] = is_dead_to_us;
        world->cluster.is_cut[US][EU] = is_dead_to_eu;
        idle_without_a_split(world, 5000);
        assert_spent_in_both(world, ways, EU, US);
        assert_spent_in_both(world, 10 + ways, US, EU);
        assert_int_equal(dead_links(world, EU_1, US).is_outbound_down, is_dead_to_us);
        assert_int_equal(dead_links(world, EU_1, US).is_inbound_down, is_dead_to_eu);
        assert_int_equal(dead_links(world, US_1, EU).is_inbound_down, is_dead_to_us);
        assert_int_equal(dead_links(world, US_1, EU).is_outbound_down, is_dead_to_eu);

        cut(world, US, false);
        idle_without_a_split(world, 2500);
        assert_no_dead_link(world);
        world->cluster.sent[HR_PEER_MESSAGE_DETOUR] = 0;
        idle(world, 1000);
        assert_int_equal(world->cluster.sent[HR_PEER_MESSAGE_DETOUR], 0);
    }
    close_world(world);
}

static struct world *open_with_dead_link(uint64_t seed)
{
    struct world *world = open_regions(seed);
    world->cluster.is_cut[EU][US] = world->cluster.is_cut[US][EU] = true;
    idle(world, 5000);
    return world;
}

/* Without a loan from us, eu could reach 60 % of the rate. */
static void a_strict_rate_is_lent_over_a_detour_and_never_exceeded(void **state)
{
    (void)state;
    struct world *world = open_with_dead_link(2);
    const uint32_t in_eu[REGIONS] = {[EU] = 2 * RATE}, in_all[REGIONS] = {RATE, RATE, RATE};
    run(world, MS(3000), in_eu, BUCKET);
    const uint64_t before = world->admitted[BUCKET];
    run(world, MS(3000), in_eu, BUCKET);
    assert_in_range(world->admitted[BUCKET] - before, 3 * RATE * 3 / 4, 4 * RATE);
    for (int flap = 0; flap < 4; flap++) {
        world->cluster.is_cut[EU][US] = world->cluster.is_cut[US][EU] = flap % 2 == 1;
        run(world, MS(2500), flap == 2 ? in_eu : in_all, BUCKET);
    }
    assert_true(world->highest <= RATE + SLACK);
    close_world(world);
}

static void a_detour_outlasts_its_relay_and_a_restart_of_its_ends(void **state)
{
    (void)state;
    struct world *world = open_with_dead_link(3);
    for (uint32_t index = AP_1; index < NODES; index++) {
        stop_cleanly(world, index);
        idle(world, 2000);
        assert_spent_in_both(world, index, EU, US);
        cluster_boot(&world->cluster, index);
        idle(world, 6000);
        assert_spent_in_both(world, 10 + index, US, EU);
    }
    close_world(world);
}

static void a_dead_node_or_a_region_that_is_cut_off_is_no_dead_link(void **state)
{
    (void)state;
    struct world *world = open_regions(4);
    for (int fault = 0; fault < 4; fault++) {
        cut(world, US, false);
        idle(world, 5000);
        for (uint32_t other = AP; other < US; other++) {
            world->cluster.is_cut[US][other] = (fault & 1) != 0;
            world->cluster.is_cut[other][US] = (fault & 2) != 0;
        }
        if (fault == 0) {
            end_boot(world, EU_1 + 1, true);
        }
        for (int ms = 0; ms < 9000; ms += 100) {
            idle(world, 100);
            assert_no_dead_link(world);
        }
    }
    close_world(world);
}

/* --- single packets --- */

struct sealed {
    size_t bytes;
    uint8_t at[512];
};

static uint32_t searches;
static size_t search_bytes;

static void count_search(void *user, uint64_t from, struct hr_span body, struct hr_now now)
{
    (void)user;
    (void)from;
    (void)now;
    searches++;
    search_bytes = body.bytes;
}

static struct sealed seal(struct hr_core *from, const struct hr_core *to, enum hr_peer_message_kind kind,
                          struct hr_span body)
{
    struct sealed sealed;
    const struct hr_peer_message message = hr_peer_message_of(kind, to->node, body);
    assert_true(body.bytes + HR_ENVELOPE_BYTES <= sizeof(sealed.at));
    sealed.bytes = hr_envelope_seal(&from->envelope, &message, from->members, sealed.at);
    return sealed;
}

/* Asks `relay` to pass a packet, or with none a probe, to `to`. */
static struct sealed wrap(struct hr_core *from, const struct hr_core *relay, const struct hr_core *to,
                          const struct sealed *packet)
{
    uint8_t body[400];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&out, HR_DETOUR_TO_RELAY);
    hr_le_write_u8(&out, packet->bytes > 0 ? HR_DETOUR_PACKET : HR_DETOUR_PROBE);
    hr_le_write_u64(&out, to->node);
    hr_le_write_bytes(&out, packet->at, packet->bytes);
    return seal(from, relay, HR_PEER_MESSAGE_DETOUR, (struct hr_span){(const char *)body, out.used});
}

/* Returns the one packet that the core sends in turn, or an empty one. */
static struct sealed pass(struct world *world, uint32_t index, const struct sealed *packet)
{
    const struct hr_now now = cluster_now(&world->cluster, index);
    struct hr_packet next;
    struct sealed sent = {0};
    (void)hr_core_receive(core_of(world, index), (struct hr_span){(const char *)packet->at, packet->bytes}, now);
    if (hr_core_next_packet(core_of(world, index), now, &next)) {
        assert_true(next.bytes.bytes <= sizeof(sent.at));
        sent.bytes = next.bytes.bytes;
        memcpy(sent.at, next.bytes.at, sent.bytes);
        assert_false(hr_core_next_packet(core_of(world, index), now, &next));
    }
    return sent;
}

static void assert_forgeries_are_dropped(struct world *world, uint32_t index, struct sealed packet)
{
    const uint32_t before = searches;
    for (size_t at = 0; at < packet.bytes; at++) {
        packet.at[at] ^= 1;
        assert_int_equal(pass(world, index, &packet).bytes, 0);
        packet.at[at] ^= 1;
    }
    assert_int_equal(searches, before);
}

static void a_forged_or_replayed_packet_is_dropped_and_none_is_forwarded_twice(void **state)
{
    (void)state;
    struct world *world = open_regions(5);
    struct hr_core *eu = core_of(world, EU_1), *ap = core_of(world, AP_1), *us = core_of(world, US_1);
    hr_core_set_handler(us, HR_PEER_MESSAGE_SEARCH, count_search, NULL);
    searches = 0;
    struct sealed inner = seal(eu, us, HR_PEER_MESSAGE_SEARCH, HR_SPAN("x"));

    inner.at[HR_ENVELOPE_HEAD_BYTES] ^= 1; /* the relay does not open it, so the receiver must notice */
    struct sealed first_hop = wrap(eu, ap, us, &inner), second_hop = pass(world, AP_1, &first_hop);
    assert_int_equal(second_hop.bytes, first_hop.bytes);
    assert_int_equal(pass(world, US_1, &second_hop).bytes + searches, 0);
    inner.at[HR_ENVELOPE_HEAD_BYTES] ^= 1;

    first_hop = wrap(eu, ap, us, &inner);
    assert_forgeries_are_dropped(world, AP_1, first_hop);
    second_hop = pass(world, AP_1, &first_hop);
    assert_int_equal(pass(world, AP_1, &first_hop).bytes, 0);
    assert_forgeries_are_dropped(world, US_1, second_hop);
    assert_int_equal(pass(world, US_1, &second_hop).bytes, 0);
    assert_int_equal(searches, 1);

    struct sealed again = wrap(eu, ap, us, &inner);
    again = pass(world, AP_1, &again);
    const struct sealed *const replays[] = {&second_hop, &inner, &again};
    for (size_t i = 0; i < COUNT(replays); i++) {
        assert_int_equal(pass(world, US_1, replays[i]).bytes, 0);
    }
    assert_int_equal(searches, 1);

    const struct sealed for_second_relay = wrap(eu, us, core_of(world, AP_1 + 1), &(struct sealed){0});
    first_hop = wrap(eu, ap, us, &for_second_relay);
    assert_int_equal(pass(world, AP_1, &first_hop).bytes, 0);
    close_world(world);
}

static void a_forged_or_replayed_probe_causes_no_copies(void **state)
{
    (void)state;
    struct world *world = open_regions(6);
    struct hr_core *eu = core_of(world, EU_1), *ap = core_of(world, AP_1), *us = core_of(world, US_1);
    const struct sealed first_hop = wrap(eu, ap, us, &(struct sealed){0}), second_hop = pass(world, AP_1, &first_hop);
    const uint64_t at_first = hr_detours_counts(hr_core_detours(us)).copied;
    assert_forgeries_are_dropped(world, US_1, second_hop);
    idle(world, 500);
    assert_int_equal(hr_detours_counts(hr_core_detours(us)).copied, at_first);

    assert_true(pass(world, US_1, &second_hop).bytes > 0);
    idle(world, HR_DETOUR_COPY_NS / HR_NS_PER_MS);
    const uint64_t copied = hr_detours_counts(hr_core_detours(us)).copied;
    assert_true(copied > at_first);

    assert_int_equal(pass(world, AP_1, &first_hop).bytes + pass(world, US_1, &second_hop).bytes, 0);
    idle(world, 500);
    assert_int_equal(hr_detours_counts(hr_core_detours(us)).copied, copied);
    close_world(world);
}

static void the_longest_body_takes_a_detour_and_a_longer_one_goes_directly(void **state)
{
    (void)state;
    static char body[HR_PEER_MESSAGE_BYTES_MAX];
    struct world *world = open_with_dead_link(7);
    struct hr_core *eu = core_of(world, EU_1), *us = core_of(world, US_1);
    const size_t lengths[] = {HR_DETOUR_BODY_BYTES_MAX, HR_DETOUR_BODY_BYTES_MAX + 1, HR_PEER_MESSAGE_BYTES_MAX};
    hr_core_set_handler(us, HR_PEER_MESSAGE_SEARCH, count_search, NULL);
    for (int is_healed = 0; is_healed < 2; is_healed++) {
        searches = 0;
        world->cluster.is_cut[EU][US] = !is_healed;
        for (size_t i = 0; i < COUNT(lengths); i++) {
            hr_core_send_for_driver(eu, HR_PEER_MESSAGE_SEARCH, us->node, (struct hr_span){body, lengths[i]});
            idle(world, 300);
        }
        assert_int_equal(searches, is_healed ? 3 : 1);
        assert_int_equal(search_bytes, is_healed ? HR_PEER_MESSAGE_BYTES_MAX : HR_DETOUR_BODY_BYTES_MAX);
    }
    close_world(world);
}

/* The transport replaces a connection only while its peer is not heard. */
static void a_forwarded_packet_is_contact_with_the_relay_only(void **state)
{
    (void)state;
    struct world *world = open_regions(8);
    struct hr_core *eu = core_of(world, EU_1), *ap = core_of(world, AP_1), *us = core_of(world, US_1);
    const struct sealed inner = seal(eu, us, HR_PEER_MESSAGE_MARKS, HR_SPAN("")), first_hop = wrap(eu, ap, us, &inner);
    const struct sealed second_hop = pass(world, AP_1, &first_hop);
    const struct hr_span packet = {(const char *)second_hop.at, second_hop.bytes};
    assert_int_equal(hr_detour_carried_kind(packet), HR_PEER_MESSAGE_MARKS);
    assert_int_equal(hr_core_receive(us, packet, cluster_now(&world->cluster, US_1)),
                     hr_members_find(us->members, ap->node));
    close_world(world);
}

static void set_lag(struct world *world, uint32_t a, uint32_t b, hr_ns lag_ns)
{
    world->cluster.far_lag_ns[a][b] = world->cluster.far_lag_ns[b][a] = lag_ns;
}

/* The lag grows so slowly that the link is never silent. */
static void a_link_that_slows_down_takes_a_detour_until_it_is_fast(void **state)
{
    (void)state;
    struct world *world = open_regions(7);
    for (int ms = 20; ms <= 1500; ms += 20) {
        set_lag(world, EU, US, MS(ms));
        idle_without_a_split(world, 200);
    }
    assert_spent_in_both(world, 1, EU, US);
    assert_spent_in_both(world, 2, US, EU);
    assert_true(dead_links(world, EU_1, US).is_slow && dead_links(world, US_1, EU).is_slow);

    world->cluster.far_lag_ns[US][EU] = 0;
    idle_without_a_split(world, 8000);
    assert_spent_in_both(world, 3, EU, US);
    assert_true(dead_links(world, US_1, EU).is_inbound_down);
    assert_false(dead_links(world, EU_1, US).is_inbound_down);

    set_lag(world, EU, US, MS(300)); /* still slower than the detour */
    idle_without_a_split(world, 5000);
    assert_no_dead_link(world);
    close_world(world);
}

static void a_slow_relay_serves_a_dead_link_but_not_a_slow_one(void **state)
{
    (void)state;
    struct world *world = open_regions(8);
    set_lag(world, US, EU, MS(550));
    set_lag(world, US, AP, MS(550));
    idle(world, 8000);
    const uint64_t copied = hr_detours_counts(hr_core_detours(core_of(world, US_1))).copied;
    idle(world, 2000);
    assert_int_equal(hr_detours_counts(hr_core_detours(core_of(world, US_1))).copied, copied);
    assert_no_dead_link(world);

    world->cluster.is_cut[EU][US] = world->cluster.is_cut[US][EU] = true;
    idle(world, 9000);
    assert_true(dead_links(world, EU_1, US).is_inbound_down && dead_links(world, US_1, EU).is_inbound_down);
    assert_false(dead_links(world, EU_1, US).is_slow);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_link_is_no_split_whichever_way_it_is_dead),
        cmocka_unit_test(a_strict_rate_is_lent_over_a_detour_and_never_exceeded),
        cmocka_unit_test(a_detour_outlasts_its_relay_and_a_restart_of_its_ends),
        cmocka_unit_test(a_dead_node_or_a_region_that_is_cut_off_is_no_dead_link),
        cmocka_unit_test(a_forged_or_replayed_packet_is_dropped_and_none_is_forwarded_twice),
        cmocka_unit_test(a_forged_or_replayed_probe_causes_no_copies),
        cmocka_unit_test(the_longest_body_takes_a_detour_and_a_longer_one_goes_directly),
        cmocka_unit_test(a_forwarded_packet_is_contact_with_the_relay_only),
        cmocka_unit_test(a_link_that_slows_down_takes_a_detour_until_it_is_fast),
        cmocka_unit_test(a_slow_relay_serves_a_dead_link_but_not_a_slow_one),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

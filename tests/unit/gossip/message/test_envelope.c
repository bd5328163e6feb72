/* The envelope: what a holder of the secret sealed for this node, in this boot, opens once; nothing else opens. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/message/envelope.h"
#include "gossip/message/generation.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/gossip/golden.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define A 0xa1
#define B 0xb2

/* One node of a pair that know each other. */
struct node {
    struct hr_envelope envelope;
    struct hr_member all[2];
    struct hr_members members;
    void *memory;
};

struct sealed {
    uint8_t bytes[HR_ENVELOPE_BYTES + 256];
    size_t count;
};

/* `keys`: one letter for each authentication key; the key 's' is the secret. */
static void init_keyed(struct node *node, uint64_t self, uint64_t boot, const char *cluster, const char *secret,
                       const char *keys)
{
    struct hr_hash_key key;
    memcpy(key.bytes, secret, sizeof(key.bytes));
    struct hr_envelope_config config = {&key, hr_span_of(cluster), self, boot, {0}};
    for (; *keys != '\0'; keys++) {
        config.auth.keys[config.auth.count++] = *keys == 's' ? key : (struct hr_hash_key){{(uint8_t)*keys}};
    }
    struct hr_bump measure = {NULL, 0};
    memset(node, 0, sizeof(*node));
    hr_envelope_init(&node->envelope, &config, &measure);
    node->memory = calloc(1, measure.taken);
    assert_non_null(node->memory);
    struct hr_bump bump = {node->memory, 0};
    hr_envelope_init(&node->envelope, &config, &bump);
    node->all[0] = (struct hr_member){.id = A, .incarnation = hr_generation_begin(3) + 7};
    node->all[1] = (struct hr_member){.id = B, .incarnation = hr_generation_begin(5)};
    node->members = (struct hr_members){.all = node->all, .count = 2, .count_max = 2};
}

static void init_node(struct node *node, uint64_t self, uint64_t boot, const char *cluster, const char *secret)
{
    init_keyed(node, self, boot, cluster, secret, "");
}

static void init_pair(struct node *a, struct node *b)
{
    init_node(a, A, 3, "prod", "0123456789abcdef");
    init_node(b, B, 5, "prod", "0123456789abcdef");
}

static void free_pair(struct node *a, struct node *b)
{
    free(a->memory);
    free(b->memory);
}

static struct sealed seal(struct node *from, uint64_t to, enum hr_peer_message_kind kind, enum hr_peer_channel channel,
                          const char *text)
{
    struct hr_peer_message message = {.to = to, .kind = kind, .channel = channel, .body = hr_span_of(text)};
    struct sealed sealed;
    sealed.count = hr_envelope_seal(&from->envelope, &message, &from->members, sealed.bytes);
    return sealed;
}

static enum hr_refusal open_at(struct node *at, const struct sealed *sealed)
{
    struct hr_opened opened;
    struct hr_span packet = {(const char *)sealed->bytes, sealed->count};
    return hr_envelope_open(&at->envelope, packet, &opened);
}

static void what_was_sealed_opens_with_all_that_was_said(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
    struct hr_opened opened;
    struct hr_span packet = {(const char *)sealed.bytes, sealed.count};
    assert_int_equal(sealed.count, HR_ENVELOPE_BYTES + 6);
    assert_int_equal(hr_envelope_open(&b.envelope, packet, &opened), HR_REFUSED_NOT);
    assert_int_equal(opened.from, A);
    assert_int_equal(opened.from_boot, 3);
    assert_int_equal(opened.channel, HR_CHANNEL_PEER);
    assert_int_equal(opened.kind, HR_PEER_MESSAGE_CALL);
    assert_true(hr_span_equal(opened.body, HR_SPAN("a body")));
    sealed = seal(&a, B, HR_PEER_MESSAGE_CAPS, HR_CHANNEL_GOSSIP, "");
    assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
    free_pair(&a, &b);
}

static void packets_have_the_bytes_of_their_golden_files(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed call = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
    struct sealed hello = seal(&a, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "hello");
    golden_check("envelope_call.v2", (struct hr_span){(const char *)call.bytes, call.count});
    golden_check("envelope_anyone.v2", (struct hr_span){(const char *)hello.bytes, hello.count});
    free_pair(&a, &b);
}

static void no_packet_opens_that_is_cut_off(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
    for (size_t bytes = 0; bytes < sealed.count; bytes++) {
        char *copy = exact_copy(sealed.bytes, bytes);
        struct hr_opened opened;
        enum hr_refusal refusal = hr_envelope_open(&b.envelope, (struct hr_span){copy, bytes}, &opened);
        enum hr_refusal wanted = bytes < HR_ENVELOPE_BYTES ? HR_REFUSED_TRUNCATED : HR_REFUSED_SECRET;
        if (refusal != wanted) {
            fail_msg("%zu bytes: %s", bytes, hr_refusal_text(refusal));
        }
        free(copy);
    }
    assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
    free_pair(&a, &b);
}

static void no_packet_opens_with_a_bit_changed(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
    for (size_t bit = 0; bit < 8 * sealed.count; bit++) {
        struct sealed changed = sealed;
        changed.bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
        if (open_at(&b, &changed) == HR_REFUSED_NOT) {
            fail_msg("bit %zu", bit);
        }
    }
    assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
    free_pair(&a, &b);
}

/* The receiver has the key of each way from the first message on: it must not open more by it than without. */
static void what_holds_once_is_asked_again_of_each_packet(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    for (unsigned i = 0; i < 3; i++) {
        struct sealed sealed =
            seal(&a, B, i == 1 ? HR_PEER_MESSAGE_SWIM : HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
        for (size_t bit = 0; bit < 8 * sealed.count; bit++) {
            struct sealed changed = sealed;
            changed.bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
            assert_int_not_equal(open_at(&b, &changed), HR_REFUSED_NOT);
        }
        assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
        assert_int_equal(open_at(&b, &sealed), HR_REFUSED_REPLAYED);
    }
    free_pair(&a, &b);
}

/* Seals what seal() would not. */
static struct sealed forge(struct node *from, size_t at, uint8_t byte)
{
    struct sealed sealed = seal(from, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "a body");
    sealed.bytes[at] = byte;
    struct hr_hash_key key = hr_hash_subkey(&from->envelope.keys[0], sealed.bytes, HR_ENVELOPE_DIRECTION_BYTES);
    struct hr_id128 mac = hr_keyed_hash(&key, sealed.bytes + HR_ENVELOPE_DIRECTION_BYTES,
                                        sealed.count - HR_ENVELOPE_MAC_BYTES - HR_ENVELOPE_DIRECTION_BYTES);
    for (unsigned i = 0; i < 8; i++) {
        sealed.bytes[sealed.count - 16 + i] = (uint8_t)(mac.hi >> (8 * i));
        sealed.bytes[sealed.count - 8 + i] = (uint8_t)(mac.lo >> (8 * i));
    }
    return sealed;
}

static void each_refusal_names_its_reason(void **state)
{
    (void)state;
    static const struct {
        size_t at;
        uint8_t byte;
        enum hr_refusal refusal;
    } rows[] = {
        {0, 'h', HR_REFUSED_NO_PACKET},
        {3, HR_ENVELOPE_VERSION + 1, HR_REFUSED_VERSION},
        {4, 0x5a, HR_REFUSED_CLUSTER},
        {12, 0, HR_REFUSED_MALFORMED}, /* the sender's id is then 0 */
        {12, B, HR_REFUSED_NAMESAKE},
        {20, 0, HR_REFUSED_MALFORMED},
        {28, A, HR_REFUSED_NOT_FOR_ME},
        {28, 0, HR_REFUSED_NOT_FOR_ME}, /* to whoever is there, and not SWIM's */
        {36, 4, HR_REFUSED_FOR_OTHER_BOOT},
        {36, 0, HR_REFUSED_FOR_OTHER_BOOT}, /* any boot, and not SWIM's */
        {52, 0, HR_REFUSED_MALFORMED},
        {52, HR_PEER_MESSAGE_KIND_MAX + 1, HR_REFUSED_MALFORMED},
        {53, HR_CHANNEL_PEER + 1, HR_REFUSED_MALFORMED},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct node a, b;
        init_pair(&a, &b);
        struct sealed forged = forge(&a, rows[i].at, rows[i].byte);
        enum hr_refusal refusal = open_at(&b, &forged);
        if (refusal != rows[i].refusal || b.envelope.refused[refusal] != 1) {
            fail_msg("row %zu: %s", i, hr_refusal_text(refusal));
        }
        free_pair(&a, &b);
    }
}

static void another_secret_or_cluster_is_told_apart(void **state)
{
    (void)state;
    struct node a, b, c;
    init_pair(&a, &b);
    init_node(&c, A, 3, "prod", "another secret!!");
    struct sealed sealed = seal(&c, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    assert_int_equal(open_at(&b, &sealed), HR_REFUSED_SECRET);
    free(c.memory);
    init_node(&c, A, 3, "test", "0123456789abcdef");
    sealed = seal(&c, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    assert_int_equal(open_at(&b, &sealed), HR_REFUSED_CLUSTER);
    free(c.memory);
    free_pair(&a, &b);
}

static void a_packet_opens_once_whatever_the_order(void **state)
{
    (void)state;
    static struct sealed sealed[200];
    struct node a, b;
    init_pair(&a, &b);
    for (size_t i = 0; i < COUNT(sealed); i++) {
        sealed[i] = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    }
    for (size_t i = 63; i < COUNT(sealed); i += 64) { /* backwards within each window */
        for (size_t j = 0; j < 64; j++) {
            assert_int_equal(open_at(&b, &sealed[i - j]), HR_REFUSED_NOT);
            assert_int_equal(open_at(&b, &sealed[i - j]), HR_REFUSED_REPLAYED);
        }
    }
    for (size_t i = 0; i < 192; i++) {
        assert_int_equal(open_at(&b, &sealed[i]), HR_REFUSED_REPLAYED);
    }
    assert_int_equal(open_at(&b, &sealed[199]), HR_REFUSED_NOT);
    assert_int_equal(open_at(&b, &sealed[199 - 63]), HR_REFUSED_REPLAYED);
    assert_int_equal(open_at(&b, &sealed[195]), HR_REFUSED_NOT); /* late, and within the window */
    assert_int_equal(open_at(&b, &sealed[195]), HR_REFUSED_REPLAYED);
    free_pair(&a, &b);
}

static void what_is_too_late_for_the_window_is_refused(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed first = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x"), last = first;
    for (unsigned i = 0; i < 64; i++) {
        last = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    }
    assert_int_equal(open_at(&b, &last), HR_REFUSED_NOT);
    assert_int_equal(open_at(&b, &first), HR_REFUSED_REPLAYED);
    free_pair(&a, &b);
}

static void channels_are_counted_apart(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed old[3];
    old[0] = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    old[1] = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_PEER, "x");
    old[2] = seal(&a, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    for (unsigned i = 0; i < 100; i++) {
        struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x");
        assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
    }
    assert_int_equal(open_at(&b, &old[0]), HR_REFUSED_NOT);
    assert_int_equal(open_at(&b, &old[1]), HR_REFUSED_REPLAYED);
    assert_int_equal(open_at(&b, &old[2]), HR_REFUSED_NOT);
    free_pair(&a, &b);
}

static void marks_and_other_gossip_may_overtake_each_other(void **state)
{
    (void)state;
    static const enum hr_peer_message_kind kinds[] = {HR_PEER_MESSAGE_OVERRIDES, HR_PEER_MESSAGE_MARKS};
    struct node a, b;
    init_pair(&a, &b);
    for (size_t slow = 0; slow < COUNT(kinds); slow++) {
        const struct sealed late = seal(&a, B, kinds[slow], HR_CHANNEL_GOSSIP, "x");
        for (unsigned i = 0; i < 100; i++) {
            const struct sealed sealed = seal(&a, B, kinds[1 - slow], HR_CHANNEL_GOSSIP, "x");
            assert_int_equal(open_at(&b, &sealed), HR_REFUSED_NOT);
        }
        assert_int_equal(open_at(&b, &late), HR_REFUSED_NOT);
        assert_int_equal(open_at(&b, &late), HR_REFUSED_REPLAYED);
    }
    free_pair(&a, &b);
}

static void boots_bound_what_a_packet_is_good_for(void **state)
{
    (void)state;
    struct node a, b, later;
    init_pair(&a, &b);
    struct sealed call = seal(&a, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x");
    struct sealed ping = seal(&a, B, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    init_node(&later, B, 6, "prod", "0123456789abcdef");
    assert_int_equal(open_at(&later, &call), HR_REFUSED_FOR_OTHER_BOOT);
    assert_int_equal(open_at(&later, &ping), HR_REFUSED_NOT); /* SWIM's are for any boot */
    free(later.memory);
    assert_int_equal(open_at(&b, &call), HR_REFUSED_NOT);
    init_node(&later, A, 4, "prod", "0123456789abcdef");
    struct sealed next = seal(&later, B, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x");
    assert_int_equal(open_at(&b, &next), HR_REFUSED_NOT); /* its numbers begin anew */
    assert_int_equal(open_at(&b, &next), HR_REFUSED_REPLAYED);
    assert_int_equal(open_at(&b, &ping), HR_REFUSED_OLD_BOOT);
    struct sealed anyone = seal(&a, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    assert_int_equal(open_at(&b, &anyone), HR_REFUSED_NOT); /* so that it can be told */
    free(later.memory);
    free_pair(&a, &b);
}

static void the_newest_boot_that_was_heard_is_written_to(void **state)
{
    (void)state;
    struct node a, later;
    init_node(&a, A, 3, "prod", "0123456789abcdef");
    init_node(&later, B, 9, "prod", "0123456789abcdef"); /* the members know boot 5 */
    struct sealed word = seal(&later, A, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x");
    assert_int_equal(open_at(&a, &word), HR_REFUSED_NOT);
    struct sealed answer = seal(&a, B, HR_PEER_MESSAGE_ANSWER, HR_CHANNEL_PEER, "x");
    assert_int_equal(open_at(&later, &answer), HR_REFUSED_NOT);
    free_pair(&a, &later);
}

static void a_node_does_not_hear_itself(void **state)
{
    (void)state;
    struct node a, namesake;
    init_node(&a, A, 3, "prod", "0123456789abcdef");
    init_node(&namesake, A, 4, "prod", "0123456789abcdef");
    struct sealed own = seal(&a, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    struct sealed other = seal(&namesake, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
    assert_int_equal(open_at(&a, &own), HR_REFUSED_OWN);
    assert_int_equal(open_at(&a, &other), HR_REFUSED_NAMESAKE);
    free_pair(&a, &namesake);
}

static void a_message_to_nobody_is_not_sealed(void **state)
{
    (void)state;
    static char long_body[HR_PEER_MESSAGE_BYTES_MAX + 1];
    static uint8_t out[sizeof(long_body) + HR_ENVELOPE_BYTES];
    struct node a, b;
    init_pair(&a, &b);
    assert_int_equal(seal(&a, 0xcc, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x").count, 0);
    assert_int_equal(seal(&a, 0, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x").count, 0);
    struct hr_peer_message message = {.to = B, .kind = HR_PEER_MESSAGE_STREAM, .body = {long_body, sizeof(long_body)}};
    assert_int_equal(hr_envelope_seal(&a.envelope, &message, &a.members, out), 0);
    message.body.bytes--;
    size_t bytes = hr_envelope_seal(&a.envelope, &message, &a.members, out);
    struct hr_opened opened;
    assert_int_equal(bytes, HR_PACKET_BYTES_MAX);
    assert_int_equal(hr_envelope_open(&b.envelope, (struct hr_span){(const char *)out, bytes}, &opened),
                     HR_REFUSED_NOT);
    assert_int_equal(hr_envelope_open(&b.envelope, (struct hr_span){(const char *)out, bytes + 1}, &opened),
                     HR_REFUSED_TOO_LONG);
    free_pair(&a, &b);
}

static void each_worker_of_a_node_is_written_to_by_an_id_of_its_own(void **state)
{
    (void)state;
    struct node a, first, third;
    init_node(&a, A, 3, "prod", "0123456789abcdef");
    init_node(&first, B, 5, "prod", "0123456789abcdef");
    init_node(&third, B + 2, 5, "prod", "0123456789abcdef");
    a.all[1].last_worker = 2;
    struct sealed sealed = seal(&a, B + 2, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x");
    assert_int_equal(open_at(&first, &sealed), HR_REFUSED_NOT_FOR_ME);
    assert_int_equal(open_at(&third, &sealed), HR_REFUSED_NOT);
    assert_int_equal(seal(&a, B + 3, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x").count, 0);
    assert_int_equal(seal(&a, B - 1, HR_PEER_MESSAGE_CALL, HR_CHANNEL_PEER, "x").count, 0);
    free_pair(&a, &first);
    free(third.memory);
}

static void a_packet_says_for_whom_it_is_before_it_is_opened(void **state)
{
    (void)state;
    struct node a, b;
    init_pair(&a, &b);
    struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_HOLD, HR_CHANNEL_PEER, "x");
    for (size_t bytes = 0; bytes <= sealed.count; bytes++) {
        uint64_t to = 0;
        enum hr_peer_message_kind kind = HR_PEER_MESSAGE_SWIM;
        char *copy = exact_copy(sealed.bytes, bytes);
        bool is_one = hr_envelope_peek((struct hr_span){copy, bytes}, &to, &kind);
        assert_int_equal(is_one, bytes >= HR_ENVELOPE_HEAD_BYTES);
        assert_int_equal(to, is_one ? B : 0);
        assert_int_equal(kind, is_one ? HR_PEER_MESSAGE_HOLD : HR_PEER_MESSAGE_SWIM);
        free(copy);
    }
    free_pair(&a, &b);
}

static void more_senders_than_places_are_refused(void **state)
{
    (void)state;
    struct node b;
    init_node(&b, B, 5, "prod", "0123456789abcdef");
    for (uint64_t id = 1000; id <= 1000 + HR_ENVELOPE_PEERS_MAX; id++) {
        struct node from;
        init_node(&from, id, 1, "prod", "0123456789abcdef");
        struct sealed sealed = seal(&from, 0, HR_PEER_MESSAGE_SWIM, HR_CHANNEL_GOSSIP, "x");
        free(from.memory);
        bool has_place = id < 1000 + HR_ENVELOPE_PEERS_MAX;
        assert_int_equal(open_at(&b, &sealed), has_place ? HR_REFUSED_NOT : HR_REFUSED_TOO_MANY);
    }
    free(b.memory);
}

static void keys_open_between_adjacent_steps_of_a_rotation_and_only_under_one_secret(void **state)
{
    (void)state;
    static const char *const steps[] = {"", "sa", "as", "a", "ab", "ba", "b"};
    for (size_t i = 0; i < 7 * 7 * 2; i++) {
        const char *from = steps[i % 7], *to = steps[i / 7 % 7];
        bool has_same_secret = i < 7 * 7;
        bool opens = has_same_secret && strchr(*to == '\0' ? "s" : to, *from == '\0' ? 's' : *from) != NULL;
        struct node a, b;
        init_keyed(&a, A, 3, "prod", "0123456789abcdef", from);
        init_keyed(&b, B, 5, "prod", has_same_secret ? "0123456789abcdef" : "0123456789abcdeF", to);
        for (int round = 0; round < 3; round++) { /* the third uses the cached key */
            const struct sealed sealed = seal(&a, B, HR_PEER_MESSAGE_HEARTBEAT, HR_CHANNEL_PEER, "beat");
            assert_int_equal(open_at(&b, &sealed), opens ? HR_REFUSED_NOT : HR_REFUSED_SECRET);
        }
        free_pair(&a, &b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_open_between_adjacent_steps_of_a_rotation_and_only_under_one_secret),
        cmocka_unit_test(what_was_sealed_opens_with_all_that_was_said),
        cmocka_unit_test(packets_have_the_bytes_of_their_golden_files),
        cmocka_unit_test(no_packet_opens_that_is_cut_off),
        cmocka_unit_test(no_packet_opens_with_a_bit_changed),
        cmocka_unit_test(what_holds_once_is_asked_again_of_each_packet),
        cmocka_unit_test(each_refusal_names_its_reason),
        cmocka_unit_test(another_secret_or_cluster_is_told_apart),
        cmocka_unit_test(a_packet_opens_once_whatever_the_order),
        cmocka_unit_test(what_is_too_late_for_the_window_is_refused),
        cmocka_unit_test(channels_are_counted_apart),
        cmocka_unit_test(marks_and_other_gossip_may_overtake_each_other),
        cmocka_unit_test(boots_bound_what_a_packet_is_good_for),
        cmocka_unit_test(the_newest_boot_that_was_heard_is_written_to),
        cmocka_unit_test(a_node_does_not_hear_itself),
        cmocka_unit_test(a_message_to_nobody_is_not_sealed),
        cmocka_unit_test(each_worker_of_a_node_is_written_to_by_an_id_of_its_own),
        cmocka_unit_test(a_packet_says_for_whom_it_is_before_it_is_opened),
        cmocka_unit_test(more_senders_than_places_are_refused),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* A channel without a node, for the fuzzers of Envoy's doors. It has a small config folder and one native domain. Every
 * call must be one that the core would accept, and all reserved memory must be given back. */
#ifndef HR_TESTS_FUZZ_ENVOY_CHANNEL_H
#define HR_TESTS_FUZZ_ENVOY_CHANNEL_H

#include <stdlib.h>

#include "node/door/envoy/config/config.h"
#include "node/net/codec.h"
#include "rpc/api/params.h"
#include "rpc/api/reply.h"

#define FAKE_CALLS_MAX 2048
#define FAKE_CALLS_HIGH 4 /* so that back-pressure is common */
#define FAKE_RESERVED_BYTES_MAX (256 << 10)

struct fake_channel {
    struct hr_channel channel;
    bool is_ended;
    ptrdiff_t reserved_bytes;
    uint32_t call_count;
    uint64_t tags[FAKE_CALLS_MAX];
};

static inline void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static inline struct fake_channel *fake_of(struct hr_channel *channel)
{
    return (struct fake_channel *)channel;
}

static inline struct hr_packer fake_begin_call(struct hr_channel *channel)
{
    static char room[1 << 20];
    (void)channel;
    return (struct hr_packer){room, sizeof(room), 0};
}

static inline void fake_submit(struct hr_channel *channel, enum hr_method method, uint64_t tag,
                               const struct hr_packer *params)
{
    static struct hr_params decoded;
    struct fake_channel *fake = fake_of(channel);
    struct hr_fault fault;
    require(hr_packer_fits(params) && hr_params_decode(method, hr_packer_bytes(params), &decoded, &fault));
    require(tag <= HR_MSGID_MAX && fake->call_count < FAKE_CALLS_MAX);
    fake->tags[fake->call_count++] = tag;
}

static inline bool fake_has_room(struct hr_channel *channel)
{
    return fake_of(channel)->call_count < FAKE_CALLS_HIGH;
}

static inline void fake_write(struct hr_channel *channel, struct hr_span bytes)
{
    (void)channel;
    require(bytes.bytes > 0);
}

static inline void fake_end(struct hr_channel *channel)
{
    fake_of(channel)->is_ended = true;
}

static inline bool fake_reserve(struct hr_channel *channel, ptrdiff_t bytes)
{
    ptrdiff_t sum = fake_of(channel)->reserved_bytes + bytes;
    require(sum >= 0);
    if (sum <= FAKE_RESERVED_BYTES_MAX) {
        fake_of(channel)->reserved_bytes = sum;
    }
    return sum <= FAKE_RESERVED_BYTES_MAX;
}

static inline enum hr_login fake_login(struct hr_channel *channel, struct hr_span token)
{
    (void)channel;
    (void)token;
    return HR_LOGIN_UNUSED;
}

static inline bool fake_permits(struct hr_channel *channel, enum hr_role role, struct hr_fault *ret_fault)
{
    (void)channel;
    (void)ret_fault;
    return role == HR_ROLE_CHECK;
}

static inline bool fake_is_node_ready(struct hr_channel *channel)
{
    return channel->requests % 2 == 0;
}

static inline const void *fake_shared(struct hr_channel *channel, enum hr_door door)
{
    static const char text[] =
        "domain: d\ndescriptors:\n"
        "- {key: a, rate_limit: {unit: hour, requests_per_unit: 3, name: a, durability: memory},\n"
        "   detailed_metric: true, metadata: {m: [1, x, {y: true}]}}\n"
        "- {key: a, value: u, rate_limit: {unlimited: true, replaces: [{name: a}]}}\n"
        "- {key: b, quota_mode: true, rate_limit: {unit: day, requests_per_unit: 3, scope: global}}\n"
        "- {key: c, value: 'x*', share_threshold: true,\n"
        "   descriptors: [{key: a, shadow_mode: true, rate_limit: {unit: year, scope: global, cap: loose}}]}\n";
    static struct hr_envoy_tree *tree;
    struct hr_problem problem;
    require(door == HR_DOOR_GRPC);
    if (tree == NULL) {
        tree = hr_envoy_tree_new();
        require(tree != NULL && hr_envoy_file_parse(tree, &channel->config->envoy, HR_SPAN(text), "f", &problem));
    }
    return tree;
}

static inline void fake_note_refusal(struct hr_channel *channel, enum hr_code code, const char *why)
{
    (void)channel;
    require(code < HR_CODE_COUNT && why[0] != '\0');
}

static inline void fake_init(struct fake_channel *fake)
{
    static const struct hr_channel_ops ops = {.begin_call = fake_begin_call,
                                              .submit = fake_submit,
                                              .has_room = fake_has_room,
                                              .write = fake_write,
                                              .end = fake_end,
                                              .reserve = fake_reserve,
                                              .login = fake_login,
                                              .permits = fake_permits,
                                              .is_node_ready = fake_is_node_ready,
                                              .shared = fake_shared,
                                              .note_refusal = fake_note_refusal};
    static const struct hr_node_config config = {
        .envoy = {
            .switches = {.spares_others = true, .has_metadata = true, .has_metrics = true, .has_unit_headers = true},
            .native_domain_count = 1,
            .native_domains = {"n"}}};
    *fake = (struct fake_channel){.channel = {.ops = &ops, .config = &config, .door = HR_DOOR_GRPC}};
}

/* The answer to the newest call: by its tag, an admission, a denial or a fault. Requires: there is a call. */
static inline struct hr_call_answer fake_answer(struct fake_channel *fake)
{
    static const struct hr_fault fault = {HR_CODE_UNAVAILABLE, 4, "50% "};
    static const struct hr_limit limit = {.name = {"l", 1}, .rule.capacity = 3};
    static struct hr_decision decision;
    static char room[512];
    uint64_t tag = fake->tags[--fake->call_count], kind = (tag + tag / 2048) % 4;
    struct hr_packer result = {room, sizeof(room), 0};
    decision.row_count = 1;
    decision.rows[0] = (struct hr_row){.limit = &limit, .allowed = kind != 2, .remaining = kind, .reset_after_ms = 9};
    hr_decision_reduce(&decision, 0);
    struct hr_origin origin;
    require(hr_origin_init(&origin, HR_SPAN("n"), HR_SPAN("r")) == HR_OK);
    hr_pack_decision(&result, &decision, &(struct hr_decision_form){.origin = &origin, .detail = true});
    require(hr_packer_fits(&result));
    return (struct hr_call_answer){tag, kind == 3 ? &fault : NULL, hr_packer_bytes(&result)};
}

#endif

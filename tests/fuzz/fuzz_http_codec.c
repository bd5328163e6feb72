/* Feeds arbitrary bytes to the HTTP codec: whole, with the answers in reverse order, and in pieces. Both must get the
 * same responses, every check of forward auth must be valid, and all memory must be given back. This covers the reader,
 * X-Forwarded-For, the sources of attributes and the JSON bodies. */
#include <stdlib.h>

#include "base/minmax.h"
#include "node/door/http/codec.h"
#include "rpc/api/params.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/pairs.h"
#include "tests/fuzz/envoy_channel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define CALLS_MAX 2048

struct peer {
    struct hr_channel channel; /* first, so that the operations find the rest */
    void *state;
    uint64_t digest; /* of the output, however it was cut */
    ptrdiff_t reserved;
    bool is_ended, has_permit;
    uint32_t call_count;
    struct {
        uint64_t tag;
        bool is_valid;
    } calls[CALLS_MAX];
};

static struct hr_packer begin_call(struct hr_channel *channel)
{
    static char room[1 << 20];
    (void)channel;
    return (struct hr_packer){room, sizeof(room), 0};
}

/* The status and options of /v1/outcome are the gateway's text, which the node may refuse. The attributes come from
 * the gateway's client, who must not be able to make a report invalid. */
static bool has_valid_attributes(struct hr_span report)
{
    static char room[1 << 20];
    struct hr_packer packer = {room, sizeof(room), 0};
    const struct hr_span attributes = hr_pairs_find(report, HR_SPAN("attributes"));
    struct hr_params params;
    struct hr_fault fault;
    require(hr_pairs_find(report, HR_SPAN("status")).bytes > 0);
    hr_pack_map(&packer, 2);
    hr_pack_text(&packer, HR_SPAN("attributes"));
    hr_pack_raw(&packer, attributes.at, attributes.bytes);
    hr_pack_text(&packer, HR_SPAN("status"));
    hr_pack_whole(&packer, 200);
    return hr_params_decode(HR_METHOD_REPORT, hr_packer_bytes(&packer), &params, &fault);
}

/* Only a call with a body asks for a permit first; any other is a check or an outcome of forward auth. */
static void submit(struct hr_channel *channel, enum hr_method method, uint64_t tag, const struct hr_packer *packer)
{
    struct peer *peer = (struct peer *)channel;
    struct hr_params params;
    struct hr_fault fault;
    struct hr_unpacker in = {hr_packer_bytes(packer)};
    struct hr_span map = HR_SPAN("");
    require(hr_packer_fits(packer) && hr_unpack_skip(&in, &map) == HR_OK && in.left.bytes == 0);
    bool is_valid = hr_params_decode(method, map, &params, &fault);
    require(is_valid || peer->has_permit || (method == HR_METHOD_REPORT && has_valid_attributes(map)));
    peer->has_permit = false;
    require(peer->call_count < CALLS_MAX);
    peer->calls[peer->call_count].tag = tag;
    peer->calls[peer->call_count++].is_valid = is_valid;
}

static bool has_room(struct hr_channel *channel)
{
    return ((struct peer *)channel)->call_count < CALLS_MAX / 2;
}

/* A response that leaves before a bad body has arrived cannot announce the end, so that header is not compared. */
static void write_bytes(struct hr_channel *channel, struct hr_span bytes)
{
    struct peer *peer = (struct peer *)channel;
    const struct hr_span closing = HR_SPAN("Connection: close\r\n");
    require(!peer->is_ended);
    for (size_t i = 0; i < bytes.bytes;) {
        if (bytes.bytes - i >= closing.bytes && memcmp(bytes.at + i, closing.at, closing.bytes) == 0) {
            i += closing.bytes;
        } else {
            peer->digest = peer->digest * 1099511628211U + (uint8_t)bytes.at[i++];
        }
    }
}

static void end(struct hr_channel *channel)
{
    ((struct peer *)channel)->is_ended = true;
}

static bool reserve(struct hr_channel *channel, ptrdiff_t bytes)
{
    ((struct peer *)channel)->reserved += bytes;
    return true;
}

static enum hr_login login(struct hr_channel *channel, struct hr_span token)
{
    (void)channel, (void)token;
    return HR_LOGIN_UNUSED;
}

static bool permits(struct hr_channel *channel, enum hr_role role, struct hr_fault *ret_fault)
{
    if (ret_fault != NULL) {
        hr_fault_set(ret_fault, HR_CODE_PERMISSION_DENIED, "no");
    }
    ((struct peer *)channel)->has_permit = true;
    return role != HR_ROLE_READ;
}

static bool page(struct hr_channel *channel, struct hr_span path, struct hr_page *ret_page)
{
    (void)channel;
    *ret_page = (struct hr_page){200, "text/plain", HR_SPAN("page")};
    return path.bytes == sizeof("/livez") - 1;
}

static bool is_node_ready(struct hr_channel *channel)
{
    (void)channel;
    return true;
}

static const struct hr_channel_ops ops = {
    .begin_call = begin_call,
    .submit = submit,
    .has_room = has_room,
    .write = write_bytes,
    .end = end,
    .reserve = reserve,
    .login = login,
    .permits = permits,
    .page = page,
    .is_node_ready = is_node_ready,
    .shared = fake_shared, /* Envoy's config tree, which /json reads */
};

/* Every valid call is admitted after a delay. True: there was something to answer. */
static bool answer_all(struct peer *peer)
{
    static const struct hr_decision decision = {.allowed = true, .action = HR_DELAY, .delay_ms = 5};
    char room[512];
    struct hr_packer result = {room, sizeof(room), 0};
    struct hr_origin origin;
    struct hr_fault fault;
    bool had_calls = peer->call_count > 0;
    require(hr_origin_init(&origin, HR_SPAN("n"), HR_SPAN("r")) == HR_OK);
    hr_pack_decision(&result, &decision, &(struct hr_decision_form){.origin = &origin});
    hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT, "invalid");
    while (peer->call_count > 0 && !peer->is_ended) {
        peer->call_count--;
        const struct hr_fault *why = peer->calls[peer->call_count].is_valid ? NULL : &fault;
        struct hr_call_answer answer = {peer->calls[peer->call_count].tag, why, hr_packer_bytes(&result)};
        hr_http_codec.put_answer(peer->state, &answer);
    }
    while (peer->channel.wake_at != 0 && !peer->is_ended) {
        peer->channel.now.steady = peer->channel.wake_at;
        peer->channel.wake_at = 0;
        hr_http_codec.timer(peer->state);
    }
    return had_calls;
}

static uint64_t converse(const struct hr_node_config *config, struct hr_span input, bool in_pieces)
{
    static struct peer peer;
    peer = (struct peer){.channel = {.ops = &ops, .config = config, .door = HR_DOOR_API, .peer.bytes[15] = 1}};
    peer.state = calloc(1, hr_http_codec.state_bytes);
    require(peer.state != NULL && hr_http_codec.open(peer.state, &peer.channel));
    for (size_t consumed = 0, arrived = 0; arrived < input.bytes && !peer.is_ended;) {
        arrived += in_pieces ? 1 + (size_t)(input.at[arrived] & 7) : input.bytes;
        arrived = hr_min(arrived, input.bytes);
        for (bool goes_on = true; goes_on && consumed < arrived && !peer.is_ended;) {
            consumed += hr_http_codec.read(peer.state, (struct hr_span){input.at + consumed, arrived - consumed});
            require(consumed <= arrived);
            goes_on = answer_all(&peer);
        }
    }
    hr_http_codec.close(peer.state);
    free(peer.state);
    require(peer.reserved == 0);
    return peer.digest;
}

static void configure(struct hr_api_config *config)
{
    struct hr_problem problem;
    struct hr_doc *doc = hr_doc_parse(
        HR_SPAN("attributes: {api_key: [X-Api-Key, {query: key}, {cookie: sid}, {bearer: true}]}"), "api", &problem);
    hr_api_config_init(config);
    require(doc != NULL);
    const struct hr_config_value api = {doc, "api", &problem, hr_doc_root(doc), "api", NULL, config};
    require(hr_config_read_keys(&api, hr_api_keys, "api"));
    hr_doc_free(doc);
    config->names_proxies = true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_node_config config;
    struct hr_span input = {(const char *)data, bytes};
    if (config.api.mapping_count == 0) {
        configure(&config.api);
        hr_envoy_config_init(&config.envoy);
    }
    uint64_t whole = converse(&config, input, false), in_pieces = converse(&config, input, true);
    require(whole == in_pieces || bytes > 8192); /* a longer head that trickles in is refused only at its end */
    return 0;
}

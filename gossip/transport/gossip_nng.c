#include "gossip/transport/gossip_nng.h"

#include <nng/nng.h>
#include <nng/supplemental/tls/tls.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "gossip/transport/acceptor_nng.h"
#include "gossip/transport/outbound_nng.h"
#include "gossip/transport/tls_nng.h"

#define PLAIN "tcp://"
#define SECURE "tls+tcp://"

/* One destination address. */
struct peer {
    uint64_t hash;                       /* of the address; 0: the slot is free */
    uint64_t used;                       /* the value of `sends` at its last use */
    struct hr_outbound *outbound, *bulk; /* each dials when it first has a packet */
};

struct hr_gossip {
    bool is_secure, accepts_both;
    char own_host[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    struct hr_acceptor *acceptor;
    struct hr_gossip_tls tls;                           /* all zero: it has none */
    _Atomic uint64_t failed_handshakes, cut_handshakes; /* of outbound connections */
    uint64_t sends;
    struct hr_gossip_counts counts; /* of sending */
    struct hr_gossip *next_abandoned;
    struct peer peers[HR_GOSSIP_PEERS_MAX];
};

static pthread_mutex_t abandoned_lock = PTHREAD_MUTEX_INITIALIZER;
static struct hr_gossip *first_abandoned; /* keeps abandoned transports reachable: nng's threads use them until exit */

static bool fail(struct hr_gossip_problem *problem, const char *what, const char *of, const char *why)
{
    (void)snprintf(problem->what, sizeof(problem->what), "%s %.160s: %s", what, of, why);
    return false;
}

/* --- addresses --- */

static bool begins_with(struct hr_span text, struct hr_span with)
{
    return text.bytes > with.bytes && memcmp(text.at, with.at, with.bytes) == 0;
}

/* The address's scheme; empty if it is not supported. */
static struct hr_span scheme_of(struct hr_span address)
{
    if (begins_with(address, HR_SPAN(SECURE))) {
        return HR_SPAN(SECURE);
    }
    return begins_with(address, HR_SPAN(PLAIN)) ? HR_SPAN(PLAIN) : HR_SPAN("");
}

/* Splits "tcp://HOST:PORT" or "tcp://[HOST]:PORT". */
static bool split(struct hr_span address, char host[HR_MEMBER_ADDRESS_BYTES_MAX + 1], char port[6])
{
    char text[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    struct hr_span scheme = scheme_of(address);
    if (scheme.bytes == 0 || address.bytes >= sizeof(text)) {
        return false;
    }
    memcpy(text, address.at + scheme.bytes, address.bytes - scheme.bytes);
    text[address.bytes - scheme.bytes] = '\0';
    char *colon = strrchr(text, ':'), *begin = text;
    if (colon == NULL || colon == text || strlen(colon + 1) > 5) {
        return false;
    }
    char *end = colon;
    if (text[0] == '[' && end[-1] == ']') {
        begin++;
        end--;
    }
    (void)snprintf(host, HR_MEMBER_ADDRESS_BYTES_MAX + 1, "%.*s", (int)(end - begin), begin);
    (void)snprintf(port, 6, "%s", colon + 1);
    return host[0] != '\0' && port[0] != '\0' && strspn(port, "0123456789") == strlen(port);
}

/* --- TLS --- */

/* NULL: it dials in cleartext. */
static nng_tls_config *client_of(const struct hr_gossip *gossip)
{
    return gossip->is_secure ? gossip->tls.client : NULL;
}

bool hr_gossip_swap_tls(struct hr_gossip *gossip, struct hr_gossip_tls *tls)
{
    hr_assert(gossip->tls.server != NULL && tls->server != NULL);
    if (gossip->tls.is_signed && !tls->is_signed) {
        return false;
    }
    const struct hr_gossip_tls old = gossip->tls;
    gossip->tls = *tls;
    hr_acceptor_set_tls(gossip->acceptor, gossip->tls.server);
    for (uint32_t i = 0; i < HR_GOSSIP_PEERS_MAX; i++) {
        if (gossip->peers[i].hash != 0) {
            hr_outbound_set_tls(gossip->peers[i].outbound, client_of(gossip));
            hr_outbound_set_tls(gossip->peers[i].bulk, client_of(gossip));
        }
    }
    *tls = old;
    return true;
}

/* --- sending --- */

static uint64_t hash_of(struct hr_span address)
{
    return hr_plain_hash(address.at, address.bytes, 1) | 1;
}

/* The peer with that hash, or else a free slot, or else the least recently used one. */
static struct peer *find_peer(struct hr_gossip *gossip, uint64_t hash)
{
    struct peer *oldest = &gossip->peers[0];
    for (uint32_t i = 0; i < HR_GOSSIP_PEERS_MAX; i++) {
        struct peer *peer = &gossip->peers[i];
        if (peer->hash == hash) {
            return peer;
        }
        if (peer->used < oldest->used) { /* 0 for a free slot */
            oldest = peer;
        }
    }
    return oldest;
}

static struct peer *peer_of(struct hr_gossip *gossip, struct hr_span address)
{
    uint64_t hash = hash_of(address);
    struct peer *peer = find_peer(gossip, hash);
    if (peer->hash == hash) {
        return peer;
    }
    bool is_secure = scheme_of(address).bytes == sizeof(SECURE) - 1;
    struct hr_outbound_config config = {.own_host = gossip->own_host,
                                        .tls = client_of(gossip),
                                        .failed_handshakes = &gossip->failed_handshakes,
                                        .cut_handshakes = &gossip->cut_handshakes};
    if (!split(address, config.host, config.port) || (is_secure != gossip->is_secure && !gossip->accepts_both)) {
        return NULL; /* a member may advertise any address; only this node's scheme is dialled */
    }
    hr_outbound_close(peer->outbound);
    hr_outbound_close(peer->bulk);
    *peer = (struct peer){.hash = 0};
    peer->outbound = hr_outbound_open(&config);
    peer->bulk = hr_outbound_open(&config);
    if (peer->outbound == NULL || peer->bulk == NULL) {
        return NULL;
    }
    peer->hash = hash;
    return peer;
}

static bool put(struct hr_gossip *gossip, struct hr_span address, struct hr_span packet, bool is_bulk)
{
    struct peer *peer = peer_of(gossip, address);
    if (peer == NULL) {
        gossip->counts.unreachable++;
        return false;
    }
    peer->used = ++gossip->sends;
    bool is_sent = hr_outbound_put(is_bulk ? peer->bulk : peer->outbound, packet);
    *(is_sent ? &gossip->counts.sent : &gossip->counts.dropped) += 1;
    return is_sent;
}

bool hr_gossip_send(struct hr_gossip *gossip, struct hr_span address, struct hr_span packet)
{
    return put(gossip, address, packet, false);
}

bool hr_gossip_send_bulk(struct hr_gossip *gossip, struct hr_span address, struct hr_span packet)
{
    return put(gossip, address, packet, true);
}

void hr_gossip_heard(struct hr_gossip *gossip, struct hr_span address)
{
    uint64_t hash = hash_of(address);
    struct peer *peer = find_peer(gossip, hash);
    if (peer->hash == hash) {
        hr_outbound_heard(peer->outbound);
        hr_outbound_heard(peer->bulk);
    }
}

/* --- opening and closing --- */

static bool start(struct hr_gossip *gossip, const struct hr_gossip_config *config, struct hr_gossip_problem *problem)
{
    struct hr_span scheme = scheme_of(hr_span_of(config->listen));
    if (scheme.bytes == 0) {
        return fail(problem, "cannot listen on", config->listen, "it must begin with tcp:// or tls+tcp://");
    }
    char port[6];
    (void)split(hr_span_of(config->listen), gossip->own_host, port); /* nng reports a malformed address */
    gossip->is_secure = scheme.bytes == sizeof(SECURE) - 1;
    gossip->accepts_both = config->accepts_both;
    if ((gossip->is_secure || gossip->accepts_both) && !hr_gossip_tls_load(config, &gossip->tls, problem)) {
        return false;
    }
    struct hr_gossip_config listener = *config;
    listener.listen += gossip->is_secure ? sizeof(SECURE) - sizeof(PLAIN) : 0; /* "tls+" */
    int rc = hr_acceptor_open(&listener, gossip->tls.server, &gossip->acceptor);
    return rc == 0 || fail(problem, "cannot listen on", config->listen, nng_strerror(rc));
}

static void release(struct hr_gossip *gossip)
{
    hr_gossip_tls_free(&gossip->tls);
    free(gossip);
}

struct hr_gossip *hr_gossip_open(const struct hr_gossip_config *config, struct hr_gossip_problem *ret_problem)
{
    struct hr_gossip *gossip = calloc(1, sizeof(*gossip));
    if (gossip == NULL) {
        (void)fail(ret_problem, "cannot listen on", config->listen, "out of memory");
        return NULL;
    }
    if (!start(gossip, config, ret_problem)) {
        release(gossip);
        return NULL;
    }
    return gossip;
}

uint16_t hr_gossip_port(const struct hr_gossip *gossip)
{
    return hr_acceptor_port(gossip->acceptor);
}

struct hr_gossip_counts hr_gossip_counts(struct hr_gossip *gossip)
{
    struct hr_gossip_counts counts = gossip->counts;
    hr_acceptor_count(gossip->acceptor, &counts);
    counts.tls_faults[HR_TLS_FAULT_OUTBOUND] = gossip->failed_handshakes;
    counts.tls_faults[HR_TLS_FAULT_CUT] = gossip->cut_handshakes;
    return counts;
}

void hr_gossip_close(struct hr_gossip *gossip)
{
    if (gossip == NULL) {
        return;
    }
    hr_acceptor_close(gossip->acceptor);
    for (uint32_t i = 0; i < HR_GOSSIP_PEERS_MAX; i++) {
        hr_outbound_close(gossip->peers[i].outbound);
        hr_outbound_close(gossip->peers[i].bulk);
    }
    release(gossip);
}

void hr_gossip_leave(struct hr_gossip *gossip)
{
    if (gossip == NULL) {
        return;
    }
    hr_acceptor_stop(gossip->acceptor);
    (void)pthread_mutex_lock(&abandoned_lock);
    gossip->next_abandoned = first_abandoned;
    first_abandoned = gossip;
    (void)pthread_mutex_unlock(&abandoned_lock);
}

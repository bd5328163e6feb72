#include "chaos/world/net.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/world/queue.h"

/* What one link holds at most, as a socket's buffers do: a clogged one must not eat the machine. */
#define LINK_BYTES_MAX (8U << 20)

/* What TCP takes to notice that a segment was lost and send it again (RFC 6298's minimum, as Linux has it). */
#define RETRANSMIT_NS (200 * HR_NS_PER_MS)

#define MILLION 1000000U

/* What most packets fit into: the memory of one that has come is the next one's. But a sanitizer is to see each end. */
#ifdef __SANITIZE_ADDRESS__
#define SMALL_BYTES 0U
#else
#define SMALL_BYTES 512U
#endif

/* A packet in flight. Its event has the number of its slot. */
struct flight {
    struct flight *next; /* of those that a clogged link holds back, or that are spare */
    uint32_t from, to;
    enum hr_peer_channel channel;
    uint32_t bytes;
    bool keeps_order; /* as its link did when it was sent */
    hr_ns arrives;
    uint64_t order; /* in which they were launched */
    uint8_t at[];
};

struct path {
    struct hr_sim_link link;
    hr_ns free_at;  /* when the link's bandwidth has taken all that was sent */
    hr_ns in_order; /* the peer channel's latest arrival so far */
    uint32_t bytes; /* under way */
    struct flight *held, **held_end;
};

/* What has arrived at a node while it is paused. */
struct inbox {
    bool is_paused;
    struct flight *first, *last;
};

struct hr_net {
    uint32_t node_count;
    struct path *paths;
    struct inbox *inboxes;
    struct hr_rng rng;
    struct hr_random_waits waits;
    struct hr_queue queue;
    struct flight **slots; /* by number; NULL: free, or its packet was dropped */
    uint32_t slot_count, slots_room;
    uint32_t *free_slots, free_count;
    struct flight *handed_out, *spare;
    uint64_t launched;
    struct hr_sim_net_counts counts;
};

static struct path *path_of(const struct hr_net *net, uint32_t from, uint32_t to)
{
    return &net->paths[(size_t)from * net->node_count + to];
}

struct hr_net *hr_net_new(uint32_t node_count, uint64_t seed)
{
    struct hr_net *net = calloc(1, sizeof(*net));
    struct path *paths = calloc((size_t)node_count * node_count, sizeof(*paths));
    struct inbox *inboxes = calloc(node_count, sizeof(*inboxes));
    if (net == NULL || paths == NULL || inboxes == NULL) {
        free(inboxes);
        free(net);
        free(paths);
        return NULL;
    }
    *net =
        (struct hr_net){.node_count = node_count, .paths = paths, .inboxes = inboxes, .rng = hr_random_fork(seed, 5)};
    hr_random_waits_init(&net->waits);
    for (size_t i = 0; i < (size_t)node_count * node_count; i++) {
        paths[i].held_end = &paths[i].held;
    }
    return net;
}

static void let_go(struct hr_net *net, struct flight *flight)
{
    if (flight != NULL && flight->bytes <= SMALL_BYTES) {
        flight->next = net->spare;
        net->spare = flight;
    } else {
        free(flight);
    }
}

static void free_all(struct flight *flight)
{
    while (flight != NULL) {
        struct flight *next = flight->next;
        free(flight);
        flight = next;
    }
}

void hr_net_free(struct hr_net *net)
{
    if (net == NULL) {
        return;
    }
    for (size_t i = 0; i < (size_t)net->node_count * net->node_count; i++) {
        free_all(net->paths[i].held);
    }
    for (uint32_t i = 0; i < net->slot_count; i++) {
        free(net->slots[i]);
    }
    for (uint32_t i = 0; i < net->node_count; i++) {
        free_all(net->inboxes[i].first);
    }
    free(net->inboxes);
    free_all(net->spare);
    free(net->handed_out);
    free(net->slots);
    free(net->free_slots);
    free(net->paths);
    hr_queue_deinit(&net->queue);
    free(net);
}

struct hr_sim_link *hr_net_link(struct hr_net *net, uint32_t from, uint32_t to)
{
    return &path_of(net, from, to)->link;
}

hr_ns hr_net_delay_ns(const struct hr_net *net, uint32_t from, uint32_t to)
{
    const struct hr_sim_link *link = &path_of(net, from, to)->link;
    return link->delay_ns + (link->loss_ppm > 0 ? RETRANSMIT_NS : 0);
}

static bool grow_slots(struct hr_net *net)
{
    uint32_t room = net->slots_room == 0 ? 64 : net->slots_room * 2;
    struct flight **slots = reallocarray(net->slots, room, sizeof(*slots));
    if (slots == NULL) {
        return false;
    }
    net->slots = slots;
    uint32_t *free_slots = reallocarray(net->free_slots, room, sizeof(*free_slots));
    if (free_slots == NULL) {
        return false;
    }
    net->free_slots = free_slots;
    net->slots_room = room;
    return true;
}

/* Puts it into the queue, or frees it where there is no memory, which is one more way of being lost. */
static void launch(struct hr_net *net, struct flight *flight, hr_ns at)
{
    bool has_slot = net->free_count > 0 || net->slot_count < net->slots_room || grow_slots(net);
    if (!has_slot) {
        path_of(net, flight->from, flight->to)->bytes -= flight->bytes;
        let_go(net, flight);
        net->counts.refused++;
        return;
    }
    uint32_t slot = net->free_count > 0 ? net->free_slots[--net->free_count] : net->slot_count++;
    net->slots[slot] = flight;
    flight->arrives = at;
    flight->order = net->launched++;
    if (hr_queue_put(&net->queue, (struct hr_sim_event){.at = at, .what = slot}) != HR_OK) {
        path_of(net, flight->from, flight->to)->bytes -= flight->bytes;
        net->slots[slot] = NULL;
        net->free_slots[net->free_count++] = slot;
        let_go(net, flight);
        net->counts.refused++;
    }
}

static bool strikes(struct hr_net *net, uint32_t ppm)
{
    return ppm > 0 && hr_rng_chance(&net->rng, ppm, MILLION);
}

static hr_ns draw_delay(struct hr_net *net, const struct hr_sim_link *link)
{
    hr_ns spread = link->spread_ns > 0 ? hr_random_between(&net->rng, 0, link->spread_ns) : 0;
    return link->delay_ns + spread +
           (link->jitter_ns > 0 ? hr_random_wait(&net->waits, &net->rng, link->jitter_ns) : 0);
}

/* When a packet that leaves now has left, which a narrow link takes its time for. */
static hr_ns departure(struct path *path, uint32_t bytes, hr_ns now)
{
    if (path->link.bytes_per_s == 0) {
        return now;
    }
    hr_ns begin = hr_max(path->free_at, now);
    path->free_at = begin + (hr_ns)((uint64_t)bytes * (uint64_t)HR_NS_PER_S / path->link.bytes_per_s);
    return path->free_at;
}

/* False: it is lost. */
static bool draw_arrival(struct hr_net *net, struct path *path, enum hr_peer_channel channel, uint32_t bytes, hr_ns now,
                         hr_ns *ret_at)
{
    const struct hr_sim_link *link = &path->link;
    bool is_lost = strikes(net, link->loss_ppm);
    if (is_lost && channel == HR_CHANNEL_GOSSIP) {
        return false;
    }
    hr_ns at = departure(path, bytes, now) + draw_delay(net, link);
    if (channel == HR_CHANNEL_GOSSIP && !link->keeps_order) {
        hr_ns most = link->overtake_ns > 0 ? link->overtake_ns : 10 * (link->delay_ns + link->jitter_ns);
        bool is_held_back = strikes(net, link->overtake_ppm);
        *ret_at = at + (is_held_back ? hr_random_between(&net->rng, 0, most) : 0);
        return true;
    }
    at += is_lost ? RETRANSMIT_NS : 0;
    path->in_order = hr_max(at, path->in_order);
    *ret_at = path->in_order;
    return true;
}

/* Memory for a packet of so many bytes; NULL: there is none. */
static struct flight *take_room(struct hr_net *net, size_t bytes)
{
    struct flight *spare = net->spare;
    if (bytes > SMALL_BYTES || spare == NULL) {
        return malloc(sizeof(*spare) + hr_max(bytes, SMALL_BYTES));
    }
    net->spare = spare->next;
    return spare;
}

static struct flight *copy(struct hr_net *net, const struct hr_sim_packet *packet)
{
    struct flight *flight = take_room(net, packet->bytes.bytes);
    if (flight != NULL) {
        *flight = (struct flight){
            .from = packet->from, .to = packet->to, .channel = packet->channel, .bytes = (uint32_t)packet->bytes.bytes};
        if (packet->bytes.bytes > 0) {
            memcpy(flight->at, packet->bytes.at, packet->bytes.bytes);
        }
    }
    return flight;
}

static void send_one(struct hr_net *net, struct path *path, const struct hr_sim_packet *packet, hr_ns now)
{
    hr_ns at = now;
    if (path->link.queue_bytes > 0 && path->bytes + packet->bytes.bytes > path->link.queue_bytes) {
        net->counts.refused++;
        return;
    }
    if (path->link.clogs == 0 && !draw_arrival(net, path, packet->channel, (uint32_t)packet->bytes.bytes, now, &at)) {
        net->counts.lost++;
        return;
    }
    struct flight *flight = path->bytes + packet->bytes.bytes > LINK_BYTES_MAX ? NULL : copy(net, packet);
    if (flight == NULL) {
        net->counts.refused++;
        return;
    }
    path->bytes += flight->bytes;
    flight->keeps_order = path->link.keeps_order;
    if (path->link.clogs > 0) {
        *path->held_end = flight;
        path->held_end = &flight->next;
        return;
    }
    launch(net, flight, at);
}

static bool is_cut(const struct hr_sim_link *link, enum hr_peer_channel channel)
{
    return link->cuts > 0 || link->is_dead[channel];
}

void hr_net_send(struct hr_net *net, const struct hr_sim_packet *packet, hr_ns now)
{
    struct path *path = path_of(net, packet->from, packet->to);
    net->counts.sent++;
    if (is_cut(&path->link, packet->channel)) {
        net->counts.cut++;
        return;
    }
    send_one(net, path, packet, now);
    if (packet->channel == HR_CHANNEL_GOSSIP && strikes(net, path->link.twice_ppm)) {
        net->counts.doubled++;
        send_one(net, path, packet, now + draw_delay(net, &path->link));
    }
}

hr_ns hr_net_deadline(const struct hr_net *net)
{
    return hr_queue_deadline(&net->queue);
}

static struct flight *land(struct hr_net *net, uint64_t slot)
{
    struct flight *flight = net->slots[slot];
    net->slots[slot] = NULL;
    net->free_slots[net->free_count++] = (uint32_t)slot;
    if (flight != NULL) {
        path_of(net, flight->from, flight->to)->bytes -= flight->bytes;
    }
    return flight;
}

static void park(struct inbox *inbox, struct flight *flight)
{
    flight->next = NULL;
    *(inbox->first == NULL ? &inbox->first : &inbox->last->next) = flight;
    inbox->last = flight;
}

void hr_net_pause(struct hr_net *net, uint32_t node, bool is_paused)
{
    struct inbox *inbox = &net->inboxes[node];
    inbox->is_paused = is_paused;
    while (!is_paused && inbox->first != NULL) {
        struct flight *flight = inbox->first;
        inbox->first = flight->next;
        path_of(net, flight->from, node)->bytes += flight->bytes;
        launch(net, flight, flight->arrives);
    }
}

void hr_net_heal(struct hr_net *net)
{
    for (size_t i = 0; i < (size_t)net->node_count * net->node_count; i++) {
        net->paths[i].link.cuts = 0;
    }
}

bool hr_net_receive(struct hr_net *net, hr_ns now, struct hr_sim_packet *ret_packet)
{
    struct hr_sim_event event;
    while (hr_net_deadline(net) <= now && hr_queue_take(&net->queue, &event)) {
        struct flight *flight = land(net, event.what);
        if (flight == NULL) {
            continue; /* dropped while it was under way */
        }
        if (net->inboxes[flight->to].is_paused) {
            park(&net->inboxes[flight->to], flight);
            continue;
        }
        let_go(net, net->handed_out);
        net->handed_out = flight;
        if (is_cut(&path_of(net, flight->from, flight->to)->link, flight->channel)) {
            net->counts.cut++;
            continue;
        }
        net->counts.delivered++;
        *ret_packet = (struct hr_sim_packet){
            flight->from, flight->to, flight->channel, {(const char *)flight->at, flight->bytes}};
        return true;
    }
    return false;
}

void hr_net_unclog(struct hr_net *net, uint32_t from, uint32_t to, hr_ns now)
{
    struct path *path = path_of(net, from, to);
    struct flight *flight = path->held;
    path->held = NULL;
    path->held_end = &path->held;
    while (flight != NULL) {
        struct flight *next = flight->next;
        hr_ns at;
        flight->next = NULL;
        if (draw_arrival(net, path, flight->channel, flight->bytes, now, &at)) {
            launch(net, flight, at);
        } else {
            path->bytes -= flight->bytes;
            let_go(net, flight);
            net->counts.lost++;
        }
        flight = next;
    }
}

static int by_arrival(const void *left, const void *right)
{
    const struct flight *a = *(const struct flight *const *)left, *b = *(const struct flight *const *)right;
    if (a->arrives != b->arrives) {
        return a->arrives < b->arrives ? -1 : 1;
    }
    return a->order < b->order ? -1 : 1;
}

/* Launches the path's late packets again, in their order. With `leaves` they leave at that time, and are late if the
 * link is now faster; without, they arrive at that time, and are late if they would come after it. */
static void relaunch_late(struct hr_net *net, uint32_t from, uint32_t to, hr_ns when, bool leaves)
{
    struct path *path = path_of(net, from, to);
    struct flight **late = calloc((size_t)net->slot_count + 1, sizeof(struct flight *));
    if (late == NULL) {
        return; /* they come when they would have come */
    }
    const hr_ns by = leaves ? when + path->link.delay_ns + path->link.jitter_ns : when;
    uint32_t count = 0;
    for (uint32_t i = 0; i < net->slot_count; i++) {
        struct flight *flight = net->slots[i];
        if (flight != NULL && flight->from == from && flight->to == to && flight->arrives > by) {
            late[count++] = flight;
            net->slots[i] = NULL; /* its event finds nothing, and frees the slot */
        }
    }
    qsort(late, count, sizeof(struct flight *), by_arrival);
    if (leaves) {
        path->free_at = when;
    }
    path->in_order = when;
    for (uint32_t i = 0; i < count; i++) {
        hr_ns at = leaves ? departure(path, late[i]->bytes, when) + draw_delay(net, &path->link) : when;
        if (late[i]->channel != HR_CHANNEL_GOSSIP || late[i]->keeps_order) {
            path->in_order = at = hr_max(at, path->in_order);
        }
        launch(net, late[i], at);
    }
    free(late);
}

void hr_net_widen(struct hr_net *net, uint32_t from, uint32_t to, hr_ns now)
{
    relaunch_late(net, from, to, now, true);
}

void hr_net_hasten(struct hr_net *net, uint32_t from, uint32_t to, hr_ns by)
{
    if (path_of(net, from, to)->in_order > by) {
        relaunch_late(net, from, to, by, false);
    }
}

static void drop_held(struct hr_net *net, uint32_t from, uint32_t to)
{
    struct path *path = path_of(net, from, to);
    for (struct flight *flight = path->held; flight != NULL; flight = flight->next) {
        path->bytes -= flight->bytes;
        net->counts.cut++;
    }
    free_all(path->held);
    path->held = NULL;
    path->held_end = &path->held;
}

void hr_net_drop_node(struct hr_net *net, uint32_t node)
{
    free_all(net->inboxes[node].first);
    net->inboxes[node].first = NULL;
    for (uint32_t other = 0; other < net->node_count; other++) {
        drop_held(net, node, other);
        drop_held(net, other, node);
    }
    for (uint32_t i = 0; i < net->slot_count; i++) {
        struct flight *flight = net->slots[i];
        if (flight != NULL && (flight->from == node || flight->to == node)) {
            path_of(net, flight->from, flight->to)->bytes -= flight->bytes;
            net->counts.cut++;
            let_go(net, flight);
            net->slots[i] = NULL; /* its event finds nothing, and frees the slot */
        }
    }
}

struct hr_sim_net_counts hr_net_counts(const struct hr_net *net)
{
    return net->counts;
}

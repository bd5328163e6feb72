#include "node/admin/dashboard/dashboard.h"

#include <stdio.h>
#include <stdlib.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/admin/dashboard/exchange.h"
#include "node/admin/status/status.h"
#include "node/text/value_text.h"

/* Of the samples in one response. Writing JSON holds a worker up, so a long history comes in parts. */
#define SAMPLES_BYTES_MAX (64U << 10)

/* The names and heads of the two lists of keys. */
#define LIST_HEADS_BYTES 32U

struct hr_dashboard {
    const struct hr_control *control;
    struct hr_sample_recorder *recorder;
    hr_ns record_at;
    struct hr_member lone_member; /* this node, if it is not in a cluster */
    struct hr_members lone_members;
    struct hr_activity_history history;
    struct hr_exchange exchange;
};

/* --- other nodes --- */

static void send_message(void *user, uint64_t to, struct hr_span message)
{
    const struct hr_dashboard *dashboard = user;
    hr_core_send_for_driver(dashboard->control->cores[0], HR_PEER_MESSAGE_ACTIVITY, to, message);
}

static void receive_message(void *user, uint64_t from, struct hr_span message, struct hr_now now)
{
    struct hr_dashboard *dashboard = user;
    hr_exchange_receive(&dashboard->exchange, from, message, now.steady);
}

/* The lists of keys get the room that the rest leaves in a message. */
static void pack_status(const struct hr_dashboard *dashboard, struct hr_now now, struct hr_packer *out)
{
    const size_t end = out->wanted + HR_EXCHANGE_STATUS_BYTES_MAX - LIST_HEADS_BYTES;
    struct hr_map map = hr_map_begin(out);
    hr_overview_add_node(dashboard->control, now, &map);
    hr_sample_recorder_add_lists(dashboard->recorder, end > out->wanted ? end - out->wanted : 0, &map);
}

static void pack_own_status(void *user, struct hr_packer *out)
{
    const struct hr_dashboard *dashboard = user;
    pack_status(dashboard, hr_clock_now(dashboard->control->clock), out);
}

/* --- recording --- */

static const struct hr_members *find_members(struct hr_dashboard *dashboard)
{
    const struct hr_node_config *config = dashboard->control->config;
    struct hr_member *self = &dashboard->lone_member;
    if (hr_core_swim(dashboard->control->cores[0]) != NULL) {
        return hr_core_members(dashboard->control->cores[0]);
    }
    (void)snprintf(self->name, sizeof(self->name), "%s", config->name);
    (void)snprintf(self->region, sizeof(self->region), "%s", config->region);
    self->incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    self->level = HR_PROTOCOL_LEVEL;
    dashboard->lone_members = (struct hr_members){.all = self, .count = 1};
    return &dashboard->lone_members;
}

struct hr_dashboard *hr_dashboard_new(const struct hr_control *control, const struct hr_hash_key *secret)
{
    const struct hr_now now = hr_clock_now(control->clock);
    struct hr_dashboard *dashboard = calloc(1, sizeof(*dashboard));
    struct hr_sample_recorder *recorder =
        dashboard == NULL ? NULL : hr_sample_recorder_new(control, secret, now.steady);
    if (recorder == NULL) {
        free(dashboard);
        return NULL;
    }
    dashboard->control = control;
    dashboard->recorder = recorder;
    dashboard->record_at = now.steady + HR_SAMPLE_INTERVAL_NS;
    dashboard->exchange.config = (struct hr_exchange_config){.members = find_members(dashboard),
                                                             .history = &dashboard->history,
                                                             .run = (uint64_t)now.wall.ns / HR_NS_PER_MS,
                                                             .send = send_message,
                                                             .pack_status = pack_own_status,
                                                             .user = dashboard};
    hr_core_set_handler(control->cores[0], HR_PEER_MESSAGE_ACTIVITY, receive_message, dashboard);
    return dashboard;
}

void hr_dashboard_free(struct hr_dashboard *dashboard)
{
    if (dashboard != NULL) {
        hr_exchange_deinit(&dashboard->exchange);
        hr_history_deinit(&dashboard->history);
        hr_sample_recorder_free(dashboard->recorder);
        free(dashboard);
    }
}

static void record(struct hr_dashboard *dashboard, hr_ns now)
{
    const struct hr_members *members = dashboard->exchange.config.members;
    struct hr_activity_sample sample = {.node = members->all[members->self].id, .ended_at = now};
    if (hr_sample_recorder_take(dashboard->recorder, now, &sample.body)) {
        (void)hr_history_add(&dashboard->history, &sample); /* a sample that is lost shows as a gap */
    }
    hr_history_expire(&dashboard->history, now);
}

void hr_dashboard_turn(struct hr_dashboard *dashboard, struct hr_now now)
{
    if (now.steady >= dashboard->record_at) {
        dashboard->record_at = now.steady + HR_SAMPLE_INTERVAL_NS;
        record(dashboard, now.steady);
    }
    hr_exchange_tick(&dashboard->exchange, now.steady);
}

/* --- hot_keys --- */

void hr_dashboard_add_name(const struct hr_dashboard *dashboard, struct hr_id128 counter, struct hr_map *map)
{
    const struct hr_key_name *name = hr_sample_recorder_name(dashboard->recorder, counter);
    if (name != NULL) {
        hr_key_name_add(name, map);
    }
}

void hr_dashboard_add_lists(const struct hr_dashboard *dashboard, struct hr_map *map)
{
    hr_sample_recorder_add_lists(dashboard->recorder, SIZE_MAX, map);
}

/* --- the response --- */

/* How this node's figures of a member stand. */
static const char *coverage_of(const struct hr_dashboard *dashboard, uint32_t index, hr_ns now)
{
    const struct hr_members *members = dashboard->exchange.config.members;
    const struct hr_member *member = &members->all[index];
    const struct hr_exchange_peer *peer = hr_exchange_peer(&dashboard->exchange, index);
    if (index == members->self) {
        return "current";
    }
    if (!hr_member_is_live(member) || strcmp(member->region, members->all[members->self].region) != 0) {
        return "none";
    }
    if (hr_member_is_too_old(member)) {
        return "unsupported";
    }
    if (peer != NULL && peer->is_awaited && now - peer->asked_at > 3 * HR_EXCHANGE_INTERVAL_NS) {
        return "silent";
    }
    return peer != NULL && peer->is_current ? "current" : "loading";
}

static void pack_member(const struct hr_dashboard *dashboard, uint32_t index, struct hr_now now, struct hr_packer *out)
{
    const struct hr_members *members = dashboard->exchange.config.members;
    const struct hr_exchange_peer *peer = hr_exchange_peer(&dashboard->exchange, index);
    struct hr_map map = hr_map_begin(out);
    hr_map_add_text(&map, "name", members->all[index].name);
    hr_map_add_text(&map, "region", members->all[index].region);
    hr_map_add_text(&map, "state", hr_member_state_name(members->all[index].state));
    hr_map_add_text(&map, "coverage", coverage_of(dashboard, index, now.steady));
    struct hr_packer *status = hr_map_add(&map, "status");
    if (index == members->self) {
        pack_status(dashboard, now, status);
    } else if (peer != NULL && peer->is_current && peer->status != NULL) {
        hr_pack_raw(status, peer->status, peer->status_bytes);
    } else {
        hr_pack_nil(status);
    }
}

/* Returns how many it packed. */
static uint32_t pack_samples(const struct hr_dashboard *dashboard, uint64_t *cursor, hr_ns now, struct hr_packer *out)
{
    const struct hr_members *members = dashboard->exchange.config.members;
    size_t end = out->wanted + SAMPLES_BYTES_MAX;
    uint32_t count = 0;
    const struct hr_activity_sample *sample;
    while (out->wanted < end && (sample = hr_history_next(&dashboard->history, cursor)) != NULL) {
        uint32_t member = hr_members_find(members, sample->node);
        hr_pack_array(out, 3);
        hr_pack_text(out, hr_span_of(member == HR_MEMBER_NONE ? "" : members->all[member].name));
        hr_pack_whole(out, hr_ms_between(sample->ended_at, now));
        hr_pack_raw(out, sample->body.at, sample->body.bytes);
        count++;
    }
    return count;
}

static void pack_response(const struct hr_dashboard *dashboard, uint64_t cursor, struct hr_now now,
                          struct hr_packer *out)
{
    const struct hr_control *control = dashboard->control;
    const struct hr_members *members = dashboard->exchange.config.members;
    uint64_t next = cursor;
    uint32_t sample_count = pack_samples(dashboard, &next, now.steady, &(struct hr_packer){0});
    struct hr_map map = hr_map_begin(out);
    hr_map_add_text(&map, "node", control->config->name);
    hr_map_add_text(&map, "region", control->config->region);
    hr_map_add_number(&map, "run", dashboard->exchange.config.run);
    hr_map_add_number(&map, "uptime_ms", hr_ms_between(control->started.steady, now.steady));
    hr_map_add_number(&map, "cursor", next);
    hr_map_add_number(&map, "pending", dashboard->history.next - next);
    hr_map_add_number(&map, "limit_count", hr_catalog_set(control->catalog)->limit_count);
    hr_overview_pack_limits(hr_catalog_set(control->catalog), hr_map_add(&map, "limits"));
    hr_unused_watch_pack(control->unused, HR_OVERVIEW_LIMITS_MAX, hr_map_add(&map, "unused_limits"));
    hr_overview_pack_lists(hr_catalog_set(control->catalog)->policy, hr_map_add(&map, "lists"));
    hr_overview_pack_regions(control, now.steady, hr_map_add(&map, "regions"));
    hr_pack_array(hr_map_add(&map, "members"), members->count);
    for (uint32_t i = 0; i < members->count; i++) {
        pack_member(dashboard, i, now, out);
    }
    hr_pack_array(hr_map_add(&map, "samples"), sample_count);
    (void)pack_samples(dashboard, &cursor, now.steady, out);
}

/* Empty: no memory. */
static struct hr_span pack_into(struct hr_dashboard *dashboard, uint64_t cursor, struct hr_page_buffer *buffer)
{
    const struct hr_now now = hr_clock_now(dashboard->control->clock);
    hr_exchange_watch(&dashboard->exchange, now.steady);
    for (;;) {
        struct hr_packer out = {buffer->at, buffer->room, 0};
        pack_response(dashboard, cursor, now, &out);
        if (hr_packer_fits(&out)) {
            return hr_packer_bytes(&out);
        }
        char *grown = realloc(buffer->at, 2 * out.wanted);
        if (grown == NULL) {
            return HR_SPAN("");
        }
        *buffer = (struct hr_page_buffer){grown, 2 * out.wanted};
    }
}

struct hr_span hr_dashboard_read(struct hr_dashboard *dashboard, uint32_t worker, uint64_t cursor,
                                 struct hr_page_buffer *buffer)
{
    hr_control_pause_all(dashboard->control, worker);
    const struct hr_span packed = pack_into(dashboard, cursor, buffer);
    hr_control_resume_all(dashboard->control, worker);

    struct hr_page_buffer json = {0};
    FILE *out = open_memstream(&json.at, &json.room);
    bool is_written = out != NULL && hr_value_print_json(out, packed) == HR_OK;
    if (out == NULL || fclose(out) != 0 || !is_written) {
        free(json.at);
        return HR_SPAN("");
    }
    free(buffer->at);
    *buffer = json;
    return (struct hr_span){json.at, json.room};
}

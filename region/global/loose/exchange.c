#include "region/global/loose/exchange.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/feature_level.h"
#include "base/varint.h"
#include "gossip/message/protocol_level.h"
#include "limiter/loose/discards.h"
#include "region/global/loose/batch.h"
#include "region/global/loose/in_flight.h"
#include "region/global/loose/peers.h"
#include "region/global/loose/stops.h"

/* A backlog is sent one batch a step, so that requests are decided in between. */
#define STEP_NS (5 * HR_NS_PER_MS)
#define HEARTBEAT_NS (250 * HR_NS_PER_MS)

/* After a start, reports wait this long for the first routes, which is quicker than a later scan. */
#define FIRST_ROUTES_NS HR_NS_PER_S

/* Presumed usage stays at least this long after a network partition, so that lost reports can be resent. */
#define HEALING_NS_MIN (500 * HR_NS_PER_MS)

/* A stopping node waits this long for the acknowledgements of its last reports. */
#define LAST_REPORTS_NS HR_NS_PER_S

#define SCAN_STEP_COST 512 /* in counters; a step begins no further partition after so many */
#define SCAN_COST_MIN 8    /* of a partition */

#define MESSAGE_BYTES_MAX (64U << 10)

/* The most messages of one batch: one to each peer, plus those that were full. */
#define BATCH_MESSAGES_MAX (2 * HR_MEMBERS_MAX)

struct partition {
    uint64_t assignment; /* under which this node last acquired it */
    uint8_t claim;
};

/* The scan of one partition, which takes several steps if that is large. */
struct scan {
    uint32_t partition;
    uint8_t resync;
    struct hr_usage_cursor cursor;
};

/* The phases of a clean stop. ANNOUNCING lasts for a tick, so that the announcement leaves the node. */
enum phase { RUNNING, LEAVING, REPORTING, ANNOUNCING, STOPPED };

struct hr_loose {
    struct hr_loose_config config;
    struct hr_loose_status counts;
    bool is_wanted, is_active;
    bool is_healed, has_scans;
    bool has_new_limits;  /* under a lower amount, lazy reports may be urgent */
    bool asks_for_resync; /* by new claims, which some peers have yet to see */
    uint8_t routed;       /* a bit for each region that had all its owners when has_scans was last brought up to date */
    hr_ns started_at, tick_at, step_at;
    hr_ns drained_at; /* all reports that were due at this time have been sent or queued */
    hr_ns healing_at; /* when a silent region last returned, one was first heard, or a resync was asked for */
    enum phase phase;
    hr_ns reporting_until;
    uint64_t limits_hash; /* hr_usage_limits_hash at the last load */
    uint64_t message_number;
    uint32_t lazy_round, next_scan;
    struct scan scan;
    uint32_t map_version;
    uint8_t map[HR_PARTITIONS];
    struct partition partitions[HR_PARTITIONS];
    struct hr_loose_peers peers;
    struct hr_in_flight flight;
    struct hr_loose_batch batch;
    uint16_t next_in_batch[HR_LOOSE_REPORTS_MAX]; /* lists by receiver; positions count from 1 */
    uint8_t message[MESSAGE_BYTES_MAX];
};

struct hr_loose *hr_loose_init(const struct hr_loose_config *config, struct hr_bump *bump)
{
    struct hr_loose *loose = hr_bump_take(bump, 1, sizeof(*loose), 64);
    if (loose != NULL) {
        loose->config = *config;
        loose->peers.config = config->regions;
        loose->peers.members = config->members;
        loose->flight.limiters = config->limiters;
        loose->batch.limiters = config->limiters;
        loose->batch.worker_count = config->worker_count;
        loose->batch.peers = &loose->peers;
        loose->batch.map = loose->map;
    }
    return loose;
}

static uint32_t worker_of(const struct hr_loose *loose, uint32_t partition)
{
    return hr_slice_of(partition, loose->config.worker_count);
}

static struct hr_usage_pool *pool_of(const struct hr_loose *loose, uint32_t worker)
{
    return hr_usage_pool_of(loose->config.limiters[worker]);
}

static bool owns(const struct hr_loose *loose, uint32_t partition, hr_ns now)
{
    uint32_t member;
    return hr_ownership_standing(loose->config.ownership, partition, now, &member) == HR_STANDING_MINE;
}

/* --- sending --- */

static uint32_t level_of(const struct hr_loose *loose, const struct hr_loose_peer *peer)
{
    return hr_member_level(&loose->config.members->all[peer - loose->peers.all]);
}

/* True if all reports for the region have been sent, apart from those that are not due yet. */
static bool has_sent_all(const struct hr_loose *loose, uint32_t region)
{
    return !loose->has_scans && !loose->batch.has_due && loose->batch.links[region].waiting == 0;
}

/* How long the oldest report for the region has waited, if that is late. */
static hr_ns late_ns_to(const struct hr_loose *loose, uint32_t region)
{
    hr_ns late_ns = 0;
    for (uint32_t priority = 0; priority < HR_USAGE_CLASSES; priority++) {
        late_ns = hr_max(late_ns, loose->batch.links[region].late_ns[priority]);
    }
    return late_ns > HR_LOOSE_LATE_NS ? late_ns : 0;
}

static struct hr_le_writer begin_message(struct hr_loose *loose, struct hr_loose_peer *peer, struct hr_loose_head head,
                                         hr_ns now)
{
    struct hr_le_writer out = hr_le_writer_of(loose->message, sizeof(loose->message));
    head.number = ++loose->message_number;
    head.sent_at = peer->sent_at = now;
    head.echo = peer->stamp;
    head.held_ns = hr_clamp_time(now - peer->heard_at);
    head.side = loose->peers.side_hash;
    head.map_version = loose->map_version;
    head.known_map = peer->map_version;
    head.is_caught_up =
        ((loose->routed & ~loose->peers.side.silent) >> peer->region & 1) != 0 && has_sent_all(loose, peer->region);
    head.late_ns = level_of(loose, peer) >= HR_LEVEL_LATE_REPORTS ? late_ns_to(loose, peer->region) : 0;
    head.is_last = loose->phase >= ANNOUNCING;
    hr_loose_write_head(&out, &head);
    return out;
}

static void send_message(struct hr_loose *loose, const struct hr_loose_peer *peer, const struct hr_le_writer *out)
{
    hr_assert(!out->failed);
    hr_outbox_send(loose->config.outbox, HR_PEER_MESSAGE_USAGE, peer->id,
                   (struct hr_span){(const char *)out->at, out->used});
}

/* A map is large, so it is repeated only if the peer has echoed a later message and still lacks it. */
static bool lacks_map(const struct hr_loose *loose, const struct hr_loose_peer *peer, hr_ns now)
{
    bool is_in_flight =
        peer->sent_map == loose->map_version && peer->contact_at < peer->sent_map_at && peer->sent_map_at <= now;
    return peer->known_map != loose->map_version && !is_in_flight;
}

static void send_heartbeats(struct hr_loose *loose, hr_ns now)
{
    for (uint32_t member = 0; member < loose->config.members->count; member++) {
        struct hr_loose_peer *peer = &loose->peers.all[member];
        bool is_heard = peer->number != 0 && now - peer->heard_at < HR_LOOSE_SILENCE_NS;
        bool needs_map = is_heard && lacks_map(loose, peer, now);
        bool is_due = now - peer->sent_at >= HEARTBEAT_NS || loose->phase >= ANNOUNCING;
        bool is_gone = !is_heard && loose->config.members->all[member].state == HR_MEMBER_LEFT;
        if (peer->id != 0 && !is_gone && (needs_map || is_due || (is_heard && !peer->is_up))) {
            struct hr_le_writer out =
                begin_message(loose, peer, (struct hr_loose_head){.map = needs_map ? loose->map : NULL}, now);
            send_message(loose, peer, &out);
            if (needs_map) {
                peer->sent_map = loose->map_version;
                peer->sent_map_at = now;
            }
        }
    }
}

static struct hr_usage_receipt receipt_of(const struct hr_loose *loose, const struct hr_usage_export *export,
                                          uint32_t region)
{
    return hr_usage_receipt_of(export, region, worker_of(loose, hr_partition_of(export->report.id)));
}

/* Sends one message with the first reports of a list. Returns the rest of the list. */
static uint16_t send_reports(struct hr_loose *loose, struct hr_loose_peer *peer, uint16_t position, hr_ns now)
{
    hr_assert(peer->is_up);
    const struct hr_loose_head head = {
        .ticket = hr_in_flight_begin(&loose->flight, peer, now),
        .span_ns = hr_min(hr_max(now - loose->drained_at, HR_LOOSE_TICK_NS), HR_USAGE_ACK_NS_MAX),
        .is_compact = level_of(loose, peer) >= HR_LEVEL_COMPACT_REPORTS,
    };
    struct hr_le_writer out = begin_message(loose, peer, head, now);
    struct hr_loose_rules rules = {.is_compact = head.is_compact};
    for (; position != 0 && out.used + HR_LOOSE_REPORT_BYTES_MAX <= out.bytes_max;
         position = loose->next_in_batch[position - 1]) {
        struct hr_usage_export *export = &loose->batch.exports[position - 1];
        hr_loose_write_report(&out, &rules, hr_usage_address(export, peer->region));
        hr_in_flight_add(&loose->flight, receipt_of(loose, export, peer->region));
        loose->counts.sent++;
    }
    loose->counts.sent_bytes += out.used + HR_ENVELOPE_BYTES;
    send_message(loose, peer, &out);
    return position;
}

static void send_batch(struct hr_loose *loose, uint32_t region, hr_ns now)
{
    uint16_t lists[HR_MEMBERS_MAX] = {0};
    for (uint32_t position = loose->batch.count; position > 0; position--) {
        const struct hr_usage_export *export = &loose->batch.exports[position - 1];
        if ((export->regions >> region & 1) != 0) {
            uint16_t member = loose->peers.regions[region].routes[hr_partition_of(export->report.id)].member;
            loose->next_in_batch[position - 1] = lists[member];
            lists[member] = (uint16_t)position;
        }
    }
    for (uint32_t member = 0; member < loose->config.members->count; member++) {
        while (lists[member] != 0) {
            lists[member] = send_reports(loose, &loose->peers.all[member], lists[member], now);
        }
    }
}

static void drain(struct hr_loose *loose, struct hr_now now)
{
    hr_assert(loose->is_active);
    uint32_t regions = loose->config.regions.count;
    if (!hr_in_flight_has_room(&loose->flight, BATCH_MESSAGES_MAX, HR_LOOSE_REPORTS_MAX * regions)) {
        loose->batch.has_due = true;
        return;
    }
    hr_loose_batch_fill(&loose->batch, now);
    for (uint32_t region = 0; region < regions && loose->batch.count > 0; region++) {
        send_batch(loose, region, now.steady);
    }
    if (!loose->batch.has_due) {
        loose->drained_at = now.steady;
    }
}

/* --- scans --- */

static void want_all_scanned(struct hr_loose *loose)
{
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        hr_loose_want_scan(&loose->peers, partition);
    }
}

/* The reachable regions, this one included, that need a scan of the partition. */
static uint8_t regions_to_scan_for(const struct hr_loose *loose, uint32_t partition)
{
    uint32_t wanted = loose->map[partition] == 0 ? 0 : loose->peers.resync[partition];
    uint32_t reachable = 1U << loose->config.regions.self;
    for (uint32_t region = 0; wanted != 0 && region < loose->config.regions.count; region++) {
        reachable |= loose->peers.regions[region].routes[partition].is_up ? 1U << region : 0;
    }
    return (uint8_t)(wanted & reachable);
}

/* False: the next partition needs no scan. What it comes to need during the scan causes another. */
static bool begin_scan(struct hr_loose *loose, hr_ns now)
{
    uint32_t partition = loose->next_scan++ % HR_PARTITIONS;
    uint8_t regions = regions_to_scan_for(loose, partition);
    if (regions == 0 || !owns(loose, partition, now)) {
        return false;
    }
    loose->scan = (struct scan){.partition = partition,
                                .resync = regions & hr_usage_other_regions(pool_of(loose, 0)),
                                .cursor.range = {hr_partition_first(partition), hr_partition_last(partition)}};
    loose->peers.resync[partition] &= (uint8_t)~regions;
    return true;
}

/* A scan does not wait for the link. It sorts the counters into the queues, so that the fullest are sent first. */
static void scan_some(struct hr_loose *loose, struct hr_now now)
{
    struct scan *scan = &loose->scan;
    uint32_t cost = 0;
    if (scan->cursor.is_paused && !owns(loose, scan->partition, now.steady)) { /* it starts again if that returns */
        scan->cursor.is_paused = false;
        loose->peers.resync[scan->partition] |= scan->resync;
        hr_loose_want_scan(&loose->peers, scan->partition);
    }
    for (uint32_t i = 0; i < HR_PARTITIONS && cost < SCAN_STEP_COST; i++) {
        if (scan->cursor.is_paused || begin_scan(loose, now.steady)) {
            cost +=
                SCAN_COST_MIN + hr_usage_scan(loose->config.limiters[worker_of(loose, scan->partition)], &scan->cursor,
                                              (struct hr_usage_scan){scan->resync, loose->is_healed}, now);
        }
    }
    loose->has_scans = cost > 0;
}

/* --- time --- */

/* The previous owner of a partition may not have reported everything, so a new one resyncs all regions. It scans the
 * partition even if none is in reach, since it may hold presumed usage. */
static void update_map(struct hr_loose *loose, hr_ns now)
{
    const struct hr_ownership *ownership = loose->config.ownership;
    uint64_t cluster = hr_ownership_cluster_id(ownership);
    bool has_changed = false;
    for (uint32_t number = 0; number < HR_PARTITIONS; number++) {
        struct partition *partition = &loose->partitions[number];
        uint64_t assignment = owns(loose, number, now) ? cluster + hr_ownership_held_epoch(ownership, number) : 0;
        if (assignment != 0 && assignment != partition->assignment) {
            partition->assignment = assignment;
            partition->claim = (uint8_t)(partition->claim % UINT8_MAX + 1);
            loose->peers.resync[number] = hr_usage_other_regions(pool_of(loose, 0));
            hr_loose_want_scan(&loose->peers, number);
        }
        uint8_t claim = assignment != 0 ? partition->claim : 0;
        has_changed |= loose->map[number] != claim;
        loose->map[number] = claim;
        loose->has_scans |= regions_to_scan_for(loose, number) != 0;
    }
    loose->map_version += has_changed;
    loose->routed = 0;
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        loose->routed |= (uint8_t)(loose->peers.regions[region].has_owners ? 1U << region : 0);
    }
}

/* True if a region is on this side only because this node has just started: it may have started in a partition. An
 * older peer says that it is caught up before this region has all its owners, so it is given a fixed time. A node
 * that has healed waits no more: a region that it has yet to hear had stopped, or has been silent. */
static bool awaits_first_contact(const struct hr_loose *loose, hr_ns now)
{
    bool awaits =
        now - loose->started_at < HR_LOOSE_OWNERLESS_NS && hr_cluster_level(loose->config.members) < HR_LEVEL_CAUGHT_UP;
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        awaits |= region != loose->config.regions.self && (loose->peers.side.regions >> region & 1) != 0 &&
                  loose->peers.regions[region].heard_at == loose->started_at;
    }
    return awaits && !loose->is_healed;
}

/* Usage that was presumed for a region is given back once its real usage has arrived. A resync is awaited likewise. */
static void update_healing(struct hr_loose *loose, hr_ns now)
{
    const bool has_returned = (pool_of(loose, 0)->side.silent & ~loose->peers.side.silent) != 0;
    if (has_returned || loose->asks_for_resync || awaits_first_contact(loose, now)) {
        loose->healing_at = now;
        loose->is_healed = false;
    }
    if (hr_loose_peers_know_map(&loose->peers, loose->map_version)) {
        loose->asks_for_resync = false;
    }
    hr_ns healing_ns = now - loose->healing_at;
    if (loose->is_healed || healing_ns < HEALING_NS_MIN ||
        (healing_ns < HR_LOOSE_HEALING_NS && !hr_loose_peers_are_caught_up(&loose->peers))) {
        return;
    }
    loose->is_healed = true;
    for (uint32_t worker = 0; worker < loose->config.worker_count; worker++) {
        if (pool_of(loose, worker)->has_presumed) {
            pool_of(loose, worker)->has_presumed = false;
            want_all_scanned(loose);
        }
    }
}

/* Other regions answer a new claim with a resync. */
static void claim_anew(struct hr_loose *loose, uint32_t worker)
{
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        if (worker_of(loose, partition) == worker && !hr_defect(REKEY_UNSYNCED)) {
            loose->partitions[partition].assignment = 0;
        }
    }
}

static void update_pools(struct hr_loose *loose, const struct hr_cap_standing *standing, struct hr_now now)
{
    const uint32_t lazy_rounds = loose->phase == RUNNING && !loose->has_new_limits ? 1 : HR_USAGE_LAZY_ROUNDS;
    loose->has_new_limits = false;
    bool are_reports_late = false;
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        are_reports_late |= hr_loose_peers_late_ns(&loose->peers, region) > 0;
    }
    for (uint32_t worker = 0; worker < loose->config.worker_count; worker++) {
        struct hr_usage_pool *pool = pool_of(loose, worker);
        pool->side = loose->peers.side;
        pool->has_all_regions = loose->is_healed && pool->side.silent == 0 && !are_reports_late;
        pool->is_weightless = standing->weights[loose->config.regions.self] == 0;
        for (uint32_t round = 0; round < lazy_rounds; round++) {
            hr_usage_promote(pool, loose->lazy_round + round);
        }
        hr_usage_review_early(loose->config.limiters[worker], now);
        if (pool->needs_resync) {
            pool->needs_resync = pool->has_all_regions = false;
            loose->asks_for_resync = true;
            claim_anew(loose, worker);
        }
    }
    loose->lazy_round = (loose->lazy_round + 1) % HR_USAGE_LAZY_ROUNDS;
}

static void start_if_wanted(struct hr_loose *loose, hr_ns now)
{
    for (uint32_t worker = 0; worker < loose->config.worker_count; worker++) {
        loose->is_wanted |= pool_of(loose, worker)->used > 0;
    }
    if (loose->is_wanted && !loose->is_active) {
        loose->is_active = true;
        loose->started_at = loose->drained_at = loose->healing_at = loose->tick_at = loose->step_at = now;
        hr_loose_peers_start(&loose->peers, now);
    }
}

static bool awaits_first_routes(const struct hr_loose *loose, hr_ns now)
{
    bool lacks_some = false;
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        lacks_some |= region != loose->config.regions.self && !loose->peers.regions[region].has_owners;
    }
    return lacks_some && now - loose->started_at < FIRST_ROUTES_NS;
}

/* Call at a tick, after its reports have been sent. */
static void continue_stopping(struct hr_loose *loose, hr_ns now)
{
    bool has_reported = !loose->has_scans && !loose->batch.has_due && loose->flight.used == 0;
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        has_reported &= (loose->routed >> region & 1) == 0 || has_sent_all(loose, region);
    }
    if (loose->phase == REPORTING && (has_reported || now >= loose->reporting_until)) {
        loose->phase = ANNOUNCING;
        send_heartbeats(loose, now);
    } else if (loose->phase == ANNOUNCING) {
        loose->phase = STOPPED;
    }
}

hr_ns hr_loose_deadline(const struct hr_loose *loose)
{
    return loose->step_at;
}

void hr_loose_tick(struct hr_loose *loose, const struct hr_cap_standing *standing, struct hr_replicated_map *map,
                   struct hr_now now)
{
    if (now.steady < loose->step_at) {
        return;
    }
    start_if_wanted(loose, now.steady);
    loose->step_at = hr_next_beat(now.steady, HR_LOOSE_TICK_NS);
    if (!loose->is_active) {
        return;
    }
    bool is_tick = now.steady >= loose->tick_at;
    if (is_tick) {
        loose->tick_at = loose->step_at;
        hr_loose_peers_tick(&loose->peers, standing, now.steady);
        hr_loose_share_stops(&loose->peers, map, loose->config.outbox, now);
        update_healing(loose, now.steady);
        update_pools(loose, standing, now);
        update_map(loose, now.steady);
        send_heartbeats(loose, now.steady);
        loose->batch.serves_queues = true;
    }
    if (awaits_first_routes(loose, now.steady)) {
        return;
    }
    hr_in_flight_expire(&loose->flight, now.steady);
    if (loose->has_scans && !loose->batch.has_due) {
        scan_some(loose, now);
    }
    drain(loose, now);
    if (is_tick) {
        continue_stopping(loose, now.steady);
    }
    if (loose->has_scans || loose->batch.has_due || loose->batch.serves_queues) {
        loose->step_at = hr_min(loose->step_at, now.steady + STEP_NS);
    }
}

/* --- events --- */

static bool has_queued_reports(const struct hr_loose *loose)
{
    for (uint32_t region = 0; region < loose->config.regions.count; region++) {
        if (loose->batch.links[region].waiting > 0) {
            return true;
        }
    }
    return false;
}

void hr_loose_load(struct hr_loose *loose, const struct hr_limit_set *set)
{
    bool has_limits = false;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        has_limits |= hr_limit_is_loose(&set->limits[i]);
    }
    const uint64_t hash = hr_usage_limits_hash(loose->config.limiters[0]);
    /* A scan finds the counters of limits that have just become loose, and gives queued reports their new class. */
    if (has_limits && (hash != loose->limits_hash || has_queued_reports(loose))) {
        want_all_scanned(loose);
    }
    loose->is_wanted |= has_limits;
    loose->has_new_limits = true;
    loose->limits_hash = hash;
}

void hr_loose_leave(struct hr_loose *loose)
{
    if (loose->phase == RUNNING) {
        loose->phase = LEAVING;
    }
}

void hr_loose_stop(struct hr_loose *loose, hr_ns now)
{
    loose->phase = REPORTING;
    loose->batch.ignores_windows = true;
    loose->reporting_until = now + LAST_REPORTS_NS;
    loose->tick_at = loose->step_at = now;
}

bool hr_loose_has_stopped(const struct hr_loose *loose)
{
    return loose == NULL || !loose->is_active || loose->phase == STOPPED;
}

void hr_loose_members_changed(struct hr_loose *loose)
{
    hr_loose_peers_sync(&loose->peers);
}

/* A snapshot or a resync also relays what its sender has heard from others. Between fixed windows that are not aligned,
 * those totals could go round the regions into the next window, and from there into every later one. */
static void drop_misaligned_totals(const struct hr_loose *loose, struct hr_usage_report *report)
{
    bool relays = report->snapshot != NULL || report->is_resync;
    bool is_window = report->rule.algorithm == HR_FIXED_WINDOW && (hr_ns)report->rule.period > 0;
    if (relays && is_window &&
        !hr_loose_peers_are_aligned(&loose->peers, hr_partition_of(report->id), (hr_ns)report->rule.period)) {
        report->snapshot = NULL;
        report->was_resync = report->is_resync;
        report->is_resync = false;
    }
}

/* Accepts usage only from owner to owner: a delayed message of an earlier owner must not overrule its successor. */
static enum hr_usage_outcome import(struct hr_loose *loose, uint32_t member, const struct hr_usage_report *report,
                                    const struct hr_usage_origin *origin, struct hr_now now)
{
    uint32_t partition = hr_partition_of(report->id);
    struct hr_loose_route route = loose->peers.regions[origin->region].routes[partition];
    struct hr_limiter *limiter = loose->config.limiters[worker_of(loose, partition)];
    if (!owns(loose, partition, now.steady)) {
        return HR_USAGE_FAILED;
    }
    if (report->is_release) {
        (void)hr_limiter_release(limiter, report->id, now); /* it may have ended already */
        return HR_USAGE_ACCEPTED;
    }
    return route.is_up && route.member == member ? hr_usage_import(limiter, report, origin, now) : HR_USAGE_FAILED;
}

static void import_all(struct hr_loose *loose, uint32_t member, const struct hr_loose_head *head,
                       struct hr_le_reader *in, const struct hr_usage_origin *origin, struct hr_now now)
{
    struct hr_loose_peer *peer = &loose->peers.all[member];
    struct hr_le_writer ack = begin_message(loose, peer, (struct hr_loose_head){.acked = head->ticket}, now.steady);
    struct hr_loose_rules rules = {.is_compact = head->is_compact};
    for (uint32_t position = 0; in->used < in->bytes; position++) {
        struct hr_usage_report report;
        if (position == HR_LOOSE_REPORTS_MAX || !hr_loose_read_report(in, &rules, &report)) {
            loose->counts.malformed++;
            return;
        }
        drop_misaligned_totals(loose, &report);
        const enum hr_usage_outcome outcome = import(loose, member, &report, origin, now);
        if (outcome == HR_USAGE_FAILED) {
            hr_varint_write(&ack, position);
            continue;
        }
        loose->counts.received++;
        if (outcome == HR_USAGE_DROPPED && level_of(loose, peer) >= HR_LEVEL_DROPPED_REPORTS) {
            hr_varint_write(&ack, HR_LOOSE_DROPPED + position);
        }
    }
    send_message(loose, peer, &ack);
}

bool hr_loose_receive(struct hr_loose *loose, uint32_t member, const struct hr_opened *message, struct hr_now now)
{
    const struct hr_loose_peer *peer = &loose->peers.all[member];
    struct hr_le_reader in = hr_le_reader_of(message->body);
    struct hr_loose_head head;
    if (peer->id != message->from || peer->generation != message->from_boot) {
        return false;
    }
    if (!hr_loose_read_head(&in, &head)) {
        loose->counts.malformed++;
        return false;
    }
    loose->is_wanted = true;
    start_if_wanted(loose, now.steady);
    const struct hr_usage_origin origin = hr_loose_peers_receive(&loose->peers, member, &head, now.steady);
    if (head.acked != 0) {
        hr_in_flight_acknowledge(&loose->flight, peer->id, head.acked, &in, now.steady);
    } else if (head.ticket != 0) {
        import_all(loose, member, &head, &in, &origin, now);
    }
    return head.ticket != 0;
}

struct hr_loose_status hr_loose_status(const struct hr_loose *loose)
{
    if (loose == NULL || !loose->is_active) {
        return (struct hr_loose_status){.is_active = false};
    }
    const struct hr_usage_side *side = &loose->peers.side;
    struct hr_loose_status status = loose->counts;
    status.is_active = loose->is_active;
    status.regions = &loose->config.regions;
    status.share_ppm =
        side->silent_weight == 0 ? HR_PPM : (uint32_t)(side->weight * HR_PPM / (side->weight + side->silent_weight));
    status.stopped = loose->peers.stopped;
    status.failed = loose->flight.failed;
    for (uint32_t region = 0; region < status.regions->count; region++) {
        status.in_contact |= (uint8_t)(loose->peers.regions[region].has_owners ? 1U << region : 0);
        status.heard_at[region] = loose->peers.regions[region].heard_at;
        status.backlog += loose->batch.links[region].waiting;
        status.reports[region].waiting = loose->batch.links[region].waiting;
        memcpy(status.reports[region].age_ns, loose->batch.links[region].late_ns,
               sizeof(status.reports[region].age_ns));
        status.reports[region].outgoing_late_ns = late_ns_to(loose, region);
        status.reports[region].incoming_late_ns = hr_loose_peers_late_ns(&loose->peers, region);
    }
    for (uint32_t worker = 0; worker < loose->config.worker_count; worker++) {
        status.counters += pool_of(loose, worker)->used;
        status.backlog += pool_of(loose, worker)->due_count;
    }
    return status;
}

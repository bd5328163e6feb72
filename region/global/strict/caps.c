#include "region/global/strict/caps.h"

#include <string.h>

#include "base/assert.h"
#include "region/global/strict/caps_base.h"
#include "region/global/strict/caps_state.h"

/* Four chains for each counter, since in a large region a node's counters fall into few partitions. */
static uint32_t head_bits_for(uint32_t counters_max)
{
    uint32_t bits = 4;
    while (UINT64_C(1) << bits < 4 * (uint64_t)counters_max) {
        bits++;
    }
    return bits;
}

static void lay_out(struct hr_caps *caps, const struct hr_caps_config *config, struct hr_bump *bump)
{
    struct hr_caps parts = {0};
    parts.limits = hr_bump_take(bump, config->limits_max, sizeof parts.limits[0], 8);
    parts.partners = hr_bump_take(bump, config->links_max, sizeof parts.partners[0], 8);
    parts.counters = hr_bump_take(bump, config->counters_max, sizeof parts.counters[0], 8);
    parts.visited = hr_bump_take(bump, config->counters_max, sizeof parts.visited[0], 4);
    parts.head_bits = head_bits_for(config->counters_max);
    parts.heads = hr_bump_take(bump, (size_t)1 << parts.head_bits, sizeof parts.heads[0], 4);
    struct hr_bits *const all[] = {&parts.used, &parts.awake, &parts.high, &parts.unsaved, &parts.due, &parts.turn};
    for (uint32_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        hr_bits_init(all[i], config->counters_max, bump);
    }
    parts.owners = hr_bump_take(bump, (size_t)HR_REGIONS_MAX * HR_PARTITIONS, sizeof parts.owners[0], 2);
    parts.ownerships = hr_bump_take(bump, HR_PARTITIONS, sizeof parts.ownerships[0], 8);
    parts.message = hr_bump_take(bump, HR_CAP_PACKET_BYTES_MAX, 1, 8);
    if (caps != NULL) {
        *caps = parts;
    }
}

struct hr_caps *hr_caps_init(const struct hr_caps_config *config, const struct hr_caps_host *host, struct hr_bump *bump,
                             hr_ns now)
{
    hr_assert(config->region_count <= HR_REGIONS_MAX);
    hr_assert(config->self < config->region_count);
    hr_assert(config->links_max <= UINT16_MAX);
    struct hr_caps *caps = hr_bump_take(bump, 1, sizeof *caps, 8);
    lay_out(caps, config, bump);
    if (caps == NULL) {
        return NULL;
    }
    caps->config = *config;
    caps->host = *host;
    caps->times = hr_cap_times_of(config->tick, config->lease);
    caps->incarnation = config->incarnation;
    caps->started_at = caps->tick_at = now;
    caps->push_at = INT64_MAX;
    caps->sent_at = HR_CAP_LONG_AGO;
    caps->free_head = HR_CAPS_NONE;
    caps->is_adopted = caps->has_ownership_lease = true;
    caps->rng.state = config->incarnation;
    memset(caps->owners, 0, sizeof caps->owners[0] * HR_REGIONS_MAX * HR_PARTITIONS);
    memset(caps->heads, 0xff, sizeof caps->heads[0] << caps->head_bits);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        caps->ownerships[p] = (struct hr_caps_ownership){.since = HR_CAP_LONG_AGO};
    }
    return caps;
}

struct hr_caps_partner *hr_caps_partner_of(const struct hr_caps *caps, uint32_t region, uint32_t partition)
{
    uint16_t owner = caps->owners[region * HR_PARTITIONS + partition];
    return owner == 0 ? NULL : &caps->partners[owner - 1];
}

struct hr_cap_context hr_caps_context(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    struct hr_cap_context context = {.times = &caps->times, .now = now};
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
        context.links[k] = partner == NULL ? NULL : &partner->link;
    }
    return context;
}

static uint32_t chain_of(const struct hr_caps *caps, uint64_t id_hi)
{
    return (uint32_t)(id_hi >> (64 - caps->head_bits));
}

struct hr_caps_counter *hr_caps_find(const struct hr_caps *caps, uint64_t id_hi)
{
    uint32_t at = caps->heads[chain_of(caps, id_hi)];
    while (at != HR_CAPS_NONE && caps->counters[at].id.hi != id_hi) {
        at = caps->counters[at].next;
    }
    return at == HR_CAPS_NONE ? NULL : &caps->counters[at];
}

/* Iterates over a partition's counters. Pass NULL to start; returns NULL at the end. O(those counters). */
static struct hr_caps_counter *next_in_partition(const struct hr_caps *caps, uint32_t partition,
                                                 const struct hr_caps_counter *after)
{
    uint64_t from = after == NULL ? hr_partition_first(partition) : after->id.hi;
    uint32_t chain = chain_of(caps, from), last = chain_of(caps, hr_partition_last(partition));
    uint32_t at = after == NULL ? caps->heads[chain] : after->next;
    while (at == HR_CAPS_NONE || hr_partition_of(caps->counters[at].id) != partition) {
        if (at != HR_CAPS_NONE) {
            at = caps->counters[at].next;
        } else if (chain < last) {
            at = caps->heads[++chain];
        } else {
            return NULL;
        }
    }
    return &caps->counters[at];
}

static void demote_cover(struct hr_caps *caps, struct hr_caps_counter *counter)
{
    struct hr_cover_snapshot snapshot;
    counter->cover.escrow->is_promoted = false;
    for (uint32_t place = 0; hr_caps_host_keeps(caps) && place < HR_COVER_WINDOWS; place++) {
        if (hr_cover_export(&counter->cover, place, &snapshot)) {
            caps->host.keep_window(caps->host.context, counter->id, counter->number, &snapshot);
        }
    }
}

static void demote_lend(struct hr_caps *caps, struct hr_caps_counter *counter)
{
    counter->lend.share->is_promoted = false;
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        caps->grants_before = (uint32_t)hr_max(caps->grants_before, counter->lend.loans[k].grant.number);
    }
    if (hr_caps_host_keeps(caps)) {
        struct hr_lend_state state = hr_lend_state(&counter->lend);
        bool may_be_lent = state.lent_rate > 0 || state.lent_depth > 0 || state.is_quarantined;
        caps->host.keep_bucket(caps->host.context, counter->id, counter->number, may_be_lent);
    }
}

void hr_caps_demote(struct hr_caps *caps, struct hr_caps_counter *counter)
{
    hr_assert(hr_bits_has(&caps->used, hr_caps_place(caps, counter)));
    struct hr_bits *const all[] = {&caps->used, &caps->awake, &caps->high, &caps->unsaved, &caps->due, &caps->turn};
    uint32_t at = hr_caps_place(caps, counter), *place = &caps->heads[chain_of(caps, counter->id.hi)];
    if (counter->is_cover) {
        demote_cover(caps, counter);
    } else {
        demote_lend(caps, counter);
    }
    while (*place != at) {
        place = &caps->counters[*place].next;
    }
    *place = counter->next;
    for (uint32_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        hr_bits_remove(all[i], at);
    }
    counter->next = caps->free_head;
    caps->free_head = at;
    caps->counter_count--;
}

/* The time until which loans of an earlier boot, or of the partition's previous owner, may be in force. */
static hr_ns quarantine_of(const struct hr_caps *caps, const struct hr_caps_ownership *ownership,
                           const struct hr_share *share, hr_ns now)
{
    hr_ns until = hr_caps_host_keeps(caps) ? share->lent_until : ownership->known_since + caps->times.lease_void;
    return until <= now ? HR_CAP_LONG_AGO : until;
}

/* A new bucket starts full if its partition was never used. Otherwise it is assumed empty at known_since. */
static void fill_fresh(struct hr_share *share, const struct hr_lend *lend, const struct hr_caps_ownership *ownership,
                       hr_ns now)
{
    const struct hr_share_scale *scale = &lend->rule->scale;
    bool is_untouched = ownership->known_since == HR_CAP_LONG_AGO;
    hr_ns age = is_untouched ? 0 : hr_max(0, now - ownership->known_since);
    int64_t level = hr_mul_div(share->size.refill, age, (int64_t)scale->period_ns);
    hr_share_add(share, is_untouched ? share->size.depth : level);
    share->is_fresh = false;
}

static bool begin_lend(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_lend_rule *rule,
                       hr_ns now)
{
    const struct hr_caps_ownership *ownership = &caps->ownerships[hr_partition_of(counter->id)];
    struct hr_share *share = caps->host.share(caps->host.context, counter->id, counter->number, now);
    if (share == NULL) {
        return false;
    }
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    const struct hr_cap_limit *before = hr_caps_rules_before(caps, &caps->limits[counter->limit]);
    struct hr_lend_begin begin = {
        .before = &before->lend,
        .rule = rule,
        .self = caps->config.self,
        .epoch = caps->epoch,
        .is_adopted = caps->is_adopted,
        .hash = counter->id.lo,
        .share = share,
        .quarantine_until = quarantine_of(caps, ownership, share, now),
        .quarantine_depth = hr_caps_host_keeps(caps) ? share->size.depth : 0,
        .grants_before = caps->grants_before,
    };
    hr_lend_init(&counter->lend, &begin, &context);
    hr_share_advance(share, &rule->scale, now); /* at the new size: the previous one may be of an old epoch */
    if (share->is_fresh) {
        fill_fresh(share, &counter->lend, ownership, now);
    }
    share->generation = caps->generation;
    share->is_promoted = true;
    return true;
}

/* The last window in which an earlier boot may have spent or transferred units: the one in which it ended, or the next
 * if windows are prepared. HR_COVER_NO_LABEL if that is before the current window. */
static int64_t last_window_of_earlier_boot(hr_ns since, const struct hr_cover_when *when, hr_ns now)
{
    hr_ns began = now - when->age_ns;
    bool is_prepared = when->length_ns > 0 && when->length_ns <= HR_COVER_PREPARED_NS;
    if (when->length_ns == 0 || began < since) {
        return when->label + is_prepared;
    }
    return is_prepared && began - when->length_ns < since ? when->label : HR_COVER_NO_LABEL;
}

int64_t hr_caps_forfeits_until(const struct hr_caps_ownership *ownership, bool has_log,
                               const struct hr_cover_when *when, hr_ns now)
{
    if (ownership->is_new || (has_log && !ownership->has_lost_log)) {
        return HR_COVER_NO_LABEL;
    }
    return last_window_of_earlier_boot(has_log ? ownership->lost_at : ownership->since, when, now);
}

static bool has_all_rows(const struct hr_caps *caps, struct hr_id128 id, const struct hr_cover_when *when, hr_ns now)
{
    hr_ns since = caps->host.rows_since == NULL ? INT64_MAX : caps->host.rows_since(caps->host.context, id);
    return hr_caps_forfeits_until(&caps->ownerships[hr_partition_of(id)], true, when, now) == HR_COVER_NO_LABEL &&
           (since == HR_CAP_LONG_AGO || last_window_of_earlier_boot(since, when, now) == HR_COVER_NO_LABEL);
}

/* The boot number for rows that are not logged, which last only as long as the ownership. Nodes that start in the same
 * second have the same incarnation, so the time at which the ownership began is added to tell them apart. */
static uint64_t boot_without_log(const struct hr_caps *caps, const struct hr_caps_ownership *ownership)
{
    return caps->incarnation + (uint64_t)(hr_max(ownership->since, caps->started_at) - caps->started_at) / 1000;
}

static bool begin_cover(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cover_rule *rule,
                        hr_ns now)
{
    const struct hr_caps_ownership *ownership = &caps->ownerships[hr_partition_of(counter->id)];
    struct hr_escrow *escrow = caps->host.escrow(caps->host.context, counter->id, counter->number, now);
    if (escrow == NULL) {
        return false;
    }
    bool has_log = rule->has_log && ownership->log != 0;
    struct hr_cover_when when = caps->host.when(caps->host.context, counter->id, counter->number, now);
    const struct hr_cap_limit *before = hr_caps_rules_before(caps, &caps->limits[counter->limit]);
    struct hr_cover_begin begin = {
        .before = &before->cover,
        .rule = rule,
        .self = caps->config.self,
        .epoch = caps->epoch,
        .is_adopted = caps->is_adopted,
        .hash = counter->id.lo,
        .boot = has_log ? ownership->log : boot_without_log(caps, ownership),
        .forfeits_until = hr_caps_forfeits_until(ownership, has_log, &when, now),
        .escrow = escrow,
        .when = when,
    };
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    hr_cover_init(&counter->cover, &begin, &context);
    for (uint32_t place = 0; caps->host.load_window != NULL && place < HR_COVER_WINDOWS; place++) {
        struct hr_cover_snapshot snapshot;
        if (caps->host.load_window(caps->host.context, counter->id, counter->number, place, &snapshot)) {
            hr_cover_restore(&counter->cover, &snapshot);
        }
    }
    escrow->is_promoted = true;
    return true;
}

/* Initializes a counter that has sent nothing yet. */
static void prepare(const struct hr_caps *caps, struct hr_caps_counter *counter, struct hr_id128 id,
                    const struct hr_caps_limit *limit, hr_ns now)
{
    memset(counter, 0, sizeof *counter);
    counter->id = id;
    counter->limit = (uint32_t)(limit - caps->limits);
    counter->number = limit->banks[caps->bank].number;
    counter->epoch = caps->epoch;
    counter->is_cover = limit->banks[caps->bank].is_cover;
    counter->seen_at = counter->asked_at = counter->heard_at = now;
    for (uint32_t k = 0; k < HR_REGIONS_MAX; k++) {
        const struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(id));
        counter->introductions[k].at = HR_CAP_LONG_AGO;
        counter->lacks[k] = partner == NULL ? 0 : partner->lacks;
    }
}

struct hr_caps_counter *hr_caps_promote(struct hr_caps *caps, struct hr_id128 id, struct hr_caps_limit *limit,
                                        hr_ns now)
{
    hr_assert(hr_caps_find(caps, id.hi) == NULL);
    hr_assert(caps->ownerships[hr_partition_of(id)].since != HR_CAP_LONG_AGO);
    const struct hr_cap_limit *rules = &limit->banks[caps->bank];
    if (caps->counter_count == caps->config.counters_max) {
        caps->counts.counters_refused++;
        return NULL;
    }
    uint32_t at = caps->free_head == HR_CAPS_NONE ? caps->fresh : caps->free_head;
    struct hr_caps_counter *counter = &caps->counters[at];
    uint32_t next_free = at == caps->fresh ? HR_CAPS_NONE : counter->next;
    prepare(caps, counter, id, limit, now);
    bool has_begun =
        rules->is_cover ? begin_cover(caps, counter, &rules->cover, now) : begin_lend(caps, counter, &rules->lend, now);
    if (!has_begun) {
        counter->next = next_free;
        caps->counts.counters_refused++;
        return NULL;
    }
    caps->free_head = next_free;
    caps->fresh += at == caps->fresh;
    counter->next = caps->heads[chain_of(caps, id.hi)];
    caps->heads[chain_of(caps, id.hi)] = at;
    caps->counter_count++;
    hr_bits_add(&caps->used, at);
    hr_bits_add(&caps->awake, at);
    hr_bits_add(&caps->high, at);
    hr_caps_note_lowered(caps, counter);
    return counter;
}

void hr_caps_make_due(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    hr_bits_add(&caps->due, hr_caps_place(caps, counter));
    caps->push_at = hr_min(caps->push_at, hr_max(now, caps->sent_at + caps->times.gap));
}

void hr_caps_advance(struct hr_caps *caps, struct hr_caps_counter *counter, hr_ns now)
{
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    hr_caps_follow_epoch(caps, counter, &context);
    if (!counter->is_cover) {
        hr_lend_advance(&counter->lend, &context);
        return;
    }
    hr_bits_add(&caps->unsaved, hr_caps_place(caps, counter));
    const struct hr_cover_when when = caps->host.when(caps->host.context, counter->id, counter->number, now);
    counter->cover.has_all_rows = has_all_rows(caps, counter->id, &when, now);
    hr_cover_advance(&counter->cover, when, &context);
}

void hr_caps_advance_links(struct hr_caps *caps, hr_ns now)
{
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        hr_cap_link_advance(&caps->partners[i].link, &caps->times, now);
    }
}

/* Sizes a share that cannot be promoted: it gets its base share and no loans. */
static void size_unpromoted(struct hr_caps *caps, struct hr_id128 id, const struct hr_caps_limit *limit, hr_ns now)
{
    const struct hr_cap_limit *rules = &limit->banks[caps->bank];
    struct hr_caps_counter alone = {
        .id = id, .limit = (uint32_t)(limit - caps->limits), .number = rules->number, .epoch = caps->epoch};
    if (!rules->is_cover && !hr_caps_host_keeps(caps) && begin_lend(caps, &alone, &rules->lend, now)) {
        alone.lend.share->is_promoted = alone.lend.share->wants_notice = false;
    }
}

enum hr_err hr_caps_touch(struct hr_caps *caps, struct hr_id128 id, uint32_t limit, hr_ns now)
{
    struct hr_caps_limit *found = hr_caps_find_limit(caps, limit);
    if (found == NULL || caps->ownerships[hr_partition_of(id)].since == HR_CAP_LONG_AGO) {
        return HR_E_NOT_FOUND;
    }
    hr_caps_advance_links(caps, now);
    struct hr_caps_counter *counter = hr_caps_find(caps, id.hi);
    if (counter == NULL) {
        counter = hr_caps_promote(caps, id, found, now);
    }
    if (counter == NULL) {
        size_unpromoted(caps, id, found, now);
        return HR_E_FULL;
    }
    counter->seen_at = now;
    hr_caps_advance(caps, counter, now);
    if (!counter->is_cover) {
        counter->lend.share->wants_notice = false;
    }
    hr_caps_make_due(caps, counter, now);
    return HR_OK;
}

uint32_t hr_caps_generation(const struct hr_caps *caps)
{
    return caps->generation;
}

void hr_caps_own(struct hr_caps *caps, uint32_t partition, hr_ns since, bool is_new, uint64_t log)
{
    caps->ownerships[partition] = (struct hr_caps_ownership){
        .since = since, .is_new = is_new, .known_since = is_new ? HR_CAP_LONG_AGO : since, .log = log};
    caps->generation++; /* cached shares of the partition must be sized again */
}

void hr_caps_inherit(struct hr_caps *caps, uint32_t partition, hr_ns known_since)
{
    caps->ownerships[partition].known_since = known_since;
}

hr_ns hr_caps_known_since(const struct hr_caps *caps, uint32_t partition)
{
    return caps->ownerships[partition].known_since;
}

void hr_caps_forfeit(struct hr_caps *caps, uint32_t partition, hr_ns lost_at)
{
    struct hr_caps_ownership *ownership = &caps->ownerships[partition];
    if (!ownership->has_lost_log || lost_at > ownership->lost_at) {
        ownership->lost_at = lost_at;
    }
    ownership->has_lost_log = true;
}

/* Cuts the links on which a departing counter has loans, so that the partners drop them. */
static void cut_links(struct hr_caps *caps, const struct hr_caps_counter *counter)
{
    for (uint32_t k = 0; k < caps->config.region_count && !counter->is_cover; k++) {
        struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
        if (partner != NULL && hr_lend_has_loan(&counter->lend, k)) {
            hr_cap_link_cut(&partner->link, &caps->times);
        }
    }
}

void hr_caps_disown(struct hr_caps *caps, uint32_t partition)
{
    caps->ownerships[partition] = (struct hr_caps_ownership){.since = HR_CAP_LONG_AGO};
    struct hr_caps_counter *counter;
    while ((counter = next_in_partition(caps, partition, NULL)) != NULL) {
        cut_links(caps, counter);
        hr_caps_demote(caps, counter);
    }
}

void hr_caps_demote_all(struct hr_caps *caps)
{
    for (uint32_t i = 0; i < caps->fresh; i++) {
        if (hr_bits_has(&caps->used, i)) {
            cut_links(caps, &caps->counters[i]);
            hr_caps_demote(caps, &caps->counters[i]);
        }
    }
}

void hr_caps_set_ownership_lease(struct hr_caps *caps, bool has_ownership_lease)
{
    caps->has_ownership_lease = has_ownership_lease;
}

struct hr_caps_partner *hr_caps_find_partner(struct hr_caps *caps, uint64_t member)
{
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        if (caps->partners[i].member == member) {
            return &caps->partners[i];
        }
    }
    return NULL;
}

/* Moves a partition's counters to a new partner in a region. If the old partner has a loan, its link is cut and the
 * loan stays charged until it has lapsed. */
static void leave_partner(struct hr_caps *caps, uint32_t region, uint32_t partition, struct hr_caps_partner *to,
                          hr_ns now)
{
    struct hr_caps_partner *from = hr_caps_partner_of(caps, region, partition);
    struct hr_caps_counter *counter = NULL;
    while ((counter = next_in_partition(caps, partition, counter)) != NULL) {
        if (from != NULL) {
            to->hot_at = hr_max(to->hot_at, from->hot_at);
        }
        if (from != NULL && !counter->is_cover && hr_lend_has_loan(&counter->lend, region)) {
            hr_cap_link_cut(&from->link, &caps->times);
        }
        hr_caps_advance(caps, counter, now);
        counter->introductions[region].at = HR_CAP_LONG_AGO;
        counter->lacks[region] = to->lacks;
        if (counter->is_cover) {
            hr_cover_switch(&counter->cover, region, &to->link);
        } else {
            hr_lend_switch(&counter->lend, region, &to->link, now);
        }
        hr_caps_make_due(caps, counter, now);
    }
}

void hr_caps_add_partner(struct hr_caps *caps, uint32_t region, uint64_t member)
{
    if (hr_caps_find_partner(caps, member) == NULL && caps->partner_count < caps->config.links_max) {
        struct hr_caps_partner *partner = &caps->partners[caps->partner_count++];
        *partner = (struct hr_caps_partner){
            .member = member, .region = region, .hot_at = HR_CAP_LONG_AGO, .left_at = INT64_MAX};
        hr_cap_link_init(&partner->link, caps->incarnation);
    }
}

enum hr_err hr_caps_set_owner(struct hr_caps *caps, uint32_t region, uint32_t partition, uint64_t member)
{
    hr_assert(region != caps->config.self);
    uint16_t *owner = &caps->owners[region * HR_PARTITIONS + partition];
    if (member == 0) {
        return HR_OK; /* keep the last known partner: it may still use its loans */
    }
    hr_caps_add_partner(caps, region, member);
    struct hr_caps_partner *partner = hr_caps_find_partner(caps, member);
    if (partner == NULL) {
        return HR_E_FULL;
    }
    uint16_t place = (uint16_t)(partner - caps->partners + 1);
    if (*owner != place) {
        leave_partner(caps, region, partition, partner, caps->tick_at);
        *owner = place;
    }
    return HR_OK;
}

void hr_caps_set_left(struct hr_caps *caps, uint64_t member, bool has_left, hr_ns now)
{
    struct hr_caps_partner *partner = hr_caps_find_partner(caps, member);
    if (partner != NULL) {
        partner->left_at = has_left ? hr_min(partner->left_at, now) : INT64_MAX;
    }
}

struct hr_caps_counts hr_caps_counts(const struct hr_caps *caps)
{
    return caps->counts;
}

uint32_t hr_caps_hot_count(const struct hr_caps *caps)
{
    return caps->counter_count;
}

struct hr_lend *hr_caps_lend(struct hr_caps *caps, struct hr_id128 id)
{
    struct hr_caps_counter *counter = hr_caps_find(caps, id.hi);
    return counter == NULL || counter->is_cover ? NULL : &counter->lend;
}

struct hr_cover *hr_caps_cover(struct hr_caps *caps, struct hr_id128 id)
{
    struct hr_caps_counter *counter = hr_caps_find(caps, id.hi);
    return counter == NULL || !counter->is_cover ? NULL : &counter->cover;
}

const struct hr_cap_link *hr_caps_link(const struct hr_caps *caps, uint32_t region, uint32_t partition)
{
    const struct hr_caps_partner *partner = hr_caps_partner_of(caps, region, partition);
    return partner == NULL ? NULL : &partner->link;
}

static void describe_region(const struct hr_caps *caps, const struct hr_caps_counter *counter, uint32_t k, hr_ns now,
                            struct hr_caps_region_state *ret_region)
{
    const struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
    *ret_region = (struct hr_caps_region_state){.contact_age_ns = -1};
    if (partner == NULL) {
        return;
    }
    ret_region->member = partner->member;
    ret_region->is_up = hr_cap_link_is_up(&partner->link, &caps->times, now);
    ret_region->contact_age_ns = partner->link.peer == 0 ? -1 : now - partner->link.stamp_at;
    if (!counter->is_cover) {
        ret_region->demand = counter->lend.debts[k].demand;
        ret_region->lent_rate = counter->lend.loans[k].rate_top + counter->lend.loans[k].stale_rate;
        ret_region->borrowed_rate = counter->lend.debts[k].rate;
        return;
    }
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        const struct hr_cover_window *window = &counter->cover.windows[i];
        if (window->label == counter->cover.when.label) {
            ret_region->demand = window->rows[k].demand;
            ret_region->given = window->rows[k].out + window->rows[k].out_base;
            ret_region->received = window->rows[k].in + window->rows[k].in_base;
        }
    }
}

bool hr_caps_counter_state(const struct hr_caps *caps, struct hr_id128 id, hr_ns now,
                           struct hr_caps_counter_state *ret_state)
{
    const struct hr_caps_counter *counter = hr_caps_find(caps, id.hi);
    if (counter == NULL) {
        return false;
    }
    *ret_state = (struct hr_caps_counter_state){.is_cover = counter->is_cover};
    if (counter->is_cover) {
        ret_state->cover = hr_cover_state(&counter->cover);
    } else {
        ret_state->lend = hr_lend_state(&counter->lend);
    }
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        describe_region(caps, counter, k, now, &ret_state->regions[k]);
    }
    return true;
}

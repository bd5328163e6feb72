
#include "base/defect.h"
#include "region/global/strict/caps_base.h"
#include "region/global/strict/caps_state.h"
#include "region/partition.h"

/* A counter may be demoted after this long without activity. Introductions expire after half of it, so a peer never
 * gets a bare key of a counter that it has demoted. */
#define KEEP_NS (20 * HR_NS_PER_S)

/* After this long without a request a counter has no demand, whatever its average. A count is demoted once its peers
 * have been silent for as long, by when its introductions have expired. */
#define IDLE_NS (KEEP_NS / 2 + HR_NS_PER_S)

/* IDLE_NS for a region that is losing its weight, which may be stopped as soon as the epoch is adopted. */
#define RETIRING_IDLE_NS HR_NS_PER_S

/* IDLE_NS for a count with loans, which would be lost with the region. A denied request has this long to retry. */
#define BORROWER_IDLE_NS (5 * HR_NS_PER_S)

/* A count that was promoted only for an epoch may be demoted this long after its last record. */
#define QUIET_NS (HR_NS_PER_S / 2)

/* An epoch waits this long for a node that has left, since it may only be restarting. */
#define RESTART_NS (30 * HR_NS_PER_S)

/* Links stay up this long after a counter was active, so that the next burst does not wait for a handshake. */
#define WARM_NS (30 * HR_NS_PER_S)

/* After AWAKE_NS without activity a counter rests: it is visited only once in REST_TICKS. A request or record wakes it.
 * The rare visits demote it when it is cold, and notice demand that has grown without a denial. */
#define AWAKE_NS (3 * HR_NS_PER_S)
#define REST_TICKS 64U
#define REST_VISITS 16U

/* A tick visits BATCH_COUNTERS counters, or 1/BATCHES_MAX of those waiting if that is more, since it blocks requests.
 * BATCHES_MAX is below the number of messages for which a link keeps acknowledgements. */
#define BATCH_COUNTERS 512U
#define BATCHES_MAX 32U

/* Records in one message: as many as one tick visits. */
#define RECORDS BATCH_COUNTERS

/* True if the partner owns the counter in its region. */
static bool concerns(const struct hr_caps *caps, const struct hr_caps_partner *partner,
                     const struct hr_caps_counter *counter)
{
    return hr_caps_partner_of(caps, partner->region, hr_partition_of(counter->id)) == partner;
}

/* ---- sending ---- */

/* Adds a counter's activity and loans to the flags of its partners. */
static void mark_partners_of(struct hr_caps *caps, struct hr_caps_counter *counter,
                             const struct hr_cap_context *context, hr_ns now)
{
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
        if (partner == NULL) {
            continue;
        }
        if (counter->is_hot) {
            partner->hot_at = now;
        }
        if (!counter->is_cover) {
            partner->next_flags.is_lending |= hr_lend_has_loan(&counter->lend, k);
            partner->next_flags.is_stuck |= hr_lend_is_stuck(&counter->lend, k, context);
        }
    }
}

/* A flag is set as soon as one counter needs it, but cleared only after all counters have been visited. */
static void update_link_flags(struct hr_caps *caps)
{
    bool is_whole = caps->turn.count == 0;
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        struct hr_caps_partner *partner = &caps->partners[i];
        const struct hr_caps_loan_flags *next = &partner->next_flags;
        partner->flags.is_lending = next->is_lending || (partner->flags.is_lending && !is_whole);
        partner->flags.is_stuck = next->is_stuck || (partner->flags.is_stuck && !is_whole);
        partner->link.lends = partner->flags.is_lending;
        partner->link.is_stuck = partner->flags.is_stuck;
        partner->link.lacks_ownership_lease = !caps->has_ownership_lease;
    }
}

/* True if a recent introduction has been acknowledged. */
static bool is_introduced(struct hr_caps_introduction *last, const struct hr_cap_link *link, hr_ns now)
{
    if (last->boots != link->boots || now - last->at > KEEP_NS / 2) {
        return false;
    }
    last->has_arrived |= hr_cap_link_has_arrived(link, last->message);
    return last->has_arrived;
}

/* Records an introduction in the current message, unless an earlier one may still be acknowledged. */
static void note_introduction(struct hr_caps_introduction *last, const struct hr_cap_link *link,
                              const struct hr_cap_times *times, hr_ns now)
{
    if (last->boots != link->boots || now - last->at > hr_cap_link_retry(link, times)) {
        *last = (struct hr_caps_introduction){.at = now, .message = link->number + 1, .boots = link->boots};
    }
}

static void write_one(struct hr_caps *caps, struct hr_cap_writer *writer, struct hr_caps_counter *counter,
                      const struct hr_caps_partner *to, struct hr_cap_record *record)
{
    hr_ns now = caps->sent_at;
    size_t before = writer->bytes.used;
    struct hr_caps_introduction *introduction = &counter->introductions[to->region];
    record->id = counter->id;
    record->limit = counter->number;
    record->is_cover = counter->is_cover;
    record->introduces = !is_introduced(introduction, &to->link, now);
    if (record->introduces) {
        note_introduction(introduction, &to->link, &caps->times, now);
    }
    hr_cap_write_record(writer, record);
    counter->seen_at = now;
    caps->counts.records_out++;
    caps->counts.record_bytes_out += writer->bytes.used - before;
}

static void write_lend_record(struct hr_caps *caps, struct hr_cap_writer *writer, struct hr_caps_counter *counter,
                              const struct hr_cap_context *context, const struct hr_caps_partner *partner)
{
    struct hr_cap_record record = {0};
    uint32_t message = partner->link.number + 1;
    if (hr_lend_next_record(&counter->lend, partner->region, message, context, &record.lend)) {
        write_one(caps, writer, counter, partner, &record);
    }
}

static void write_cover_records(struct hr_caps *caps, struct hr_cap_writer *writer, struct hr_caps_counter *counter,
                                const struct hr_cap_context *context, const struct hr_caps_partner *partner)
{
    uint32_t message = partner->link.number + 1;
    for (uint32_t w = 0; w < HR_COVER_WINDOWS; w++) {
        struct hr_cap_record record = {0};
        if (hr_cover_next_record(&counter->cover, w, partner->region, message, context, &record.cover)) {
            write_one(caps, writer, counter, partner, &record);
        }
    }
}

/* Records that do not fit go in the next message. */
static void write_records(struct hr_caps *caps, struct hr_cap_writer *writer, const struct hr_caps_partner *partner,
                          struct hr_caps_counter *counter)
{
    if (!concerns(caps, partner, counter)) {
        return;
    }
    if (writer->count + HR_COVER_WINDOWS > RECORDS) {
        hr_bits_add(&caps->due, hr_caps_place(caps, counter));
        return;
    }
    const struct hr_cap_context context = hr_caps_context(caps, counter, caps->sent_at);
    if (counter->is_cover) {
        write_cover_records(caps, writer, counter, &context, partner);
    } else {
        write_lend_record(caps, writer, counter, &context, partner);
    }
}

static bool is_wanted(const struct hr_caps *caps, const struct hr_caps_partner *partner, hr_ns now)
{
    return !caps->is_adopted || now - partner->hot_at < WARM_NS;
}

/* True if a header should be sent without records: to acknowledge records, which would otherwise be resent forever; to
 * keep a wanted link up; or to bring it up. */
static bool wants_header(const struct hr_caps *caps, const struct hr_caps_partner *partner, hr_ns now)
{
    const struct hr_cap_link *link = &partner->link;
    bool is_heard = link->is_wanted_there && now - link->stamp_at < caps->times.lease;
    if (!is_wanted(caps, partner, now) && !is_heard) {
        return link->owes_ack;
    }
    bool is_up = hr_cap_link_is_up(link, &caps->times, now);
    return link->owes_ack || now - link->sent_at >= (is_up ? caps->times.quiet : caps->times.tick);
}

static void fill_header(const struct hr_caps *caps, const struct hr_caps_partner *partner, struct hr_cap_header *header,
                        hr_ns now)
{
    header->epoch = caps->epoch;
    uint32_t before = hr_defect(SKIPPED_IS_LOW) ? caps->epoch - 1 : caps->epoch_before;
    header->low = caps->high.count == 0 && !caps->is_checking ? caps->epoch : before;
    header->is_sole = caps->config.is_sole;
    header->is_established = caps->config.is_sole || now - caps->started_at > caps->times.lease_void;
    header->is_wanted = is_wanted(caps, partner, now);
}

static void write_message(struct hr_caps *caps, struct hr_caps_partner *partner, bool is_regular,
                          struct hr_outbox *outbox)
{
    struct hr_cap_writer writer;
    struct hr_cap_header blank = {0};
    hr_ns now = caps->sent_at;
    hr_cap_write_header(&writer, caps->message, &blank); /* a placeholder, filled in after the records */
    for (uint32_t i = 0; caps->has_ownership_lease && i < caps->visited_count; i++) {
        write_records(caps, &writer, partner, &caps->counters[caps->visited[i]]);
    }
    if (writer.count == 0 && !(is_regular && wants_header(caps, partner, now))) {
        return;
    }
    struct hr_cap_header header = hr_cap_link_send(&partner->link, &caps->times, now);
    fill_header(caps, partner, &header, now);
    struct hr_cap_writer first;
    hr_cap_write_header(&first, caps->message, &header);
    struct hr_span body = hr_cap_write_end(&writer);
    caps->counts.messages_out++;
    caps->counts.bytes_out += body.bytes;
    hr_outbox_send(outbox, HR_PEER_MESSAGE_CAPS, partner->member, body);
}

/* ---- ticks ---- */

/* True if the region has a weight in any limit of this epoch or the previous one. */
static bool is_member(const struct hr_caps *caps, uint32_t region)
{
    for (uint32_t i = 0; i < caps->limit_count; i++) {
        for (uint32_t bank = 0; bank < 2; bank++) {
            const struct hr_cap_limit *limit = &caps->limits[i].banks[bank];
            const int64_t *weights = limit->is_cover ? limit->cover.weights : limit->lend.weights;
            if (caps->limits[i].is_in[bank] && weights[region] > 0) {
                return true;
            }
        }
    }
    return false;
}

/* True if all nodes of the region have lowered their shares. False for a member region with no known node. */
static bool is_region_low(const struct hr_caps *caps, uint32_t region, hr_ns now)
{
    bool is_known = false;
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        const struct hr_caps_partner *partner = &caps->partners[i];
        bool is_awaited = partner->region == region && partner->left_at > now - RESTART_NS;
        if (is_awaited && partner->link.peer_low < caps->epoch) {
            return false;
        }
        is_known |= is_awaited;
    }
    return is_known || !is_member(caps, region);
}

/* Adopts the epoch once this node and all other regions have lowered. A node that has just started does not know all
 * members yet, so it waits. */
static void consider_adoption(struct hr_caps *caps, hr_ns now)
{
    if (caps->is_adopted || caps->high.count > 0 || caps->is_checking ||
        now - caps->started_at < caps->times.lease_void) {
        return;
    }
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        bool is_stopped = (caps->stopped >> k & 1) != 0;
        if (k != caps->config.self && !is_stopped && !is_region_low(caps, k, now)) {
            return;
        }
    }
    caps->is_adopted = true;
    caps->generation++;
}

/* Adds 5 % of jitter, so that regions do not tick in step. */
static hr_ns next_tick(struct hr_caps *caps, hr_ns now)
{
    hr_ns tick = caps->times.tick;
    return now + tick - tick / 20 + (hr_ns)hr_rng_below(&caps->rng, (uint64_t)(tick / 10 + 1));
}

hr_ns hr_caps_deadline(const struct hr_caps *caps)
{
    return hr_min(caps->tick_at, caps->push_at);
}

/* Resends the full state, since the partner may have dropped records of a counter that it did not know. */
static void introduce_again(struct hr_caps_counter *counter, uint32_t to)
{
    if (counter->introductions[to].at == HR_CAP_LONG_AGO) {
        return; /* nothing was sent */
    }
    counter->introductions[to].at = HR_CAP_LONG_AGO;
    for (uint32_t w = 0; w < HR_COVER_WINDOWS && counter->is_cover; w++) {
        struct hr_cover_row *row = &counter->cover.windows[w].rows[to];
        row->is_owed |= row->message != 0;
    }
    if (!counter->is_cover) {
        hr_lend_resend(&counter->lend, to);
    }
}

static void follow_lacks(const struct hr_caps *caps, struct hr_caps_counter *counter)
{
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        const struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
        if (partner != NULL && counter->lacks[k] != partner->lacks) {
            counter->lacks[k] = partner->lacks;
            introduce_again(counter, k);
        }
    }
}

static bool is_idle(const struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    return hr_caps_host_keeps(caps) && now - counter->asked_at > IDLE_NS;
}

static void move_cover(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cap_context *context)
{
    struct hr_cover *cover = &counter->cover;
    bool has_units = hr_cover_estimate(cover) || hr_escrow_remaining(cover->escrow) > 0;
    /* When promoted counters are scarce, requests do not keep a count promoted that is exhausted in all regions. */
    if (cover->escrow->asked > 0 && (has_units || !hr_caps_is_crowded(caps))) {
        counter->asked_at = context->now;
    }
    bool is_retiring = !caps->is_adopted && cover->rule->weights[cover->self] == 0;
    hr_ns idle_ns = context->now - counter->asked_at;
    if (is_idle(caps, counter, context->now) || (is_retiring && idle_ns > RETIRING_IDLE_NS) ||
        (idle_ns > BORROWER_IDLE_NS && hr_cover_has_loans(cover))) {
        cover->demand = cover->need = cover->request = 0;
    }
    hr_cover_move(cover, context);
    cover->escrow->elsewhere.loan_ms = hr_caps_loan_ms(caps, hr_partition_of(counter->id), context->now);
    counter->is_hot = hr_cover_is_hot(cover, context);
}

static void move_lend(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cap_context *context)
{
    struct hr_lend *lend = &counter->lend;
    if (lend->share->asked > 0) {
        counter->asked_at = context->now;
    }
    if (is_idle(caps, counter, context->now)) {
        lend->demand = 0;
    }
    hr_lend_move(lend, context);
    counter->is_hot = hr_lend_is_hot(lend, context);
    lend->share->elsewhere.loan_ms = hr_caps_loan_ms(caps, hr_partition_of(counter->id), context->now);
    if (counter->is_hot) { /* otherwise no reports arrive, and the last estimate decays by itself */
        hr_lend_estimate(lend);
    }
}

/* Advances a counter, moves its shares, and updates the flags of its partners. */
static void visit(struct hr_caps *caps, uint32_t place, hr_ns now)
{
    struct hr_caps_counter *counter = &caps->counters[place];
    hr_bits_remove(&caps->due, place);
    hr_bits_remove(&caps->turn, place);
    caps->visited[caps->visited_count++] = place;
    hr_caps_advance(caps, counter, now);
    follow_lacks(caps, counter);
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    if (counter->is_cover) {
        move_cover(caps, counter, &context);
    } else {
        move_lend(caps, counter, &context);
    }
    hr_caps_note_lowered(caps, counter);
    mark_partners_of(caps, counter, &context, now);
}

/* Schedules some resting counters, so that each is visited within REST_TICKS. */
static void visit_resting(struct hr_caps *caps)
{
    uint32_t count = REST_VISITS + caps->fresh / REST_TICKS;
    for (uint32_t i = 0; i < count && i < caps->fresh; i++) {
        caps->rest_at = caps->rest_at + 1 < caps->fresh ? caps->rest_at + 1 : 0;
        if (hr_bits_has(&caps->used, caps->rest_at) && !hr_bits_has(&caps->awake, caps->rest_at)) {
            hr_bits_add(&caps->due, caps->rest_at);
        }
    }
}

static void begin_turn(struct hr_caps *caps)
{
    hr_bits_add_all(&caps->turn, &caps->awake);
    caps->turn_size = caps->turn.count;
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        caps->partners[i].next_flags = (struct hr_caps_loan_flags){0};
    }
}

static void visit_some(struct hr_caps *caps, struct hr_bits *places, uint32_t all, hr_ns now)
{
    for (uint32_t left = all / BATCHES_MAX > BATCH_COUNTERS ? all / BATCHES_MAX : BATCH_COUNTERS;
         left > 0 && places->count > 0; left--) {
        visit(caps, hr_bits_next(places), now);
    }
}

/* True if the counter has nothing to send and expects nothing. */
static bool is_dormant(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    if (counter->is_hot || now - counter->seen_at <= AWAKE_NS) {
        return false;
    }
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    return counter->is_cover ? hr_cover_is_idle(&counter->cover, &context) : hr_lend_is_idle(&counter->lend, &context);
}

/* A count's transfers are cumulative and stored by the host, so it can be demoted in any state, except while it owes
 * units that a new epoch gives to another region. */
static bool is_cold(const struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    const struct hr_cover *cover = &counter->cover;
    if (!counter->is_cover || !hr_caps_host_keeps(caps)) {
        return !counter->is_hot && now - counter->seen_at > KEEP_NS + 2 * caps->times.lease_void;
    }
    if (hr_cover_is_returning(cover)) {
        return false;
    }
    /* An epoch may involve more counters than can be promoted at once. */
    if (!caps->is_adopted && hr_caps_is_crowded(caps) && cover->demand == 0 && now - counter->seen_at > QUIET_NS) {
        return hr_cover_is_low(cover) && !hr_cover_is_sending(cover);
    }
    return is_idle(caps, counter, now) && now - counter->heard_at > IDLE_NS &&
           (caps->is_adopted || hr_cover_is_low(cover) ||
            !hr_caps_raises_others(caps, cover->base_shares_before, cover->base_shares));
}

/* Regions whose pools are full of different overdrawn counters would wait for each other forever. */
static bool must_make_room(const struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    return counter->is_cover && caps->counter_count == caps->config.counters_max && is_idle(caps, counter, now) &&
           hr_bits_has(&caps->high, hr_caps_place(caps, counter)) && !caps->is_adopted;
}

/* Demotes the visited counters that are cold or whose limit is gone, and lets the dormant ones rest. */
static void review_visited(struct hr_caps *caps, hr_ns now)
{
    for (uint32_t i = 0; i < caps->visited_count; i++) {
        uint32_t place = caps->visited[i];
        struct hr_caps_counter *counter = &caps->counters[place];
        if (is_cold(caps, counter, now) || !caps->limits[counter->limit].is_in[caps->bank]) {
            hr_caps_demote(caps, counter);
        } else if (must_make_room(caps, counter, now)) {
            caps->is_checking = caps->wants_check = true;
            hr_caps_demote(caps, counter);
        } else if (is_dormant(caps, counter, now)) {
            hr_bits_remove(&caps->awake, place);
        } else {
            hr_bits_add(&caps->awake, place);
        }
    }
    caps->visited_count = 0;
}

void hr_caps_tick(struct hr_caps *caps, hr_ns now, struct hr_outbox *outbox)
{
    bool is_regular = now >= caps->tick_at;
    if (!is_regular && now < caps->push_at) {
        return;
    }
    hr_caps_advance_links(caps, now);
    consider_adoption(caps, now);
    if (is_regular) {
        visit_resting(caps);
    }
    if (is_regular && caps->turn.count == 0) {
        begin_turn(caps);
    }
    visit_some(caps, &caps->due, caps->due.count, now);
    visit_some(caps, &caps->turn, caps->turn_size, now);
    caps->sent_at = now;
    update_link_flags(caps);
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        write_message(caps, &caps->partners[i], is_regular, outbox);
    }
    review_visited(caps, now);
    caps->push_at = caps->due.count + caps->turn.count > 0 ? now + caps->times.gap : INT64_MAX;
    if (is_regular) {
        caps->tick_at = next_tick(caps, now);
    }
}

/* ---- receiving ---- */

/* A peer knows a later incarnation of this node, from a boot whose clock was ahead. Restarts all loans under a higher
 * one. Counts are kept: their rows belong to the log's identity, or to the incarnation in which they began. */
static void take_new_incarnation(struct hr_caps *caps, uint64_t known, hr_ns now)
{
    caps->incarnation = known + 1;
    caps->started_at = now;
    for (uint32_t i = 0; i < caps->fresh; i++) {
        if (hr_bits_has(&caps->used, i) && !caps->counters[i].is_cover) {
            hr_caps_demote(caps, &caps->counters[i]);
        }
    }
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        uint32_t boots = caps->partners[i].link.boots;
        hr_cap_link_init(&caps->partners[i].link, caps->incarnation);
        caps->partners[i].link.boots = boots + 1; /* makes counters resend their state */
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_caps_ownership *ownership = &caps->ownerships[p];
        if (ownership->since != HR_CAP_LONG_AGO) {
            ownership->since = now;
            ownership->is_new = false;
        }
    }
    caps->generation++;
}

/* True if this node owns the record's counter here, and the sender owns it in its region. */
static bool is_between(const struct hr_caps *caps, const struct hr_caps_partner *from,
                       const struct hr_cap_record *record)
{
    uint32_t partition = hr_partition_of(record->id);
    return caps->ownerships[partition].since != HR_CAP_LONG_AGO &&
           hr_caps_partner_of(caps, from->region, partition) == from;
}

/* True if the record would be accepted if it introduced its counter. */
static bool has_room_for(const struct hr_caps *caps, const struct hr_caps_partner *from,
                         const struct hr_cap_record *record)
{
    return is_between(caps, from, record) && caps->counter_count < caps->config.counters_max;
}

/* Finds the record's counter, or promotes it if the record introduces it. NULL if it is unknown or not this node's. */
static struct hr_caps_counter *counter_of(struct hr_caps *caps, const struct hr_caps_partner *from,
                                          const struct hr_cap_record *record, hr_ns now)
{
    if (!is_between(caps, from, record)) {
        return NULL;
    }
    struct hr_caps_counter *counter = hr_caps_find(caps, record->id.hi);
    if (counter == NULL && record->introduces) {
        struct hr_caps_limit *limit = hr_caps_find_limit(caps, record->limit);
        bool is_kind = limit != NULL && limit->banks[caps->bank].is_cover == record->is_cover;
        counter = is_kind ? hr_caps_promote(caps, record->id, limit, now) : NULL;
    }
    return counter != NULL && counter->is_cover == record->is_cover ? counter : NULL;
}

static void take_record(struct hr_caps *caps, struct hr_caps_partner *from, const struct hr_cap_record *record,
                        const struct hr_cap_header *header, hr_ns now)
{
    struct hr_caps_counter *counter = counter_of(caps, from, record, now);
    if (counter == NULL) {
        from->link.lacks |= !record->introduces && has_room_for(caps, from, record);
        return;
    }
    counter->seen_at = counter->heard_at = now;
    hr_caps_advance(caps, counter, now);
    const struct hr_cap_context context = hr_caps_context(caps, counter, now);
    bool is_news = counter->is_cover ? hr_cover_receive(&counter->cover, from->region, &record->cover, header->number)
                                     : hr_lend_receive(&counter->lend, from->region, &record->lend, header->number,
                                                       header->session, &context);
    if (is_news) {
        hr_caps_make_due(caps, counter, now);
    }
}

enum hr_err hr_caps_receive(struct hr_caps *caps, uint64_t from, struct hr_span body, hr_ns now)
{
    struct hr_caps_partner *partner = hr_caps_find_partner(caps, from);
    struct hr_cap_reader reader;
    struct hr_cap_header header;
    struct hr_cap_record record;
    enum hr_err err = partner == NULL ? HR_E_NOT_FOUND : hr_cap_read_header(body, &reader, &header);
    if (err != HR_OK) {
        caps->counts.messages_refused++;
        return err;
    }
    caps->counts.messages_in++;
    hr_caps_advance_links(caps, now);
    enum hr_cap_heard heard = hr_cap_link_receive(&partner->link, &caps->times, &header, now);
    if (heard == HR_CAP_HEARD_OUTLIVED) {
        take_new_incarnation(caps, header.known, now);
    }
    partner->lacks += header.lacks;
    if (heard == HR_CAP_HEARD_HEADER && hr_cap_read_record(&reader, &record)) {
        partner->link.owes_ack = true; /* gives the peer a fresh stamp, so that its retry is accepted */
    }
    while (heard == HR_CAP_HEARD_ALL && hr_cap_read_record(&reader, &record)) {
        partner->link.owes_ack = true;
        take_record(caps, partner, &record, &header, now);
    }
    return HR_OK;
}

/* ---- the log ---- */

bool hr_caps_next_write(struct hr_caps *caps, struct hr_caps_write *ret_write)
{
    uint32_t place;
    while ((place = hr_bits_next(&caps->unsaved)) != HR_BITS_NONE) {
        struct hr_caps_counter *counter = &caps->counters[place];
        for (uint32_t w = 0; w < HR_COVER_WINDOWS && counter->is_cover; w++) {
            if (hr_cover_next_write(&counter->cover, w, &ret_write->snapshot)) {
                ret_write->id = counter->id;
                ret_write->limit = counter->number;
                ret_write->window = w;
                return true;
            }
        }
        hr_bits_remove(&caps->unsaved, place);
    }
    return false;
}

void hr_caps_written(struct hr_caps *caps, const struct hr_caps_write *write, bool is_durable, hr_ns now)
{
    struct hr_caps_counter *counter = hr_caps_find(caps, write->id.hi);
    if (counter == NULL || !counter->is_cover) {
        return;
    }
    hr_cover_written(&counter->cover, write->window, write->snapshot.label, is_durable);
    hr_bits_add(&caps->unsaved, hr_caps_place(caps, counter));
    hr_caps_make_due(caps, counter, now);
}

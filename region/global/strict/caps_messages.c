#include <string.h>

#include "region/global/strict/caps_home.h"
#include "region/global/strict/caps_state.h"
#include "region/partition.h"

/* Nothing has come or gone for so long: then a counter may be let go. A record that comes later than half of this after
 * the one before introduces its counter again, so nobody is ever told of a counter that it has let go. */
#define KEEP_NS (20 * HR_NS_PER_S)

/* Without a request for so long a counter has no demand, whatever its average says. A count is then demoted once its
 * peers have been silent for as long, which is after its introductions have expired. */
#define IDLE_NS (KEEP_NS / 2 + HR_NS_PER_S)

/* After a counter was hot its links are kept warm for so long: the next burst is not to wait for them. */
#define WARM_NS (30 * HR_NS_PER_S)

/* A counter with which nothing went on for so long rests: it is looked at only once in so many ticks. Whatever comes
 * for it wakes it; the rare looks let it go when it is cold, and notice a demand that has grown without a denial. */
#define AWAKE_NS (3 * HR_NS_PER_S)
#define REST_TICKS 64U
#define REST_LOOKS 16U

/* So many are looked at in one go, or a part of all that are to be: no request is answered meanwhile, and there are
 * other goes soon. In fewer goes than there are messages of which a link knows whether they have arrived. */
#define LOOKS 512U
#define GOES 32U

/* In one message: as many as are read in one go. */
#define RECORDS LOOKS

/* Is this partner's node the one that has the counter in its region? */
static bool concerns(const struct hr_caps *caps, const struct hr_caps_partner *partner,
                     const struct hr_caps_counter *counter)
{
    return hr_caps_partner_of(caps, partner->region, hr_partition_of(counter->id)) == partner;
}

/* ---- messages out ---- */

/* What one counter says about the links: who is wanted, who was lent something. */
static void mark_partners_of(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_caps_at *at,
                             hr_ns now)
{
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        struct hr_caps_partner *partner = hr_caps_partner_of(caps, k, hr_partition_of(counter->id));
        if (partner == NULL) {
            continue;
        }
        partner->hot_at = counter->is_hot ? now : partner->hot_at;
        if (!counter->is_cover) {
            partner->next_word.is_lending |= hr_lend_has_loan(&counter->lend, k);
            partner->next_word.is_stuck |= hr_lend_is_stuck(&counter->lend, k, &at->lend);
        }
    }
}

/* A word that ends holds until all have been looked at. */
static void tell_links(struct hr_caps *caps)
{
    bool is_whole = caps->turn.count == 0;
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        struct hr_caps_partner *partner = &caps->partners[i];
        const struct hr_caps_word *next = &partner->next_word;
        partner->word.is_lending = next->is_lending || (partner->word.is_lending && !is_whole);
        partner->word.is_stuck = next->is_stuck || (partner->word.is_stuck && !is_whole);
        partner->link.lends = partner->word.is_lending;
        partner->link.is_stuck = partner->word.is_stuck;
        partner->link.is_unseated = !caps->is_seated;
    }
}

/* Does the partner know what the counter is? Only where an introduction is known to have arrived, and not long ago. */
static bool is_introduced(struct hr_caps_introduction *last, const struct hr_cap_link *link, hr_ns now)
{
    if (last->boots != link->boots || now - last->at > KEEP_NS / 2) {
        return false;
    }
    last->has_arrived |= hr_cap_link_has_arrived(link, last->message);
    return last->has_arrived;
}

/* Notes an introduction in the message that is being written. One of which word may still come stays noted instead. */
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

static void tell_lend(struct hr_caps *caps, struct hr_cap_writer *writer, struct hr_caps_counter *counter,
                      const struct hr_caps_at *at, const struct hr_caps_partner *partner)
{
    struct hr_cap_record record = {0};
    uint32_t message = partner->link.number + 1;
    if (hr_lend_tell(&counter->lend, partner->region, message, &at->lend, &record.lend)) {
        write_one(caps, writer, counter, partner, &record);
    }
}

static void tell_cover(struct hr_caps *caps, struct hr_cap_writer *writer, struct hr_caps_counter *counter,
                       const struct hr_caps_at *at, const struct hr_caps_partner *partner)
{
    uint32_t message = partner->link.number + 1;
    for (uint32_t w = 0; w < HR_COVER_WINDOWS; w++) {
        struct hr_cap_record record = {0};
        if (hr_cover_tell(&counter->cover, w, partner->region, message, &at->cover, &record.cover)) {
            write_one(caps, writer, counter, partner, &record);
        }
    }
}

/* What finds no room is told by the next message. */
static void tell(struct hr_caps *caps, struct hr_cap_writer *writer, const struct hr_caps_partner *partner,
                 struct hr_caps_counter *counter)
{
    struct hr_caps_at at;
    if (!concerns(caps, partner, counter)) {
        return;
    }
    if (writer->count + HR_COVER_WINDOWS > RECORDS) {
        hr_bits_add(&caps->due, hr_caps_place(caps, counter));
        return;
    }
    hr_caps_at(caps, counter, caps->sent_at, &at);
    if (counter->is_cover) {
        tell_cover(caps, writer, counter, &at, partner);
    } else {
        tell_lend(caps, writer, counter, &at, partner);
    }
}

static bool is_wanted(const struct hr_caps *caps, const struct hr_caps_partner *partner, hr_ns now)
{
    return !caps->is_adopted || now - partner->hot_at < WARM_NS;
}

/* Does the link want a word though there is no record? Whoever told something is to know that it has come, or would
 * tell it for ever; links that are wanted are kept warm; one that is not up knocks. */
static bool wants_header(const struct hr_caps *caps, const struct hr_caps_partner *partner, hr_ns now)
{
    const struct hr_cap_link *link = &partner->link;
    bool is_heard = link->is_wanted_there && now - link->stamp_at < caps->times.lease;
    if (!is_wanted(caps, partner, now) && !is_heard) {
        return link->owes_word;
    }
    bool is_up = hr_cap_link_is_up(link, &caps->times, now);
    return link->owes_word || now - link->sent_at >= (is_up ? caps->times.quiet : caps->times.tick);
}

static void fill_header(const struct hr_caps *caps, const struct hr_caps_partner *partner, struct hr_cap_header *header,
                        hr_ns now)
{
    header->epoch = caps->epoch;
    header->low = caps->high.count == 0 && !caps->is_checking ? caps->epoch : caps->epoch - (caps->epoch > 0);
    header->is_sole = caps->config.is_sole;
    header->is_settled = caps->config.is_sole || now - caps->started_at > caps->times.lease_void;
    header->is_wanted = is_wanted(caps, partner, now);
}

static void write_message(struct hr_caps *caps, struct hr_caps_partner *partner, bool is_regular,
                          struct hr_outbox *outbox)
{
    struct hr_cap_writer writer;
    struct hr_cap_header blank = {0};
    hr_ns now = caps->sent_at;
    hr_cap_write_header(&writer, caps->message, &blank); /* its place: what it says is known when the records are */
    for (uint32_t i = 0; caps->is_seated && i < caps->looked_count; i++) {
        tell(caps, &writer, partner, &caps->counters[caps->looked[i]]);
    }
    if (writer.count == 0 && !(is_regular && wants_header(caps, partner, now))) {
        return;
    }
    struct hr_cap_header header = hr_cap_link_send(&partner->link, &caps->times, now);
    fill_header(caps, partner, &header, now);
    struct hr_cap_writer first;
    hr_cap_write_header(&first, caps->message, &header);
    struct hr_peer_message message = {
        .to = partner->member,
        .channel = HR_CHANNEL_GOSSIP,
        .kind = HR_PEER_MESSAGE_CAPS,
        .body = hr_cap_write_end(&writer),
    };
    caps->counts.messages_out++;
    caps->counts.bytes_out += message.body.bytes;
    (void)hr_outbox_put(outbox, &message); /* one that finds no room is lost, as any may be */
}

/* ---- work ---- */

/* Has the region a part in any limit, in this epoch or the one before? */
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

/* Have all nodes of the region come down? Of a member of which no node is known nobody can say so. */
static bool is_region_low(const struct hr_caps *caps, uint32_t region)
{
    bool is_known = false;
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        const struct hr_caps_partner *partner = &caps->partners[i];
        if (partner->region == region && partner->link.peer_low < caps->epoch) {
            return false;
        }
        is_known |= partner->region == region;
    }
    return is_known || !is_member(caps, region);
}

/* Is everybody at this epoch, here and in every region? A node that has just begun does not know them all yet. */
static void consider_adoption(struct hr_caps *caps, hr_ns now)
{
    if (caps->is_adopted || caps->high.count > 0 || caps->is_checking ||
        now - caps->started_at < caps->times.lease_void) {
        return;
    }
    for (uint32_t k = 0; k < caps->config.region_count; k++) {
        bool is_stopped = (caps->stopped >> k & 1) != 0;
        if (k != caps->config.self && !is_stopped && !is_region_low(caps, k)) {
            return;
        }
    }
    caps->is_adopted = true;
    caps->generation++;
}

/* Ticks are spread by a twentieth, so that regions do not march in step. */
static hr_ns next_tick(struct hr_caps *caps, hr_ns now)
{
    hr_ns tick = caps->times.tick;
    return now + tick - tick / 20 + (hr_ns)hr_rng_below(&caps->rng, (uint64_t)(tick / 10 + 1));
}

hr_ns hr_caps_deadline(const struct hr_caps *caps)
{
    return hr_min(caps->tick_at, caps->push_at);
}

/* All is told again, for the partner may have read of it without knowing what it was about. */
static void introduce_again(struct hr_caps_counter *counter, uint32_t to)
{
    if (counter->introductions[to].at == HR_CAP_LONG_AGO) {
        return; /* it was told nothing */
    }
    counter->introductions[to].at = HR_CAP_LONG_AGO;
    for (uint32_t w = 0; w < HR_COVER_WINDOWS && counter->is_cover; w++) {
        struct hr_cover_row *row = &counter->cover.windows[w].rows[to];
        row->is_owed |= row->message != 0;
    }
    if (!counter->is_cover) {
        hr_lend_tell_again(&counter->lend, to);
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

static void move_cover(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cover_context *context)
{
    struct hr_cover *cover = &counter->cover;
    bool has_units = hr_cover_estimate(cover) || hr_escrow_remaining(cover->escrow) > 0;
    /* Requests for a count that is spent everywhere do not keep a place that others need. */
    if (cover->escrow->asked > 0 && (has_units || !hr_caps_is_crowded(caps))) {
        counter->asked_at = context->now;
    }
    if (is_idle(caps, counter, context->now)) {
        cover->demand = cover->need = 0;
    }
    hr_cover_move(cover, context);
    cover->escrow->elsewhere.loan_ms = hr_caps_loan_ms(caps, hr_partition_of(counter->id), context->now);
    counter->is_hot = hr_cover_is_hot(cover, context);
}

static void move_lend(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_lend_context *context)
{
    struct hr_lend *lend = &counter->lend;
    counter->asked_at = lend->share->asked > 0 ? context->now : counter->asked_at;
    if (is_idle(caps, counter, context->now)) {
        lend->demand = 0;
    }
    hr_lend_move(lend, context);
    counter->is_hot = hr_lend_is_hot(lend, context);
    lend->share->elsewhere.loan_ms = hr_caps_loan_ms(caps, hr_partition_of(counter->id), context->now);
    if (counter->is_hot) { /* else no reports come, and the last estimate ages by itself */
        hr_lend_estimate(lend);
    }
}

/* Brings a counter up to date, moves what should move, and what it says about the links. */
static void look(struct hr_caps *caps, uint32_t place, hr_ns now)
{
    struct hr_caps_counter *counter = &caps->counters[place];
    struct hr_caps_at at;
    hr_bits_remove(&caps->due, place);
    hr_bits_remove(&caps->turn, place);
    caps->looked[caps->looked_count++] = place;
    hr_caps_advance(caps, counter, now);
    follow_lacks(caps, counter);
    hr_caps_at(caps, counter, now, &at);
    if (counter->is_cover) {
        move_cover(caps, counter, &at.cover);
    } else {
        move_lend(caps, counter, &at.lend);
    }
    hr_caps_note_height(caps, counter);
    mark_partners_of(caps, counter, &at, now);
}

/* Has some of those looked at that rest, so that all are within REST_TICKS. */
static void visit_resting(struct hr_caps *caps)
{
    uint32_t count = REST_LOOKS + caps->fresh / REST_TICKS;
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
        caps->partners[i].next_word = (struct hr_caps_word){0};
    }
}

static void look_at_some(struct hr_caps *caps, struct hr_bits *places, uint32_t all, hr_ns now)
{
    for (uint32_t left = all / GOES > LOOKS ? all / GOES : LOOKS; left > 0 && places->count > 0; left--) {
        look(caps, hr_bits_next(places), now);
    }
}

/* Is there nothing that it has to say, or to hear? */
static bool is_dormant(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    struct hr_caps_at at;
    if (counter->is_hot || now - counter->seen_at <= AWAKE_NS) {
        return false;
    }
    hr_caps_at(caps, counter, now, &at);
    return counter->is_cover ? hr_cover_is_idle(&counter->cover, &at.cover) : hr_lend_is_idle(&counter->lend, &at.lend);
}

/* Transfers of a count are cumulative and kept by the host, so it can be demoted in any state; but not while it owes
 * units that a new epoch is about to give to another region. */
static bool is_cold(const struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now)
{
    const struct hr_cover *cover = &counter->cover;
    if (!counter->is_cover || !hr_caps_host_keeps(caps)) {
        return !counter->is_hot && now - counter->seen_at > KEEP_NS + 2 * caps->times.lease_void;
    }
    return is_idle(caps, counter, now) && now - counter->heard_at > IDLE_NS &&
           (caps->is_adopted || hr_cover_is_low(cover) ||
            !hr_caps_raises_others(caps, cover->base_shares_before, cover->base_shares));
}

/* What becomes of those that were looked at: cold ones are let go, and those of limits that are gone. */
static void settle(struct hr_caps *caps, hr_ns now)
{
    for (uint32_t i = 0; i < caps->looked_count; i++) {
        uint32_t place = caps->looked[i];
        struct hr_caps_counter *counter = &caps->counters[place];
        if (is_cold(caps, counter, now) || !caps->limits[counter->limit].is_in[caps->bank]) {
            hr_caps_let_go(caps, counter);
        } else if (is_dormant(caps, counter, now)) {
            hr_bits_remove(&caps->awake, place);
        } else {
            hr_bits_add(&caps->awake, place);
        }
    }
    caps->looked_count = 0;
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
    look_at_some(caps, &caps->due, caps->due.count, now);
    look_at_some(caps, &caps->turn, caps->turn_size, now);
    caps->sent_at = now;
    tell_links(caps);
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        write_message(caps, &caps->partners[i], is_regular, outbox);
    }
    settle(caps, now);
    caps->push_at = caps->due.count + caps->turn.count > 0 ? now + caps->times.gap : INT64_MAX;
    caps->tick_at = is_regular ? next_tick(caps, now) : caps->tick_at;
}

/* ---- messages in ---- */

/* Somebody knows a later life of this node: its clock was ahead then. All loans begin again under a later one still.
 * What was counted stays: rows go by the life of the log, or by the incarnation in which they began. */
static void begin_again(struct hr_caps *caps, uint64_t known, hr_ns now)
{
    caps->incarnation = known + 1;
    caps->started_at = now;
    for (uint32_t i = 0; i < caps->fresh; i++) {
        if (hr_bits_has(&caps->used, i) && !caps->counters[i].is_cover) {
            hr_caps_let_go(caps, &caps->counters[i]);
        }
    }
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        uint32_t boots = caps->partners[i].link.boots;
        hr_cap_link_init(&caps->partners[i].link, caps->incarnation);
        caps->partners[i].link.boots = boots + 1; /* so that counters tell all anew */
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

/* Is the record one for this node, from the one that has the counter in its region? */
static bool is_between(const struct hr_caps *caps, const struct hr_caps_partner *from,
                       const struct hr_cap_record *record)
{
    uint32_t partition = hr_partition_of(record->id);
    return caps->ownerships[partition].since != HR_CAP_LONG_AGO &&
           hr_caps_partner_of(caps, from->region, partition) == from;
}

/* Would it be taken in, if it introduced its counter? */
static bool has_room_for(const struct hr_caps *caps, const struct hr_caps_partner *from,
                         const struct hr_cap_record *record)
{
    return is_between(caps, from, record) && caps->counter_count < caps->config.counters_max;
}

/* The counter that a record is about, made if it is introduced. NULL: it is not for this node, or not known. */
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
        counter = is_kind ? hr_caps_attach(caps, record->id, limit, now) : NULL;
    }
    return counter != NULL && counter->is_cover == record->is_cover ? counter : NULL;
}

static void take_record(struct hr_caps *caps, struct hr_caps_partner *from, const struct hr_cap_record *record,
                        const struct hr_cap_header *header, hr_ns now)
{
    struct hr_caps_counter *counter = counter_of(caps, from, record, now);
    struct hr_caps_at at;
    if (counter == NULL) {
        from->link.lacks |= !record->introduces && has_room_for(caps, from, record);
        return;
    }
    counter->seen_at = counter->heard_at = now;
    hr_caps_advance(caps, counter, now);
    hr_caps_at(caps, counter, now, &at);
    bool is_news =
        counter->is_cover
            ? hr_cover_receive(&counter->cover, from->region, &record->cover, header->number, &at.cover)
            : hr_lend_receive(&counter->lend, from->region, &record->lend, header->number, header->session, &at.lend);
    caps->counts.records_in++;
    if (is_news) {
        hr_caps_make_due(caps, counter, now);
    }
}

static struct hr_caps_partner *sender_of(struct hr_caps *caps, uint64_t member)
{
    for (uint32_t i = 0; i < caps->partner_count; i++) {
        if (caps->partners[i].member == member) {
            return &caps->partners[i];
        }
    }
    return NULL;
}

enum hr_err hr_caps_receive(struct hr_caps *caps, uint64_t from, struct hr_span body, hr_ns now)
{
    struct hr_caps_partner *partner = sender_of(caps, from);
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
        begin_again(caps, header.known, now);
    }
    partner->lacks += header.lacks;
    caps->counts.messages_old += heard != HR_CAP_HEARD_ALL;
    if (heard == HR_CAP_HEARD_HEADER && hr_cap_read_record(&reader, &record)) {
        partner->link.owes_word = true; /* with a fresh stamp the record can come again, and be used */
    }
    while (heard == HR_CAP_HEARD_ALL && hr_cap_read_record(&reader, &record)) {
        partner->link.owes_word = true;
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
    struct hr_caps_at at;
    if (counter == NULL || !counter->is_cover) {
        return;
    }
    hr_caps_at(caps, counter, now, &at);
    hr_cover_written(&counter->cover, write->window, write->snapshot.label, is_durable, &at.cover);
    hr_bits_add(&caps->unsaved, hr_caps_place(caps, counter));
    hr_caps_make_due(caps, counter, now);
}

enum hr_err hr_caps_restore(struct hr_caps *caps, const struct hr_caps_write *write, hr_ns now)
{
    struct hr_caps_limit *limit = hr_caps_find_limit(caps, write->limit);
    struct hr_caps_counter *counter = hr_caps_find(caps, write->id.hi);
    struct hr_caps_at at;
    if (limit == NULL || !limit->banks[caps->bank].is_cover) {
        return HR_E_NOT_FOUND;
    }
    if (counter == NULL) {
        counter = hr_caps_attach(caps, write->id, limit, now);
    }
    if (counter == NULL) {
        return HR_E_FULL;
    }
    hr_caps_at(caps, counter, now, &at);
    hr_cover_restore(&counter->cover, &write->snapshot, &at.cover);
    hr_bits_add(&caps->unsaved, hr_caps_place(caps, counter));
    hr_caps_note_height(caps, counter);
    return HR_OK;
}

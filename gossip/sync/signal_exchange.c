#include "gossip/sync/signal_exchange.h"

#include <string.h>

#include "base/defect.h"
#include "limiter/signal/live_codec.h"

#define NODES_MAX 64 /* of a region */
#define ENTRY_BYTES (HR_SIGNAL_CHANGE_BYTES + 3 * 8)

/* Far more than any window holds, and small enough that no sum overflows. */
#define COUNT_MAX (UINT64_C(1) << 48)

struct tally {
    uint64_t version; /* of the breaker, when they were counted */
    struct hr_report_counts counts;
    uint64_t reports;
};

/* The latest report of a worker or a node. */
struct hr_signal_source {
    uint64_t id;
    hr_ns expires_at;
    struct tally tallies[HR_SIGNALS_MAX];
};

void hr_signal_exchange_init(struct hr_signal_exchange *exchange, const struct hr_signal_exchange_config *config,
                             struct hr_bump *bump)
{
    size_t sources = config->worker == 0 ? config->worker_count + NODES_MAX : 0;
    *exchange = (struct hr_signal_exchange){
        .config = *config, .sources = hr_bump_take(bump, sources, sizeof(struct hr_signal_source), 64)};
}

void hr_signal_exchange_reset(struct hr_signal_exchange *exchange)
{
    exchange->source_count = 0;
    exchange->repeat_at = exchange->informed_at = 0;
    memset(exchange->breakers, 0, sizeof(exchange->breakers));
}

static bool is_first(const struct hr_signal_exchange *exchange)
{
    return exchange->config.worker == 0;
}

static bool is_own_worker(const struct hr_signal_exchange *exchange, uint64_t id)
{
    return id - exchange->config.node < exchange->config.worker_count;
}

/* --- receiving --- */

/* The sender's slot, or an expired one, or a new one. NULL: there is no room. */
static struct hr_signal_source *source_of(struct hr_signal_exchange *exchange, uint64_t from, hr_ns now)
{
    struct hr_signal_source *vacant = NULL;
    for (uint32_t i = 0; i < exchange->source_count; i++) {
        if (exchange->sources[i].id == from) {
            return &exchange->sources[i];
        }
        if (exchange->sources[i].expires_at <= now) {
            vacant = &exchange->sources[i];
        }
    }
    if (vacant == NULL && exchange->source_count < exchange->config.worker_count + NODES_MAX) {
        vacant = &exchange->sources[exchange->source_count++];
    }
    return vacant;
}

void hr_signal_exchange_receive(struct hr_signal_exchange *exchange, uint64_t from, struct hr_span body, hr_ns now)
{
    struct hr_signal_states *signals = exchange->config.signals;
    struct hr_signal_source latest = {.id = from, .expires_at = now + HR_SIGNAL_SILENCE_NS};
    struct hr_le_reader in = hr_le_reader_of(body);
    bool had_changes = signals->has_changes;
    signals->has_changes = false;
    in.failed = body.bytes > (size_t)HR_SIGNALS_MAX * ENTRY_BYTES;
    while (!in.failed && !hr_le_is_at_end(&in)) {
        struct tally tally = {0};
        uint32_t signal = hr_signal_change_read(signals, &in, now, &tally.version);
        tally.counts.requests = hr_le_read_u64(&in);
        tally.counts.errors = hr_le_read_u64(&in);
        tally.reports = hr_le_read_u64(&in);
        in.failed |= tally.counts.requests > COUNT_MAX || tally.counts.errors > tally.counts.requests;
        if (signal != HR_SIGNAL_NONE && !in.failed) {
            latest.tallies[signal] = tally;
            signals->has_reports |= is_first(exchange) && tally.counts.requests > 0;
        }
    }
    /* A node sends its changes to all other nodes itself, and the first worker to all other workers. */
    exchange->has_news |= signals->has_changes && is_first(exchange);
    signals->has_changes = had_changes || (signals->has_changes && is_first(exchange) && is_own_worker(exchange, from));
    exchange->malformed += in.failed;
    struct hr_signal_source *source = in.failed || !is_first(exchange) ? NULL : source_of(exchange, from, now);
    if (source != NULL) {
        *source = latest;
    }
}

/* --- adding up --- */

static struct tally add_up(const struct hr_signal_exchange *exchange, uint32_t signal, bool with_other_nodes, hr_ns now)
{
    const struct hr_signal_state *state = &exchange->config.signals->all[signal];
    struct tally sum = {.version = state->change.version};
    if (state->spec->kind != HR_SIGNAL_BREAKER) {
        return sum;
    }
    sum.counts = hr_signals_counts(exchange->config.signals, signal, now);
    sum.reports = state->reports;
    for (uint32_t i = 0; i < exchange->source_count; i++) {
        const struct hr_signal_source *source = &exchange->sources[i];
        const struct tally *tally = &source->tallies[signal];
        if (now < source->expires_at && tally->version == sum.version &&
            (with_other_nodes || is_own_worker(exchange, source->id))) {
            sum.counts.requests += tally->counts.requests;
            sum.counts.errors += tally->counts.errors;
            sum.reports += tally->reports;
        }
    }
    return sum;
}

struct hr_report_counts hr_signal_exchange_counts(const struct hr_signal_exchange *exchange, uint32_t breaker,
                                                  hr_ns now)
{
    return add_up(exchange, breaker, true, now).counts;
}

/* As on a single worker, only a new report can open a breaker; successes that leave the window cannot. */
static void judge(struct hr_signal_exchange *exchange, uint32_t signal, hr_ns now)
{
    const struct hr_signal *spec = exchange->config.signals->all[signal].spec;
    const struct tally sum = add_up(exchange, signal, !hr_defect(BREAKER_ALONE), now);
    hr_ns *confirm_at = &exchange->breakers[signal].confirm_at, quarter = (hr_ns)spec->window_ns / 4;
    bool has_reports = sum.reports > exchange->breakers[signal].reports;
    exchange->breakers[signal].reports = sum.reports;
    exchange->is_counting |= sum.counts.requests > 0;
    if (sum.version % 2 == 1 || !hr_signal_is_failing(spec, sum.counts)) {
        *confirm_at = 0;
    } else if (*confirm_at == 0 && has_reports) {
        *confirm_at = now + (quarter < HR_SIGNAL_CONFIRM_NS ? quarter : HR_SIGNAL_CONFIRM_NS);
    } else if (*confirm_at != 0 && now >= *confirm_at && now >= exchange->informed_at) {
        *confirm_at = 0;
        hr_signals_trip(exchange->config.signals, signal, now);
    }
}

/* --- sending --- */

static bool is_neighbour(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) && hr_member_is_near(members, member);
}

static bool is_shared(const struct hr_signal_exchange *exchange)
{
    const struct hr_members *members = exchange->config.members;
    bool is = exchange->config.worker_count > 1;
    for (uint32_t i = 0; !is && members != NULL && i < members->count; i++) {
        is = is_neighbour(members, i);
    }
    return is;
}

static void send(const struct hr_signal_exchange *exchange, uint64_t to, struct hr_span body)
{
    hr_outbox_send(exchange->config.outbox, HR_PEER_MESSAGE_SIGNALS, to, body); /* it is repeated */
}

static void send_up(const struct hr_signal_exchange *exchange, struct hr_span body)
{
    const struct hr_members *members = exchange->config.members;
    if (!is_first(exchange)) {
        send(exchange, exchange->config.node, body);
        return;
    }
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        if (is_neighbour(members, i)) {
            send(exchange, members->all[i].id, body);
        }
    }
}

static void send_down(const struct hr_signal_exchange *exchange, struct hr_span body)
{
    for (uint32_t worker = 1; is_first(exchange) && worker < exchange->config.worker_count; worker++) {
        send(exchange, exchange->config.node + worker, body);
    }
}

/* Omits signals without changes or reports. Returns a hash of the counts. */
static uint64_t write_state(const struct hr_signal_exchange *exchange, struct hr_le_writer *out, hr_ns now)
{
    const struct hr_signal_states *signals = exchange->config.signals;
    uint64_t hash = 0;
    for (uint32_t i = 0; i < signals->count; i++) {
        const struct tally sum = add_up(exchange, i, false, now);
        if (sum.version == 0 && sum.reports == 0) {
            continue;
        }
        hr_signal_change_write(out, &signals->all[i], now);
        hr_le_write_u64(out, sum.counts.requests);
        hr_le_write_u64(out, sum.counts.errors);
        hr_le_write_u64(out, sum.reports);
        const uint64_t fields[] = {sum.counts.requests, sum.counts.errors, sum.reports};
        hash = hr_plain_hash(fields, sizeof(fields), hash);
    }
    return hash;
}

/* --- time --- */

hr_ns hr_signal_exchange_deadline(const struct hr_signal_exchange *exchange)
{
    const struct hr_signal_states *signals = exchange->config.signals;
    if (signals->count == 0) {
        return INT64_MAX;
    }
    if (signals->has_changes || exchange->has_news) {
        return 0;
    }
    return signals->has_reports || exchange->is_counting ? exchange->ticked_at + HR_SIGNAL_COUNTS_NS
                                                         : exchange->repeat_at;
}

void hr_signal_exchange_tick(struct hr_signal_exchange *exchange, hr_ns now)
{
    struct hr_signal_states *signals = exchange->config.signals;
    if (now < hr_signal_exchange_deadline(exchange)) {
        return;
    }
    if (exchange->informed_at == 0) {
        exchange->informed_at = now + HR_SIGNAL_REPEAT_NS + HR_SIGNAL_CONFIRM_NS;
    }
    signals->is_shared = is_shared(exchange);
    exchange->is_counting = false;
    for (uint32_t i = 0; i < signals->count; i++) {
        if (is_first(exchange)) {
            judge(exchange, i, now);
        } else {
            exchange->is_counting |= add_up(exchange, i, false, now).counts.requests > 0;
        }
    }
    uint8_t memory[HR_SIGNALS_MAX * ENTRY_BYTES];
    struct hr_le_writer out = hr_le_writer_of(memory, sizeof(memory));
    uint64_t counts = write_state(exchange, &out, now);
    const struct hr_span body = {(const char *)memory, out.used};
    bool is_due = signals->has_changes || now >= exchange->repeat_at;
    if (body.bytes > 0 && (is_due || counts != exchange->sent_counts)) {
        send_up(exchange, body);
    }
    if (body.bytes > 0 && (is_due || exchange->has_news)) {
        send_down(exchange, body);
    }
    if (is_due) {
        exchange->repeat_at = hr_next_beat(now, HR_SIGNAL_REPEAT_NS);
    }
    exchange->sent_counts = counts;
    exchange->ticked_at = now;
    signals->has_changes = signals->has_reports = exchange->has_news = false;
}

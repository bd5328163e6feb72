#include "limiter/signal/signals.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/hash.h"
#include "base/minmax.h"
#include "base/u128.h"
#include "limiter/policy/decimal.h"

/* --- the set of signals --- */

static uint64_t id_of(const struct hr_signal *spec)
{
    return hr_plain_hash(spec->name.at, spec->name.bytes, spec->kind);
}

uint32_t hr_signals_find_id(const struct hr_signal_states *signals, uint64_t id)
{
    for (uint32_t i = 0; i < signals->count; i++) {
        if (signals->all[i].id == id) {
            return i;
        }
    }
    return HR_SIGNAL_NONE;
}

uint32_t hr_signals_find(const struct hr_signal_states *signals, struct hr_span name)
{
    for (uint32_t i = 0; i < signals->count; i++) {
        const struct hr_signal *spec = signals->all[i].spec;
        if (hr_span_equal(spec->name, name) || hr_span_equal(spec->attribute, name)) {
            return i;
        }
    }
    return HR_SIGNAL_NONE;
}

static void clear_window(struct hr_signal_state *state)
{
    memset(state->buckets, 0, sizeof(state->buckets));
    state->newest = 0;
}

void hr_signals_load(struct hr_signal_states *signals, const struct hr_policy *policy)
{
    uint32_t count = policy == NULL ? 0 : policy->signal_count;
    if (count == 0 && signals->count == 0) {
        return;
    }
    const struct hr_signal_states old = *signals;
    for (uint32_t i = 0; i < count; i++) {
        struct hr_signal_state *state = &signals->all[i];
        const struct hr_signal *spec = &policy->signals[i];
        uint64_t id = id_of(spec);
        uint32_t before = hr_signals_find_id(&old, id);
        *state = (struct hr_signal_state){.id = id};
        if (before != HR_SIGNAL_NONE) {
            *state = old.all[before];
        }
        hr_ns bucket_ns = (hr_ns)(spec->window_ns + HR_SIGNAL_BUCKETS - 1) / HR_SIGNAL_BUCKETS;
        if (state->bucket_ns != bucket_ns) {
            clear_window(state);
        }
        state->spec = spec;
        state->bucket_ns = bucket_ns;
    }
    signals->count = count;
    signals->has_changes = true;
}

/* --- changes --- */

/* Writes the shortest decimal text of a value in millionths. Returns its length. */
static uint8_t write_decimal(int64_t value, char text[HR_GAUGE_TEXT_BYTES])
{
    static_assert(HR_GAUGE_TEXT_BYTES > HR_DECIMAL_TEXT_BYTES, "a sign and a decimal fit");
    size_t sign_bytes = value < 0;
    uint64_t magnitude = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    text[0] = '-';
    return (uint8_t)(sign_bytes + hr_decimal_text(magnitude, HR_GAUGE_ONE, text + sign_bytes).bytes);
}

static void apply(struct hr_signal_states *signals, struct hr_signal_state *state, struct hr_signal_change change)
{
    state->change = change;
    state->text_bytes = write_decimal(change.value, state->text);
    clear_window(state);
    signals->has_changes = true;
}

void hr_signals_merge(struct hr_signal_states *signals, uint32_t signal, struct hr_signal_change change)
{
    struct hr_signal_state *state = &signals->all[signal];
    if (state->spec->kind != HR_SIGNAL_GAUGE) {
        change.value = 0;
    }
    bool is_newer = change.version != state->change.version && !(hr_defect(GAUGE_HIGHEST) && change.value != 0)
                        ? change.version > state->change.version
                        : change.value > state->change.value;
    if (is_newer) {
        apply(signals, state, change);
    }
}

/* --- gauges --- */

void hr_signals_set(struct hr_signal_states *signals, uint32_t gauge, int64_t value, struct hr_now now)
{
    struct hr_signal_state *state = &signals->all[gauge];
    uint64_t wall_us = (uint64_t)(hr_clamp_time(now.wall.ns) / HR_NS_PER_US), last = state->change.version;
    apply(signals, state, (struct hr_signal_change){wall_us > last ? wall_us : last + 1, now.steady, value});
}

/* --- breakers --- */

static bool has_opened(const struct hr_signal_state *state)
{
    return state->change.version % 2 == 1;
}

enum hr_breaker_state hr_signals_breaker(const struct hr_signal_states *signals, uint32_t breaker, hr_ns now)
{
    const struct hr_signal_state *state = &signals->all[breaker];
    hr_ns age = now - state->change.at, cool_down = (hr_ns)state->spec->cool_down_ns;
    if (!has_opened(state) || age >= 2 * cool_down + (hr_ns)state->spec->window_ns) {
        return HR_BREAKER_CLOSED;
    }
    return age < cool_down ? HR_BREAKER_OPEN : HR_BREAKER_HALF_OPEN;
}

static int64_t bucket_at(const struct hr_signal_state *state, hr_ns now)
{
    return now / state->bucket_ns;
}

struct hr_report_counts hr_signals_counts(const struct hr_signal_states *signals, uint32_t breaker, hr_ns now)
{
    const struct hr_signal_state *state = &signals->all[breaker];
    struct hr_report_counts sum = {0};
    int64_t current = bucket_at(state, now);
    int64_t oldest = hr_max(current, state->newest) - HR_SIGNAL_BUCKETS + 1;
    for (int64_t bucket = hr_max(oldest, 0); bucket <= state->newest; bucket++) {
        sum.requests += state->buckets[bucket % HR_SIGNAL_BUCKETS].requests;
        sum.errors += state->buckets[bucket % HR_SIGNAL_BUCKETS].errors;
    }
    return sum;
}

static void count_report(struct hr_signal_state *state, bool is_error, hr_ns now)
{
    int64_t current = bucket_at(state, now);
    for (int64_t i = 0; i < HR_SIGNAL_BUCKETS && current - i > state->newest; i++) {
        state->buckets[(current - i) % HR_SIGNAL_BUCKETS] = (struct hr_report_counts){0};
    }
    state->newest = hr_max(current, state->newest);
    state->buckets[state->newest % HR_SIGNAL_BUCKETS].requests++;
    state->buckets[state->newest % HR_SIGNAL_BUCKETS].errors += is_error;
    state->reports++;
}

bool hr_signal_is_failing(const struct hr_signal *spec, struct hr_report_counts counts)
{
    return counts.errors > 0 && counts.requests >= spec->min_requests &&
           (counts.errors >= counts.requests ||
            !hr_u128_le(hr_u128_mul(counts.errors, HR_PPM), hr_u128_mul(counts.requests, spec->above_ppm)));
}

static void advance_version(struct hr_signal_states *signals, struct hr_signal_state *state, uint64_t steps, hr_ns now)
{
    apply(signals, state, (struct hr_signal_change){.version = state->change.version + steps, .at = now});
}

void hr_signals_trip(struct hr_signal_states *signals, uint32_t breaker, hr_ns now)
{
    hr_assert(!has_opened(&signals->all[breaker]));
    advance_version(signals, &signals->all[breaker], 1, now);
}

void hr_signals_count(struct hr_signal_states *signals, uint32_t breaker, bool is_error, hr_ns now)
{
    struct hr_signal_state *state = &signals->all[breaker];
    enum hr_breaker_state current = hr_signals_breaker(signals, breaker, now);
    if (current == HR_BREAKER_OPEN) {
        return;
    }
    if (current ==
        HR_BREAKER_HALF_OPEN) { /* reopening adds 2, so that it wins over a concurrent success on another node */
        advance_version(signals, state, is_error ? 2 : 1, now);
        return;
    }
    if (has_opened(state)) { /* it closed by timeout, so make the version even */
        advance_version(signals, state, 1, now);
    }
    count_report(state, is_error, now);
    signals->has_reports = true;
    if (!signals->is_shared && hr_signal_is_failing(state->spec, hr_signals_counts(signals, breaker, now))) {
        hr_signals_trip(signals, breaker, now);
    }
}

/* --- reading --- */

struct hr_signal_reading hr_signals_read(const struct hr_signal_states *signals, uint32_t signal, hr_ns now)
{
    if (signal >= signals->count) {
        return (struct hr_signal_reading){.text = HR_SPAN("")};
    }
    const struct hr_signal_state *state = &signals->all[signal];
    if (state->spec->kind == HR_SIGNAL_BREAKER) {
        enum hr_breaker_state current = hr_signals_breaker(signals, signal, now);
        struct hr_span text = current == HR_BREAKER_OPEN ? HR_SPAN("open") : HR_SPAN("half_open");
        return (struct hr_signal_reading){true, current == HR_BREAKER_CLOSED ? HR_SPAN("closed") : text, 0};
    }
    if (state->change.version == 0 || now - state->change.at >= (hr_ns)state->spec->ttl_ns) {
        return (struct hr_signal_reading){.text = HR_SPAN("")};
    }
    return (struct hr_signal_reading){true, {state->text, state->text_bytes}, state->change.value};
}

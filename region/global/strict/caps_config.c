#include "base/assert.h"
#include "region/global/strict/caps_state.h"

struct hr_caps_limit *hr_caps_find_limit(const struct hr_caps *caps, uint32_t number)
{
    for (uint32_t i = 0; i < caps->limit_count; i++) {
        struct hr_caps_limit *limit = &caps->limits[i];
        if (limit->is_in[caps->bank] && limit->banks[caps->bank].number == number) {
            return limit;
        }
    }
    return NULL;
}

const struct hr_cap_limit *hr_caps_rules_before(const struct hr_caps *caps, const struct hr_caps_limit *limit)
{
    return &limit->banks[caps->is_adopted || !limit->is_in[caps->bank ^ 1] ? caps->bank : caps->bank ^ 1];
}

static bool has_same_shape(const struct hr_cap_limit *a, const struct hr_cap_limit *b)
{
    return a->is_cover == b->is_cover &&
           (a->is_cover ? a->cover.has_windows == b->cover.has_windows
                        : a->lend.scale.period_ns == b->lend.scale.period_ns &&
                              a->lend.scale.shift == b->lend.scale.shift && a->lend.is_pooled == b->lend.is_pooled);
}

static enum hr_err check(const struct hr_caps *caps, uint32_t epoch, const struct hr_cap_limit *limits, uint32_t count)
{
    if (count > caps->config.limits_max) {
        return HR_E_TOO_MANY;
    }
    if (caps->epoch != 0 && epoch <= caps->epoch) {
        return HR_E_RANGE;
    }
    if (!caps->is_adopted) {
        return HR_E_PENDING;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hr_caps_limit *limit = hr_caps_find_limit(caps, limits[i].number);
        if (limit != NULL && !has_same_shape(&limit->banks[caps->bank], &limits[i])) {
            return HR_E_PENDING;
        }
    }
    return HR_OK;
}

static struct hr_caps_limit *free_place(struct hr_caps *caps)
{
    for (uint32_t i = 0; i < caps->limit_count; i++) {
        if (!caps->limits[i].is_in[0] && !caps->limits[i].is_in[1]) {
            return &caps->limits[i];
        }
    }
    return caps->limit_count == caps->config.limits_max ? NULL : &caps->limits[caps->limit_count++];
}

/* Puts the limits into the given bank. Known limits keep their slots. */
static enum hr_err fill_bank(struct hr_caps *caps, uint32_t bank, const struct hr_cap_limit *limits, uint32_t count)
{
    for (uint32_t i = 0; i < caps->limit_count; i++) {
        caps->limits[i].is_in[bank] = false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hr_caps_limit *limit = hr_caps_find_limit(caps, limits[i].number);
        if (limit == NULL) {
            limit = free_place(caps);
        }
        if (limit == NULL) {
            return HR_E_TOO_MANY;
        }
        limit->banks[bank] = limits[i];
        limit->is_in[bank] = true;
    }
    return HR_OK;
}

void hr_caps_follow_epoch(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cap_context *context)
{
    const struct hr_caps_limit *limit = &caps->limits[counter->limit];
    struct hr_lend *lend = &counter->lend;
    if (!limit->is_in[caps->bank]) {
        return; /* it keeps its old rules until it is demoted */
    }
    bool is_new = counter->epoch != caps->epoch;
    counter->epoch = caps->epoch;
    if (counter->is_cover) {
        if (is_new) {
            hr_cover_adopt(&counter->cover, &limit->banks[caps->bank].cover, caps->epoch);
        }
        counter->cover.stopped = caps->stopped;
        counter->cover.omits_bases = caps->omits_bases;
        if (caps->is_adopted) {
            hr_cover_note_adoption(&counter->cover);
        }
        return;
    }
    if (is_new) {
        lend->epoch_done = lend->epoch; /* a new epoch begins only after the last was adopted */
        hr_lend_adopt(lend, &limit->banks[caps->bank].lend, caps->epoch, counter->id.lo, context);
    }
    if (caps->is_adopted) {
        lend->epoch_done = lend->epoch;
    }
    lend->share->generation = caps->generation;
}

void hr_caps_note_lowered(struct hr_caps *caps, const struct hr_caps_counter *counter)
{
    bool is_low = counter->is_cover ? hr_cover_is_low(&counter->cover) && !hr_cover_is_returning(&counter->cover)
                                    : hr_lend_is_low(&counter->lend);
    if (is_low && counter->epoch == caps->epoch) {
        hr_bits_remove(&caps->high, hr_caps_place(caps, counter));
    }
}

enum hr_err hr_caps_configure(struct hr_caps *caps, uint32_t epoch, const struct hr_cap_limit *limits, uint32_t count,
                              hr_ns now)
{
    enum hr_err err = check(caps, epoch, limits, count);
    bool is_first = caps->epoch == 0;
    uint32_t bank = caps->bank ^ 1;
    if (err == HR_OK) {
        err = fill_bank(caps, bank, limits, count);
    }
    if (err != HR_OK) {
        return err;
    }
    caps->bank = bank;
    caps->epoch_before = caps->epoch;
    caps->epoch = epoch;
    caps->generation++;
    caps->is_adopted = is_first;
    hr_bits_add_all(&caps->high, &caps->used); /* until each has been visited */
    hr_bits_add_all(&caps->awake, &caps->used);
    hr_bits_add_all(&caps->turn, &caps->used);
    caps->turn_size = caps->turn.count;
    caps->push_at = now;
    return HR_OK;
}

void hr_caps_assume_before(struct hr_caps *caps, const struct hr_cap_limit *before)
{
    struct hr_caps_limit *limit = hr_caps_find_limit(caps, before->number);
    if (limit != NULL && !limit->is_in[caps->bank ^ 1]) {
        limit->banks[caps->bank ^ 1] = *before;
        limit->is_in[caps->bank ^ 1] = true;
    }
}

void hr_caps_abandon_epoch(struct hr_caps *caps)
{
    hr_assert(!caps->is_adopted);
    hr_caps_demote_all(caps);
    caps->bank ^= 1;
    caps->epoch = caps->epoch_before;
    caps->is_adopted = true;
}

bool hr_caps_is_adopted(const struct hr_caps *caps)
{
    return caps->is_adopted;
}

void hr_caps_set_checking(struct hr_caps *caps, bool is_checking)
{
    caps->is_checking = is_checking;
}

void hr_caps_set_omits_bases(struct hr_caps *caps, bool omits_bases)
{
    caps->omits_bases = omits_bases;
}

void hr_caps_declare_stopped(struct hr_caps *caps, uint32_t region)
{
    caps->stopped |= 1U << region;
}

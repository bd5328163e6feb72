#include "limiter/memory/history.h"

#include "base/minmax.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/exposure.h"

/* The marks of one quota. Times are Unix seconds. Stored: never renumbered. */
enum field {
    SETTINGS, /* when they were put in force, above the SETTINGS_BITS of settings_of */
    BORN,     /* when the quota was first seen, negated, so that the earliest time wins */
    ROLLED,   /* when a period last ended, by whichever calendar was in force */
    UNKEPT,   /* when a period last ended that was not kept, or a late change of the last period was dropped */
    END,      /* of a calendar: twice the end of its latest period, plus 1 if it was replaced during that period */
    MIXED,    /* of a calendar: when it last took over counts that are not those of its own period */
    LOST,     /* of a calendar: the end of the latest period in which counters were lost to full memory */
    OLD_END,  /* the END of the calendar that is being replaced */
    FIELDS,
};

#define SETTINGS_BITS 28
#define SETTINGS_MASK ((UINT64_C(1) << SETTINGS_BITS) - 1)
#define KEEPS 1U

/* The low byte of key.hi is a mark's kind (estimates_table.h). */
#define FIRST_KIND 0x40U

/* Between loads and the ends of periods, only the sweep and other nodes bring news. */
#define REVIEW_S 10

struct history {
    struct hr_id128 keys[FIELDS];
    uint64_t at[FIELDS];
};

static bool keeps(const struct hr_version *version)
{
    return version->keeps_previous && !version->is_closing;
}

/* Any day may end a period with an anchor day, and such a period has at most this length. 0 for other periods. */
static uint64_t anchored_period_s(enum hr_calendar_unit unit)
{
    return hr_unit_is_anchored(unit) ? (unit == HR_ANCHORED_WEEK ? 8 : 32) * (uint64_t)HR_S_PER_DAY : 0;
}

/* A hash of the calendar, and KEEPS. Never 0. */
static uint64_t settings_of(const struct hr_version *version)
{
    return (hr_version_calendar(version) << 2 | 2 | (keeps(version) ? KEEPS : 0)) & SETTINGS_MASK;
}

static void load(const struct hr_limiter *limiter, const struct hr_version *version, enum field field,
                 uint64_t settings, struct history *history)
{
    uint64_t region = (version->shape & HR_SHAPE_REGIONAL) != 0 ? limiter->estimates.region : 0;
    uint64_t calendar = field >= END ? settings | KEEPS : 0;
    history->keys[field] =
        (struct hr_id128){(region & ~UINT64_C(0xff)) | (FIRST_KIND + 2U * (field == OLD_END ? END : field)),
                          version->limit_id.lo ^ version->key_shape.lo ^ calendar};
    history->at[field] = hr_marks_get(limiter->estimates.marks, history->keys[field]);
}

static void raise_to(struct history *history, enum field field, uint64_t value)
{
    history->at[field] = hr_max(history->at[field], value);
}

static void note_period_end(struct history *history, uint64_t at_s, bool is_kept)
{
    raise_to(history, ROLLED, at_s);
    raise_to(history, UNKEPT, is_kept ? 0 : at_s);
}

/* Counters keep their counts under a new calendar. Those are exact only if it is the one that they left in this period,
 * and no period has ended since. An anchored one never is: its counters have lost their anchor days. */
static void note_calendar(struct history *history, const struct hr_version *version, uint64_t now_s)
{
    const struct hr_period period = version->clock.current;
    bool is_rollback = history->at[END] == 2 * (uint64_t)period.end_s + 1 &&
                       (int64_t)history->at[ROLLED] <= period.begin_s && !hr_unit_is_anchored(version->rule.unit);
    raise_to(history, MIXED, is_rollback ? 0 : now_s);
    history->at[OLD_END] |= 1;
}

static bool is_shadow(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return limiter->set->limits[version->limit].mode == HR_SHADOW;
}

/* The history of a limit in force, with what this node has to add. Its settings replace older ones: those from before
 * its last load, or from before the end of its last period. */
static struct history history_of(const struct hr_limiter *limiter, struct hr_version *version)
{
    struct history history;
    hr_quota_clock_set(&version->clock, &version->rule, limiter->now.wall);
    const uint64_t own = settings_of(version), now_s = (uint64_t)(limiter->now.wall.ns / HR_NS_PER_S);
    const uint64_t begin_s = (uint64_t)hr_max(version->clock.current.begin_s, (int64_t)0);
    for (enum field field = 0; field < OLD_END; field++) {
        load(limiter, version, field, own, &history);
    }
    const uint64_t old = history.at[SETTINGS] != 0 ? history.at[SETTINGS] & SETTINGS_MASK : own;
    const uint64_t since_s = history.at[SETTINGS] >> SETTINGS_BITS, loaded_s = limiter->history.loaded_at_s;
    load(limiter, version, OLD_END, old, &history);
    raise_to(&history, BORN, ~(version->kept_since_s != 0 ? hr_min(now_s, version->kept_since_s - 1) : now_s));
    raise_to(&history, UNKEPT, version->unkept_s);
    if (loaded_s < begin_s) {
        note_period_end(&history, begin_s, keeps(version));
    }
    if (old != own && !limiter->history.is_load_new && since_s >= hr_max(loaded_s, begin_s)) {
        return history;
    }
    const uint64_t old_end_s = history.at[OLD_END] / 2;
    const bool is_same_calendar = (old ^ own) <= KEEPS;
    if (old_end_s != 0 && old_end_s <= now_s) {
        uint64_t slack_s = anchored_period_s(version->rule.unit);
        bool was_absent = old_end_s + slack_s < begin_s && old_end_s <= loaded_s; /* for a whole period */
        note_period_end(&history, is_same_calendar ? begin_s : now_s, (old & own & KEEPS) != 0 && !was_absent);
    }
    if (!is_same_calendar) {
        note_calendar(&history, version, now_s);
    }
    /* A node may not have the others' marks yet, so the first settings get the time 0, which replaces none. */
    raise_to(&history, SETTINGS,
             (old == own ? 0 : hr_max(hr_max(now_s, loaded_s), since_s + 1)) << SETTINGS_BITS | own);
    if (hr_account_has_unmarked_loss(&limiter->budget.accounts[version->account], is_shadow(limiter, version))) {
        raise_to(&history, LOST, (uint64_t)version->clock.current.end_s);
    }
    raise_to(&history, END, 2 * (uint64_t)version->clock.current.end_s);
    return history;
}

/* The counters of a deleted limit are dropped, so its period is not kept if the name returns. */
static void commit_version(struct hr_limiter *limiter, struct hr_version *version)
{
    struct history history = {0};
    if (!version->is_retired) {
        struct hr_budget_account *account = &limiter->budget.accounts[version->account];
        history = history_of(limiter, version);
        account->marked_evicted = account->evicted;
        if (is_shadow(limiter, version)) {
            account->marked_refused = account->refused;
        }
        hr_exposure_commit(limiter, version);
        limiter->history.due_s = hr_min(limiter->history.due_s, (uint64_t)version->clock.current.end_s);
    } else if (version->is_deleted) {
        load(limiter, version, UNKEPT, 0, &history);
        const bool ends = version->rule.unit != HR_LIFETIME;
        raise_to(&history, UNKEPT,
                 (uint64_t)(ends ? version->clock.current.end_s : limiter->now.wall.ns / HR_NS_PER_S));
    }
    if (history.at[MIXED] > hr_marks_get(limiter->estimates.marks, history.keys[MIXED])) {
        hr_estimates_add_incident(&limiter->estimates, HR_CAUSE_CHANGED_LIMIT, 0);
    }
    if (history.at[LOST] > hr_marks_get(limiter->estimates.marks, history.keys[LOST])) {
        hr_estimates_add_incident(&limiter->estimates, HR_CAUSE_FULL_MEMORY, limiter->estimates.member);
    }
    for (enum field field = 0; field < FIELDS; field++) {
        hr_marks_raise(limiter->estimates.marks, history.keys[field], history.at[field]);
    }
}

void hr_history_commit(struct hr_limiter *limiter, bool is_stopping, struct hr_now now)
{
    const uint64_t now_s = (uint64_t)(hr_limiter_set_time(limiter, now).wall.ns / HR_NS_PER_S);
    const uint64_t due_s = limiter->history.due_s;
    bool is_due = is_stopping || limiter->history.is_load_new || now_s >= due_s || now_s + REVIEW_S < due_s;
    if (!is_due || limiter->estimates.marks == NULL || limiter->common_wall.is_awaited) {
        return;
    }
    limiter->history.due_s = now_s + REVIEW_S;
    for (uint32_t i = 1; i < limiter->versions.end; i++) {
        struct hr_version *version = &limiter->versions.versions[i];
        if (version->in_use && hr_algorithm_has_calendar(version->rule.algorithm)) {
            commit_version(limiter, version);
        }
    }
    limiter->history.is_load_new = false;
}

void hr_history_note_dropped(struct hr_limiter *limiter, struct hr_version *version)
{
    const uint64_t now_s = (uint64_t)(limiter->now.wall.ns / HR_NS_PER_S);
    if (!version->keeps_previous && version->unkept_s < now_s) {
        version->unkept_s = now_s;
        limiter->history.due_s = 0;
    }
}

/* A count of the last period that exists is shown, as an estimate if it may be incomplete. Only a 0 needs proof. */
void hr_history_qualify(struct hr_limiter *limiter, struct hr_version *version, int64_t period, struct hr_row *row)
{
    if (limiter->estimates.marks == NULL) {
        return;
    }
    const struct hr_rule *rule = &version->rule;
    const struct history history = history_of(limiter, version);
    const int64_t begin_s = hr_period_numbered(rule->zone, rule->unit, period).begin_s;
    const int64_t last = hr_quota_period_at(rule, hr_quota_anchor_of(period), begin_s - 1);
    const int64_t mixed_s = history.at[MIXED] != 0 ? (int64_t)history.at[MIXED] : INT64_MIN;
    bool is_mixed = mixed_s >= begin_s || ((history.at[SETTINGS] & SETTINGS_MASK) ^ settings_of(version)) > KEEPS;
    const int64_t last_s = hr_period_numbered(rule->zone, rule->unit, last).begin_s;
    bool is_last_doubtful = mixed_s >= last_s || (int64_t)history.at[UNKEPT] >= begin_s;
    row->lacks_previous =
        is_mixed || (row->previous == 0 && (is_last_doubtful || (int64_t)~history.at[BORN] >= begin_s));
    if (row->lacks_previous) {
        row->previous = 0;
    }
    if (is_mixed || (int64_t)history.at[LOST] > hr_max(begin_s, (int64_t)0)) {
        row->accuracy.used = HR_ACCURACY_LOSS;
    }
    if (is_last_doubtful || (int64_t)history.at[LOST] > hr_max(last_s, (int64_t)0)) {
        row->accuracy.previous = HR_ACCURACY_LOSS;
    }
}

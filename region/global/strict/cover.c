#include "region/global/strict/cover.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "region/global/strict/cover_state.h"

/* A log write reserves chunks beyond the usage. A chunk is the largest of: one unit; 1/1000 of the total; the demand of
 * 1/200 of the horizon (usually 0.1 s); and, because new demand is not measured yet, the units requested since the last
 * sample, up to 1/50 of the total. */
#define CHUNKS 1000
#define ASKED_PART 50
#define DEMAND_CHUNKS (200 * 1024)

#define BOOT_STEPS 999983U /* a prime, because the boots of two nodes may differ by a round number */

static const struct hr_cover_window NO_WINDOW = {.label = HR_COVER_NO_LABEL};

struct hr_cover_window *hr_cover_window(struct hr_cover *cover, int64_t label)
{
    struct hr_cover_window *window = &cover->windows[hr_cover_place(label)];
    return window->label == label ? window : NULL;
}

/* The base share in force: the smaller of the old and the new while an epoch is being adopted. */
static int64_t base_share_of(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t region)
{
    int64_t now = cover->base_shares[region];
    return window->epoch_done == cover->epoch ? now : hr_min(now, cover->base_shares_before[region]);
}

int64_t hr_cover_gain(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t region)
{
    return cover->base_shares[region] - base_share_of(cover, window, region);
}

static bool is_peer(const struct hr_cover *cover, uint32_t region)
{
    return region != cover->self && (cover->stopped >> region & 1) == 0;
}

bool hr_cover_is_member(const struct hr_cover *cover, uint32_t region)
{
    return is_peer(cover, region) && (cover->rule->weights[region] > 0 || cover->before->weights[region] > 0);
}

bool hr_cover_has_entered(const struct hr_cover *cover, const struct hr_cover_row *row)
{
    return row->demand >= 0 && row->low >= cover->epoch - 1;
}

/* The units of the window that this region owns, including spent ones. */
static int64_t owned(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t units = base_share_of(cover, window, cover->self) - window->lost;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        units += row->in + row->in_base - row->out - row->out_base;
    }
    return units;
}

int64_t hr_cover_rights(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    return owned(cover, window) - window->used;
}

/* The units to keep so that the reserve can always be spent. Borrowed units are never a reserve. */
int64_t hr_cover_keep(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t base_share = base_share_of(cover, window, cover->self);
    int64_t keep = hr_mul_div(base_share, cover->rule->reserve_permille, 1000);
    const struct hr_cover_when *when = &cover->when;
    if (!cover->rule->reserve_decays || when->length_ns <= 0) {
        return hr_max(0, keep - window->used);
    }
    if (window->label != when->label) {
        return keep;
    }
    return hr_min(hr_cover_reserve_of(cover->rule, base_share, when), hr_max(0, base_share - window->used));
}

bool hr_cover_others_spare_at_most(const struct hr_cover *cover, const struct hr_cover_window *window, int64_t units)
{
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        if (hr_cover_is_member(cover, k) && (!hr_cover_has_entered(cover, row) || row->spare > units)) {
            return false;
        }
    }
    return true;
}

bool hr_cover_recalls_reserve(const struct hr_cover *cover)
{
    int64_t now = cover->base_shares[cover->self], before = cover->base_shares_before[cover->self];
    return now < before || (now == before && cover->rule->reserve_permille > cover->before->reserve_permille);
}

/* True if this region has lowered its share of the window as far as the epoch requires. A region that has spent more
 * than its new share waits for the others to pay that debt, unless they have nothing left, as after the total was
 * lowered below the usage. One that recalls its reserve waits unless the others have no more than their own
 * reserves. */
bool hr_cover_has_lowered_share(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t gain = hr_cover_gain(cover, window, cover->self), rights = hr_cover_rights(cover, window);
    int64_t reserve = hr_mul_div(base_share_of(cover, window, cover->self), cover->rule->reserve_permille, 1000);
    int64_t unspent = hr_max(0, reserve - window->used);
    if (rights + gain < 0) {
        return (window->has_asked_again && hr_cover_others_spare_at_most(cover, window, 0)) || hr_defect(DEBT_FORGIVEN);
    }
    return !hr_cover_recalls_reserve(cover) || rights >= hr_min(unspent, hr_cover_keep(cover, window)) ||
           hr_cover_others_spare_at_most(cover, window, HR_COVER_HAS_RESERVE);
}

/* The units that the region could transfer. Negative only if it owes units after its base share was cut. */
int64_t hr_cover_spare(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t keep = hr_cover_keep(cover, window), spare = hr_cover_rights(cover, window) - keep;
    if (spare < 0 && window->epoch_done == cover->epoch) {
        return hr_min(0, spare + keep);
    }
    return spare;
}

static void open_window(struct hr_cover *cover, int64_t label)
{
    struct hr_cover_window *window = &cover->windows[hr_cover_place(label)];
    *window = (struct hr_cover_window){
        .label = label, .boot = cover->boot, .epoch_done = cover->epoch_adopted, .unpaid_since = INT64_MAX};
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        window->rows[k].demand = -1;
        window->rows[k].short_since = window->rows[k].sent_at = HR_CAP_LONG_AGO;
    }
    if (label <= cover->forfeits_until) {
        window->lost = hr_max(cover->base_shares[cover->self], cover->base_shares_before[cover->self]);
    }
    if (!cover->rule->has_log || !cover->rule->has_windows) {
        window->charged = INT64_MAX;
    }
}

/* NULL unless the window is kept already, or is the previous, current or next one. */
static struct hr_cover_window *find_or_open(struct hr_cover *cover, int64_t label)
{
    struct hr_cover_window *window = hr_cover_window(cover, label);
    bool is_near =
        cover->rule->has_windows ? label >= cover->when.label - 1 && label <= cover->when.label + 1 : label == 0;
    if (window == NULL && is_near) {
        open_window(cover, label);
        window = hr_cover_window(cover, label);
    }
    return window;
}

/* Asks the log to cover the usage and one or two chunks, up to what the region owns. A region that only lends
 * preallocates nothing, since a crash would take that out of its reserve. */
static void charge_reserved(const struct hr_cover *cover, struct hr_cover_window *window)
{
    int64_t chunk = hr_max(1, hr_max(cover->rule->total / CHUNKS, cover->demand / DEMAND_CHUNKS));
    uint64_t asked = cover->escrow->asked, most = (uint64_t)cover->rule->total / ASKED_PART;
    chunk = hr_max(chunk, hr_max((int64_t)cover->escrow->waiting, (int64_t)(hr_min(asked, most))));
    bool is_unused = window->used == 0 && cover->demand == 0 && asked == 0 && cover->escrow->waiting == 0;
    if (is_unused || window->charged_wanted >= window->used + chunk) {
        return;
    }
    int64_t wanted = hr_min(window->used + 2 * chunk, owned(cover, window));
    if (wanted > window->charged_wanted) {
        window->charged_wanted = wanted;
        window->is_dirty = true;
    }
}

void hr_cover_sync_escrow(struct hr_cover *cover)
{
    struct hr_cover_window *window = hr_cover_window(cover, cover->when.label);
    struct hr_escrow *escrow = cover->escrow;
    if (window == NULL || escrow->label != window->label) {
        return;
    }
    window->used = (int64_t)escrow->used;
    if (window->charged != INT64_MAX) {
        charge_reserved(cover, window);
    }
    escrow->permission = (uint64_t)hr_max(0, owned(cover, window));
    escrow->charged = (uint64_t)window->charged;
}

bool hr_cover_rule_spread(struct hr_cover_rule *rule)
{
    int64_t sum = 0, least = INT32_MAX;
    for (uint32_t k = 0; k < rule->count; k++) {
        sum += rule->weights[k];
        if (rule->weights[k] > 0) {
            least = hr_min(least, rule->weights[k]);
        }
    }
    rule->is_spread = rule->total >= hr_count_members(rule->count, rule->weights) &&
                      hr_mul_div(rule->total, least, hr_max(1, sum)) == 0;
    return rule->is_spread;
}

void hr_cover_base_shares_of(const struct hr_cover_rule *rule, uint64_t hash, int64_t *ret_base_shares)
{
    uint64_t turn = rule->skips_weightless ? hr_split_turn(rule->count, rule->weights, hash) : hash;
    memset(ret_base_shares, 0, HR_REGIONS_MAX * sizeof ret_base_shares[0]);
    if (rule->is_spread) {
        hr_split_one_each(rule->count, rule->weights, rule->total, turn, ret_base_shares);
    } else {
        hr_split(rule->count, rule->weights, rule->total, turn, ret_base_shares);
    }
}

int64_t hr_cover_reserve_of(const struct hr_cover_rule *rule, int64_t base_share, const struct hr_cover_when *when)
{
    int64_t reserve = hr_mul_div(base_share, rule->reserve_permille, 1000);
    bool decays = rule->reserve_decays && when->length_ns > 0;
    return decays ? hr_mul_div(reserve, hr_max(0, when->length_ns - when->age_ns), when->length_ns) : reserve;
}

void hr_cover_init(struct hr_cover *cover, const struct hr_cover_begin *begin, const struct hr_cap_context *context)
{
    *cover = (struct hr_cover){
        .before = begin->before,
        .rule = begin->rule,
        .epoch = begin->epoch,
        .epoch_adopted = begin->is_adopted ? begin->epoch : begin->epoch - 1,
        .self = begin->self,
        .hash = begin->hash,
        .boot = begin->boot,
        .forfeits_until = begin->forfeits_until,
        .escrow = begin->escrow,
        .when = begin->when,
        .demand_at = context->now,
        .busy_until = HR_CAP_LONG_AGO,
        .ask_again_at = HR_CAP_LONG_AGO,
    };
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        cover->windows[i] = NO_WINDOW;
    }
    hr_cover_base_shares_of(begin->rule, cover->hash, cover->base_shares);
    hr_cover_base_shares_of(begin->before, cover->hash, cover->base_shares_before);
    hr_cover_advance(cover, begin->when, context);
}

void hr_cover_adopt(struct hr_cover *cover, const struct hr_cover_rule *rule, uint32_t epoch)
{
    hr_assert(epoch > cover->epoch);
    cover->before = cover->rule;
    cover->rule = rule;
    cover->epoch = epoch;
    cover->is_adopted_by_all = false;
    memcpy(cover->base_shares_before, cover->base_shares, sizeof cover->base_shares);
    hr_cover_base_shares_of(rule, cover->hash, cover->base_shares);
    hr_cover_sync_escrow(cover);
}

/* Message numbers restart, so earlier acknowledgements are void. A row that was sent before is sent again. */
static void follow_link(struct hr_cover_row *row, const struct hr_cap_link *link)
{
    row->is_owed |= row->message != 0;
    row->boots = link->boots;
    row->report = row->message = 0;
    row->has_arrived = false;
    row->sent_at = HR_CAP_LONG_AGO;
}

void hr_cover_switch(struct hr_cover *cover, uint32_t region, const struct hr_cap_link *to)
{
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        follow_link(&cover->windows[i].rows[region], to);
    }
    cover->is_far[region] = false;
}

void hr_cover_advance(struct hr_cover *cover, struct hr_cover_when when, const struct hr_cap_context *context)
{
    struct hr_escrow *escrow = cover->escrow;
    hr_cover_sync_escrow(cover); /* read the usage of a window that may end here */
    if (when.label >= cover->when.label) {
        cover->when = when;
    }
    if (escrow->label > cover->when.label) { /* the hot path has entered it already */
        cover->when.label = escrow->label;
        cover->when.age_ns = 0;
    }
    hr_escrow_enter(escrow, cover->when.label);
    (void)find_or_open(cover, cover->when.label);
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        struct hr_cover_window *window = &cover->windows[i];
        if (window->label != HR_COVER_NO_LABEL && window->label < cover->when.label - 1) {
            *window = NO_WINDOW;
        }
        for (uint32_t k = 0; k < cover->rule->count; k++) {
            struct hr_cover_row *row = &window->rows[k];
            if (context->links[k] != NULL && row->boots != context->links[k]->boots) {
                follow_link(row, context->links[k]);
            }
        }
    }
    hr_cover_sync_escrow(cover);
}

/* Units received so far are kept; units that were sent are the peer's, whether they arrived or not. */
static void restart_row(struct hr_cover_window *window, struct hr_cover_row *row)
{
    window->is_dirty |= row->out > 0;
    row->in_base += row->in;
    row->out_base += row->out;
    row->in = row->out = row->out_durable = row->out_writing = row->received = 0;
    row->reports_bases = false;
}

uint64_t hr_cover_boot_after(uint64_t known, uint64_t own_boot)
{
    return known + 1 + own_boot % BOOT_STEPS;
}

/* Takes a boot number above the one that a peer knows, since the peer ignores lower ones and the nodes of a region
 * cannot number their boots in order. This is safe because only the owner gets here, so the known boot has ended. The
 * step depends on the owner's own boot: otherwise two successive owners could take the same number, and both receive
 * the loans that were sent to it. */
static void overtake_boot(const struct hr_cover *cover, struct hr_cover_window *window, uint64_t known_boot)
{
    window->boot = hr_cover_boot_after(known_boot, cover->boot);
    window->is_dirty = true;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        if (k != cover->self) {
            restart_row(window, &window->rows[k]);
            window->rows[k].is_owed = true;
        }
    }
}

/* Rows of a new boot start at 0. */
static bool follow_boot(struct hr_cover_window *window, struct hr_cover_row *row, uint64_t boot)
{
    if (boot < row->boot && !hr_defect(ROWS_OLDER)) {
        return false;
    }
    if (boot > row->boot) {
        restart_row(window, row);
        row->boot = boot;
        row->report = 0;
        row->demand = -1;
        row->usage = (struct hr_cover_usage){0};
    }
    return true;
}

/* If false, the own row may hold transfers with a peer: from a backup, or from before the peer was removed. */
static bool is_own_row_empty(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    const struct hr_cover_row *own = &window->rows[cover->self];
    return own->in + own->in_base + own->out + own->out_base == 0;
}

/* True if in_base lacks only units that never arrived. */
static bool has_exact_bases(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    return cover->has_all_rows && cover->rule->has_log && window->label >= cover->when.label && window->lost == 0 &&
           is_own_row_empty(cover, window);
}

/* Merges the rows by maximum. True if units arrived. */
static bool take_rows(const struct hr_cover *cover, struct hr_cover_window *window, struct hr_cover_row *row,
                      const struct hr_cover_record *record)
{
    if (record->known_boot != window->boot && !hr_defect(ROWS_OLDER)) {
        return false; /* meant for an earlier boot of this node */
    }
    int64_t before = row->in;
    row->in = hr_max(row->in, record->out);
    if (hr_defect(UNITS_ADDED) && record->out > 0 && record->out == before) {
        row->in++;
    }
    /* If the limit was briefly deleted or loose, this region may have dropped rows that the peer has kept. */
    if (record->received > row->out && is_own_row_empty(cover, window)) {
        row->out = record->received;
        window->is_dirty = true;
    }
    row->received = hr_max(row->received, hr_min(record->received, row->out));
    row->out_durable = hr_max(row->out_durable, row->received); /* they were logged before they were reported */
    int64_t missed = has_exact_bases(cover, window) ? hr_max(0, record->out_base - row->in_base) : 0;
    row->in_base += missed;
    return row->in > before || missed > 0;
}

/* Adopts the new epoch in this window once all members of both epochs have lowered their shares in it. */
static void adopt_in_window(const struct hr_cover *cover, struct hr_cover_window *window)
{
    bool is_down = hr_cover_has_lowered_share(cover, window);
    for (uint32_t k = 0; k < cover->rule->count && is_down; k++) {
        is_down = !hr_cover_is_member(cover, k) || window->rows[k].low >= cover->epoch;
    }
    if (is_down) {
        window->epoch_done = cover->epoch;
    }
}

/* New windows use the new epoch once every member has lowered in all windows that it had begun or prepared. A member's
 * clock does not matter: windows that it begins later use the smaller base share. */
static void adopt_in_new_windows(struct hr_cover *cover)
{
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        if (hr_cover_is_member(cover, k) && cover->low_inside[k] < cover->epoch) {
            return;
        }
    }
    cover->epoch_adopted = cover->epoch;
}

/* No record arrives if the other regions are all lost. */
void hr_cover_note_adoption(struct hr_cover *cover)
{
    cover->is_adopted_by_all = true;
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        if (cover->windows[i].label != HR_COVER_NO_LABEL && cover->windows[i].epoch_done != cover->epoch) {
            adopt_in_window(cover, &cover->windows[i]);
        }
    }
    adopt_in_new_windows(cover);
}

static bool is_in_range(const struct hr_cover *cover, const struct hr_cover_record *record)
{
    int64_t most = (INT64_C(1) << 56);
    return record->boot != 0 && record->known_boot <= (uint64_t)most && record->out <= most &&
           record->out_base <= most && record->received <= most && record->spare <= most && record->spare >= -most &&
           hr_abs(record->usage.spent) <= most && record->usage.kept <= most && record->label != HR_COVER_NO_LABEL &&
           cover->rule->total <= most;
}

bool hr_cover_receive(struct hr_cover *cover, uint32_t from, const struct hr_cover_record *record, uint32_t message)
{
    hr_assert(from != cover->self);
    if (!is_in_range(cover, record)) {
        return false;
    }
    struct hr_cover_window *window = find_or_open(cover, record->label);
    cover->is_far[from] = window == NULL;
    if (window == NULL) {
        return false;
    }
    struct hr_cover_row *row = &window->rows[from];
    if (row->boot == 0 && window->rows[cover->self].boot == record->boot) { /* a removed region was added again */
        *row = window->rows[cover->self];
        window->rows[cover->self] = (struct hr_cover_row){.demand = -1};
    }
    if (record->known_boot > window->boot) { /* first, in case both regions ignore each other */
        overtake_boot(cover, window, record->known_boot);
    }
    if (!follow_boot(window, row, record->boot)) {
        return false;
    }
    bool is_richer = take_rows(cover, window, row, record);
    if (is_richer) {
        cover->back_off = 0;
        /* A sender that returns units may not be there to report them again. And if the own row is in use, a new boot
         * does not receive them again (has_exact_bases). */
        window->is_dirty |= cover->rule->weights[from] == 0 || row->out > 0 || !is_own_row_empty(cover, window);
    }
    if (message > row->report) {
        row->report = message;
        row->spare = record->spare;
        row->demand = record->demand;
        row->usage = record->usage;
        row->reports_bases = record->usage.is_known && record->known_boot == window->boot;
    }
    row->is_owed |= record->asks || record->known_boot != window->boot;
    /* A peer that is still lowering for a later epoch may have skipped this one. */
    uint32_t low = record->low < record->epoch ? hr_min(record->low, cover->epoch - 1) : record->low;
    row->low = hr_max(low, row->low);
    if (record->is_down && low > cover->low_inside[from]) {
        cover->low_inside[from] = low;
    }
    adopt_in_window(cover, window);
    adopt_in_new_windows(cover);
    hr_cover_sync_escrow(cover);
    return is_richer || record->spare < hr_max(record->demand / 2048, record->usage.need);
}

/* Rows of an earlier boot, and those of removed and lost regions, have no counterpart that would balance them. */
int64_t hr_cover_spent(const struct hr_cover *cover, const struct hr_cover_window *window)
{
    int64_t units = window->used + window->lost;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        units += row->out_base - row->in_base + (is_peer(cover, k) ? 0 : row->out - row->in);
    }
    return units;
}

/* The usage of region k. Without a report of it, it is inferred from what the region can spare. If it can spare
 * nothing, its reserve counts as unspent only if it has sent all its other units to this region. */
static struct hr_cover_usage usage_of(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t k)
{
    const struct hr_cover_row *row = &window->rows[k];
    if (row->usage.is_known) {
        return row->usage;
    }
    int64_t base_share = base_share_of(cover, window, k), units = hr_max(0, base_share + row->out - row->in);
    int64_t reserve = hr_cover_reserve_of(cover->rule, base_share, &cover->when), rights = units - row->usage.spent;
    if (row->demand >= 0) {
        if (row->spare < units - base_share) {
            reserve = 0; /* it has begun to spend what it borrowed */
        }
        rights = row->spare > 0 || units <= reserve + 1 ? hr_max(0, row->spare + reserve) : 0;
    }
    return (struct hr_cover_usage){.spent = units - rights, .kept = hr_max(0, hr_min(rights, reserve))};
}

/* Estimates what the other regions have left. Only units that are reported as spent count as gone: a client should wait
 * for units in transit, and for a share that is changing regions. */
bool hr_cover_estimate(struct hr_cover *cover)
{
    const struct hr_cover_window *window = hr_cover_window(cover, cover->when.label);
    struct hr_elsewhere *elsewhere = &cover->escrow->elsewhere;
    if (window == NULL) {
        return false;
    }
    int64_t spent = hr_cover_spent(cover, window) - window->used, kept = 0;
    bool has_all_reports = true;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        if (is_peer(cover, k)) {
            const struct hr_cover_usage usage = usage_of(cover, window, k);
            spent += usage.spent;
            kept += usage.kept;
            has_all_reports &= window->rows[k].demand >= 0;
        }
    }
    if (has_all_reports || !cover->rule->has_windows || spent >= elsewhere->spent) { /* else the log knows more */
        elsewhere->spent = hr_max(0, spent);
        elsewhere->kept = kept;
    }
    return cover->rule->total - hr_max(window->used, owned(cover, window)) > elsewhere->spent + elsewhere->kept;
}

int64_t hr_cover_snapshot_balance(const struct hr_cover_snapshot *snapshot)
{
    int64_t units = 0;
    for (uint32_t k = 0; k < snapshot->count; k++) {
        const struct hr_cover_snapshot_row *row = &snapshot->rows[k];
        units += row->in + row->in_base - row->out - row->out_base;
    }
    return units;
}

/* The part of a peer's reported usage that came from its base share. That excludes what it has lent to this region, and
 * of all that it owns, what this region has lent to it. The rest came from loans, which their lenders count if the peer
 * is lost. A report from before the peer lowered to this epoch may be about another share.
 *
 * The peer reports what it has lent under earlier boots as spent (hr_cover_spent). Here that is a loan like any other.
 */
static int64_t spent_of_base_share(const struct hr_cover *cover, const struct hr_cover_row *row, int64_t base_share)
{
    const int64_t earlier = row->reports_bases ? hr_max(0, row->in_base - row->out_base) : 0;
    const int64_t spent = row->usage.spent - earlier, in = row->in + earlier;
    int64_t most = base_share;
    if (row->usage.is_known && row->low >= cover->epoch) {
        int64_t owns = spent + row->usage.kept + hr_max(0, row->spare);
        most = hr_min(base_share - hr_max(0, in - row->out), owns - hr_max(0, row->received - in));
    }
    return hr_max(0, hr_min(spent, most));
}

static void take_snapshot(const struct hr_cover *cover, const struct hr_cover_window *window,
                          struct hr_cover_snapshot *ret_snapshot)
{
    bool has_estimate = cover->rule->has_windows && window->label == cover->escrow->label;
    *ret_snapshot = (struct hr_cover_snapshot){
        .label = window->label,
        .boot = window->boot,
        .lost = window->lost,
        .charged = window->charged_wanted,
        .spent_elsewhere = has_estimate ? cover->escrow->elsewhere.spent : 0,
        .kept_elsewhere = has_estimate ? cover->escrow->elsewhere.kept : 0,
        .count = cover->rule->count,
    };
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        const struct hr_cover_row *row = &window->rows[k];
        int64_t spent = cover->rule->has_windows ? spent_of_base_share(cover, row, cover->base_shares[k]) : 0;
        ret_snapshot->is_sending |= hr_cover_is_member(cover, k) && row->out != row->received;
        ret_snapshot->rows[k] =
            (struct hr_cover_snapshot_row){row->boot, row->out, row->out_base, row->in_base, row->in, spent};
    }
}

bool hr_cover_export(struct hr_cover *cover, uint32_t place, struct hr_cover_snapshot *ret_snapshot)
{
    const struct hr_cover_window *window = &cover->windows[place];
    if (window->label == HR_COVER_NO_LABEL) {
        return false;
    }
    take_snapshot(cover, window, ret_snapshot);
    if (cover->rule->has_windows) { /* for a window that has ended, only the charge covers the last requests */
        bool is_current = window->label == cover->escrow->label;
        ret_snapshot->charged =
            is_current ? (int64_t)cover->escrow->used : hr_max(window->used, window->charged_wanted);
    }
    return true;
}

bool hr_cover_next_write(struct hr_cover *cover, uint32_t place, struct hr_cover_snapshot *ret_snapshot)
{
    struct hr_cover_window *window = &cover->windows[place];
    if (window->label == HR_COVER_NO_LABEL || !window->is_dirty || window->is_writing || !cover->rule->has_log) {
        return false;
    }
    take_snapshot(cover, window, ret_snapshot);
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        window->rows[k].out_writing = window->rows[k].out;
        window->rows[k].base_writing = window->rows[k].out_base;
    }
    window->charged_writing = window->charged_wanted;
    window->is_dirty = false;
    window->is_writing = true;
    return true;
}

void hr_cover_written(struct hr_cover *cover, uint32_t place, int64_t label, bool is_durable)
{
    struct hr_cover_window *window = &cover->windows[place];
    if (window->label != label || !window->is_writing) {
        return;
    }
    window->is_writing = false;
    if (!is_durable) {
        window->is_dirty = true;
        return;
    }
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        hr_assert(window->rows[k].out_writing <= window->rows[k].out);
        window->rows[k].out_durable = hr_max(window->rows[k].out_durable, window->rows[k].out_writing);
        window->rows[k].base_durable = hr_max(window->rows[k].base_durable, window->rows[k].base_writing);
    }
    window->charged = hr_max(window->charged, window->charged_writing);
    hr_cover_sync_escrow(cover);
}

void hr_cover_restore(struct hr_cover *cover, const struct hr_cover_snapshot *snapshot)
{
    struct hr_cover_window *window = find_or_open(cover, snapshot->label);
    if (window == NULL || snapshot->count > cover->rule->count) {
        return;
    }
    if (snapshot->boot != 0) {
        window->boot = snapshot->boot;
        window->lost = snapshot->lost;
    }
    window->is_dirty |= snapshot->is_unsaved;
    if (cover->rule->has_windows) {
        window->used = snapshot->charged;
    }
    if (window->charged != INT64_MAX) {
        window->charged = window->charged_wanted = snapshot->charged;
    }
    for (uint32_t k = 0; k < snapshot->count; k++) {
        struct hr_cover_row *row = &window->rows[k];
        const struct hr_cover_snapshot_row *saved = &snapshot->rows[k];
        row->boot = saved->boot;
        row->in = saved->in;
        row->out = saved->out;
        row->out_durable = snapshot->is_unsaved ? 0 : saved->out;
        row->out_base = saved->out_base;
        row->base_durable = snapshot->is_unsaved ? 0 : saved->out_base;
        row->in_base = saved->in_base;
        row->usage.spent = saved->spent;
    }
    if (cover->escrow->label == window->label && cover->rule->has_windows) {
        cover->escrow->used = (uint64_t)window->used;
    }
    hr_cover_sync_escrow(cover);
}

/* Checks the current window, and the next if it is open. */
bool hr_cover_is_low(const struct hr_cover *cover)
{
    for (uint32_t i = 0; i < HR_COVER_WINDOWS; i++) {
        const struct hr_cover_window *window = &cover->windows[i];
        bool is_to_come = window->label != HR_COVER_NO_LABEL && window->label >= cover->when.label;
        if (is_to_come && !hr_cover_has_lowered_share(cover, window)) {
            return false;
        }
    }
    return true;
}

struct hr_cover_state hr_cover_state(const struct hr_cover *cover)
{
    const struct hr_cover_window *window = &cover->windows[hr_cover_place(cover->when.label)];
    struct hr_cover_state state = {0};
    if (window->label != cover->when.label) {
        return state;
    }
    state.base_share = base_share_of(cover, window, cover->self);
    state.reserve = hr_mul_div(state.base_share, cover->rule->reserve_permille, 1000);
    state.used = window->used;
    state.permission = hr_max(0, owned(cover, window));
    state.lost = window->lost;
    for (uint32_t k = 0; k < cover->rule->count; k++) {
        state.given += window->rows[k].out + window->rows[k].out_base;
        state.received += window->rows[k].in + window->rows[k].in_base;
    }
    return state;
}

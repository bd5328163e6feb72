/* Tells the checker of loose caps what the faults have done to the cluster. */
#include "chaos/sim/judges/sim_loose.h"

#include <string.h>

#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_watch.h"
#include "chaos/sim/plan/region_faults.h"
#include "chaos/sim/state/sim_procedures.h"
#include "chaos/sim/state/sim_struck.h"
#include "region/global/loose/peers.h"

#define NOTICES_CUT_NS (2400 * HR_NS_PER_MS)
#define AGREES_ON_SIDES_NS (2 * HR_NS_PER_S) /* after that */
#define RELAYS_NS (3 * HR_NS_PER_S)          /* a dead link is noticed, and the reports that it lost are repeated */
#define FOLLOWS_NS (3 * HR_NS_PER_S)         /* until regions that are connected have followed a correction */
#define RECOVERS_NS (12 * HR_NS_PER_S)       /* from a fault, a change of owners or the start */

enum hr_err hr_sim_loose_init(struct hr_sim *sim)
{
    const struct hr_sim_options *options = sim->options;
    for (uint32_t i = 0; i < options->limits->limit_count; i++) {
        if (sim->bounds != NULL && options->shape.regions > 1 && hr_limit_is_loose(&options->limits->limits[i])) {
            sim->loose.checker = hr_loose_checker_new(sim->universe, sim->checker, options->shape.regions);
            sim->loose.condition.may_lose_all = true; /* until the regions have formed */
            sim->loose.contacts = hr_contacts_of(options->shape.regions, (uint8_t[HR_SIM_REGIONS_MAX]){0});
            sim->loose.condition.urgent_ns = options->urgent_ns;
            for (uint32_t region = 0; region < options->shape.regions; region++) {
                sim->loose.condition.weights[region] = 1;
            }
            return sim->loose.checker != NULL ? HR_OK : HR_E_MEMORY;
        }
    }
    return HR_OK;
}

/* Wrong clocks, duplicated packets and slow clients are no excuse. The operator notes its own steps. */
static bool holds_up_reports(enum hr_sim_fault_kind strike)
{
    return strike != HR_STRIKE_STEP_WALL && strike != HR_STRIKE_DRIFT && strike != HR_STRIKE_TWICE &&
           strike != HR_STRIKE_SLOW && !hr_strike_is_procedure(strike);
}

/* An operator may take the third region away, or run a release that has no detour for such a link. */
static bool is_slow_link(const struct hr_sim *sim, const struct hr_striking *fault)
{
    return fault->strike == HR_STRIKE_DELAY && fault->number >= HR_SLOW_LINK_MS_MIN &&
           sim->options->shape.regions > 2 && sim->ops == NULL;
}

static bool is_cut_between_regions(const struct hr_sim *sim, const struct hr_striking *fault)
{
    return (fault->strike == HR_STRIKE_CUT || fault->strike == HR_STRIKE_CUT_ONE_WAY || is_slow_link(sim, fault)) &&
           fault->places[0].kind == HR_SIM_PLACE_REGION && fault->places[1].kind == HR_SIM_PLACE_REGION &&
           fault->places[0].index != fault->places[1].index;
}

/* True once the regions have noticed the latest cut. If it may have hit a relay in use, they may be silent until they
 * find another. A relay's longer path passes for a queue, which delays noticing a silence. */
static bool is_settled(const struct hr_sim *sim, hr_ns more_ns)
{
    const struct hr_sim_loose *loose = &sim->loose;
    hr_ns takes_ns = NOTICES_CUT_NS;
    if (loose->contacts.has_relay) {
        takes_ns = loose->may_have_cut_relay ? RECOVERS_NS : RELAYS_NS;
    } else if (loose->cut_at < loose->relayed_until) {
        takes_ns += HR_LOOSE_QUEUED_NS_MAX;
    }
    return sim->at - loose->cut_at >= takes_ns + more_ns;
}

/* True if the cuts make no region silent to another. */
static bool is_bridged(const struct hr_sim *sim)
{
    return sim->loose.contacts.is_complete && (!sim->loose.may_have_cut_relay || is_settled(sim, 0));
}

static void watch_faults(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    uint8_t cut[HR_SIM_REGIONS_MAX] = {0};
    uint32_t cuts = 0;
    bool has_slow_link = false;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *fault = &sim->schedule->all[sim->active[i]];
        if (is_cut_between_regions(sim, fault)) {
            const uint32_t from = fault->places[0].index, to = fault->places[1].index;
            cut[from] |= (uint8_t)(1U << to);
            cut[to] |= (uint8_t)(fault->strike != HR_STRIKE_CUT_ONE_WAY ? 1U << from : 0);
            cuts++;
            has_slow_link |= is_slow_link(sim, fault);
        } else if (holds_up_reports(fault->strike)) {
            loose->disturbed_at = sim->at;
        }
    }

    /* Beside another cut, a slow link may have no detour, and is then neither up nor down. */
    if (loose->contacts.is_uncertain || (has_slow_link && cuts > 1) || (cuts < loose->cuts && !is_bridged(sim))) {
        loose->disturbed_at = sim->at;
    }
    if (loose->contacts.has_relay && sim->at > loose->cut_at) {
        loose->relayed_until = sim->at + HR_LOOSE_PATH_NS;
    }
    if (cuts > loose->cuts && sim->at > loose->cut_at) {
        loose->may_have_cut_relay = loose->contacts.has_relay;
        loose->cut_at = sim->at;
    }
    if (cuts != loose->cuts) {
        loose->contacts = hr_contacts_of(sim->options->shape.regions, cut);
    }
    loose->cuts = cuts;
}

static void watch_links(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    struct hr_loose_condition *condition = &loose->condition;
    watch_faults(sim);
    const bool has_recovered = sim->at - loose->disturbed_at >= RECOVERS_NS;
    if (!has_recovered || !is_settled(sim, 0)) {
        condition->links = HR_LOOSE_UNRELIABLE;
    } else {
        condition->links = loose->contacts.is_complete ? HR_LOOSE_CONNECTED : HR_LOOSE_CUT;
    }
    if (condition->links != HR_LOOSE_CONNECTED) {
        loose->outage_at = sim->at;
    }

    const bool has_only_stops = sim->at > RECOVERS_NS && sim->ops == NULL && hr_sim_has_only_stops(sim) &&
                                !sim->ledger.conditions[sim->options->shape.regions].may_be_apart;
    condition->is_in_contact = has_only_stops || (has_recovered && is_bridged(sim));
    condition->is_relayed = sim->at < loose->relayed_until;
    /* An operator's new weights may not be adopted during a cut. */
    condition->has_sides = condition->links == HR_LOOSE_CUT && sim->ops == NULL && is_settled(sim, AGREES_ON_SIDES_NS);
    memcpy(condition->sides, loose->contacts.sides, sizeof(condition->sides));
}

static void watch_region(struct hr_sim *sim, uint32_t index)
{
    struct hr_sim_loose *loose = &sim->loose;
    struct hr_sim_loose_region *region = &loose->regions[index];
    const struct hr_bounds_marks marks = hr_sim_marks(sim, index);
    bool is_wide, has_failed_over = marks.moves != region->marks.moves;
    uint32_t faults = hr_sim_faults_of(sim, index, &is_wide);
    if (has_failed_over || !hr_sim_region_runs(sim, index) || marks.shifts != region->marks.shifts) {
        loose->disturbed_at = sim->at;
    }
    region->is_wide |= is_wide || (region->had_fault && faults > region->faults);
    region->had_fault |= faults > 0;
    region->faults = faults;
    region->marks = marks;
    loose->condition.failovers += has_failed_over && region->had_fault;
    loose->condition.may_lose_all |= has_failed_over && region->is_wide;
}

/* A region's time may be behind until a correction of its clocks has been confirmed by other regions. */
static void watch_clocks(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    hr_ns least_step_ns = INT64_MAX;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        least_step_ns = hr_min(least_step_ns, hr_sim_followed_step(sim, &sim->members[i]));
    }
    if (least_step_ns <= loose->step_ns || sim->at - hr_max(loose->step_at, loose->outage_at) >= FOLLOWS_NS) {
        loose->step_ns = least_step_ns;
        loose->step_at = sim->at;
    }

    struct hr_loose_condition *condition = &loose->condition;
    condition->clock_min = INT64_MAX;
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        const hr_ns steady = hr_sim_now(sim, member).steady, wall = hr_sim_unstepped_wall(sim, member);
        condition->clock_min =
            hr_min(condition->clock_min, hr_min(steady, wall + loose->step_ns - hr_sim_stepped_lag_ns(sim, member)));
        condition->clock_max = hr_max(condition->clock_max, hr_max(steady, wall + hr_sim_followed_step(sim, member)));
    }
}

static bool has_formed(const struct hr_sim *sim)
{
    bool has = true;
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        has &= member->is_held || (member->merges == 0 && hr_sim_node_is_ready(&member->node, hr_sim_now(sim, member)));
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        has &= !sim->loose.regions[i].marks.is_apart;
    }
    return has;
}

void hr_sim_loose_watch(struct hr_sim *sim)
{
    struct hr_sim_loose *loose = &sim->loose;
    if (loose->checker == NULL) {
        return;
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        watch_region(sim, i);
    }
    watch_links(sim);
    watch_clocks(sim);
    /* Regions that have formed before the first fault have lost nothing, although their links count as unreliable. */
    if (loose->condition.may_lose_all && sim->at <= sim->phases.faults_from && sim->active_count == 0 &&
        has_formed(sim)) {
        loose->condition.may_lose_all = false;
    }
    if (loose->condition.links == HR_LOOSE_CONNECTED) {
        loose->condition.failovers = 0;
        loose->condition.may_lose_all = false;
        for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
            loose->regions[i].had_fault = loose->regions[i].is_wide = false;
        }
    }
    hr_loose_checker_update(loose->checker, &loose->condition, sim->at);
}

void hr_sim_loose_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    if (sim->loose.checker != NULL) {
        hr_sim_loose_watch(sim);
        enum hr_err err = hr_loose_checker_note(sim->loose.checker, event, query, &sim->told);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
}

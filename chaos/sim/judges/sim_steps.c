/* Finds the steps of wall clocks that a region's time may have followed (region/ownership/clocks.h). Through all other
 * steps the checkers go by the true time. */
#include "chaos/sim/judges/sim_steps.h"

#include "base/minmax.h"
#include "chaos/sim/state/sim_procedures.h"

#define HELD_NS (10 * HR_NS_PER_S) /* a larger step of a region's time waits for other regions */
#define TRANSIT_NS HR_NS_PER_S     /* by which a clock seems to be behind when its reading arrives */
#define DRIFT_PART 1000            /* no two clocks drift apart faster */

static void widen(struct hr_sim_step_range *range, hr_ns step_ns)
{
    range->min_ns = hr_min(range->min_ns, step_ns);
    range->max_ns = hr_max(range->max_ns, step_ns);
}

/* True if a clock with this step may seem to be within HELD_NS of one whose step is in the range. */
static bool is_near(const struct hr_sim *sim, struct hr_sim_step_range range, hr_ns step_ns)
{
    const hr_ns apart_ns = HELD_NS + TRANSIT_NS + 2 * sim->ledger.clocks.wall_error + sim->at / DRIFT_PART;
    return step_ns >= range.min_ns - apart_ns && step_ns <= range.max_ns + apart_ns;
}

/* A region's clocks agree on a time that one of them has shown, never on one in between. */
static bool may_show(const struct hr_sim *sim, uint32_t region, hr_ns step_ns)
{
    const struct hr_sim_step_set *recent = &sim->steps.recent[region];
    for (uint32_t i = 0; i < recent->count; i++) {
        if (is_near(sim, (struct hr_sim_step_range){recent->ns[i], recent->ns[i]}, step_ns)) {
            return true;
        }
    }
    return false;
}

static void remember_step(struct hr_sim_steps *steps, uint32_t region, hr_ns step_ns)
{
    struct hr_sim_step_set *recent = &steps->recent[region];
    for (uint32_t i = 0; i < recent->count; i++) {
        if (recent->ns[i] == step_ns) {
            return;
        }
    }
    if (recent->count < HR_SIM_RECENT_STEPS_MAX) {
        recent->ns[recent->count++] = step_ns;
    } else {
        steps->is_time_lost = true;
    }
}

static struct hr_sim_member *first_of(const struct hr_sim *sim, uint32_t region)
{
    return sim->members + (size_t)region * sim->options->shape.nodes;
}

/* Returns how many of the region's clocks are stepped, or are remembered so. */
static uint32_t note_steps(struct hr_sim *sim, uint32_t region)
{
    uint32_t stepped = 0;
    for (struct hr_sim_member *member = first_of(sim, region); member < first_of(sim, region + 1); member++) {
        if (member->stepped_ns != 0) {
            member->stepped_until = sim->at + HR_SIM_CLOCK_REMEMBERED_NS;
        }
        stepped += sim->at < member->stepped_until;
        remember_step(&sim->steps, region, member->stepped_ns);
        widen(&sim->steps.all, member->stepped_ns);
    }
    if (stepped == 0) {
        sim->steps.recent[region].count = 0;
    }
    return stepped;
}

static uint32_t count_running(const struct hr_sim *sim, uint32_t region)
{
    uint32_t running = 0;
    for (const struct hr_sim_member *member = first_of(sim, region); member < first_of(sim, region + 1); member++) {
        running += hr_sim_node_is_up(&member->node);
    }
    return running;
}

/* True if half of the running nodes have yet to learn the region's time, so that they may take it from their clocks. */
static bool is_starting(struct hr_sim *sim, uint32_t region)
{
    uint32_t serving = 0, uninformed = 0;
    for (const struct hr_sim_member *member = first_of(sim, region); member < first_of(sim, region + 1); member++) {
        serving += hr_sim_is_serving(member);
    }
    for (struct hr_sim_member *member = first_of(sim, region); member < first_of(sim, region + 1); member++) {
        if (serving > 1 && hr_sim_is_serving(member)) {
            member->informed_boot = member->node.boots;
        }
        uninformed += hr_sim_node_is_up(&member->node) && member->informed_boot != member->node.boots;
    }
    return uninformed > 0 && 2 * uninformed >= count_running(sim, region);
}

/* Most clocks of the region are stepped. Its time follows this step if it is small, or if another region may show it.
 */
static void weigh_step(struct hr_sim *sim, uint32_t region, hr_ns step_ns)
{
    struct hr_sim_steps *steps = &sim->steps;
    if (is_near(sim, steps->followed, step_ns)) {
        widen(&steps->followed, step_ns);
        return;
    }
    for (uint32_t other = 0; other < sim->options->shape.regions; other++) {
        steps->is_time_lost |= other != region && may_show(sim, other, step_ns);
    }
}

static void weigh_region(struct hr_sim *sim, uint32_t region, uint32_t stepped)
{
    struct hr_sim_steps *steps = &sim->steps;
    const bool starts_wrong = is_starting(sim, region) && stepped > 0;
    const bool has_majority = stepped > 1 && 2 * stepped > count_running(sim, region);
    if (starts_wrong || (has_majority && steps->was_alone)) {
        steps->is_time_lost = true;
    } else if (has_majority) {
        for (uint32_t i = 0; i < steps->recent[region].count; i++) {
            weigh_step(sim, region, steps->recent[region].ns[i]);
        }
    }
}

void hr_sim_watch_steps(struct hr_sim *sim)
{
    uint32_t stepped[HR_SIM_REGIONS_MAX] = {0}, regions = 0;
    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        stepped[region] = note_steps(sim, region);
        regions += hr_sim_region_runs(sim, region);
    }
    sim->steps.was_alone |= regions < 2;

    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        weigh_region(sim, region, stepped[region]);
    }
    if (sim->steps.is_time_lost) {
        sim->steps.followed = sim->steps.all;
    }
}

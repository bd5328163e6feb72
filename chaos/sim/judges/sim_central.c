/* Passes the simulated clients' decisions to the central limiter. */
#include "chaos/sim/judges/sim_central.h"

#include "chaos/sim/state/sim_query.h"

#define COUNTERS_MIN 500000 /* leases and blocks of logs get a sixteenth of it */

static void mark_unmodelled(const struct hr_sim *sim)
{
    const struct hr_key_space *space = sim->universe;
    for (const struct hr_shape *shape = space->shapes; shape < space->shapes + space->shape_count; shape++) {
        for (uint32_t i = 0; i < shape->unmodelled_count; i++) {
            uint32_t variant = shape->touches[shape->touch_count + i].limit, limit = 0;
            while (!hr_span_equal(sim->options->limits->limits[limit].name, space->limits->limits[variant].name)) {
                limit++;
            }
            sim->outcome->central.limits[limit].has_no_model = true;
        }
    }
}

struct hr_central *hr_sim_central_new(const struct hr_sim *sim)
{
    struct hr_problem problem; /* the caller reports a lack of memory, which is all that can fail */
    const struct hr_central_config config = {
        .limits = sim->options->limits,
        .regions = sim->options->shape.regions,
        .is_standalone = sim->bounds == NULL,
        .counters_max = COUNTERS_MIN + 2 * sim->options->shape.regions * sim->universe->counter_count,
        .timing = {sim->options->lasts_ns, sim->phases.faults_from, sim->phases.healed_from},
    };
    struct hr_central *central = hr_central_new(&config, &sim->outcome->central, &problem);
    if (central != NULL) {
        mark_unmodelled(sim);
    }
    return central;
}

/* A cluster is compared in true time. A standalone node has only its own clock to define windows and periods. */
static struct hr_central_event event_of(const struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_sim_member *member = &sim->members[ask->node];
    hr_ns now = hr_sim_epoch(sim) + sim->at;
    return (struct hr_central_event){member->region, sim->at,
                                     sim->bounds != NULL ? (struct hr_now){now, {now}} : hr_sim_now(sim, member)};
}

/* Where the ledger knows a counter only within bounds, a difference may come from what lies between them. */
static void check_central(struct hr_sim *sim, struct hr_central_verdict central, bool is_exact)
{
    bool is_same = central.is_allowed == sim->told.allowed;
    if (hr_checker_skip(sim->checker, HR_CHECK_CENTRAL,
                        !central.is_comparable ? HR_EXCUSE_OTHER_HISTORY
                                               : hr_excuse_if(!is_same && !is_exact, HR_EXCUSE_UNCERTAIN_COUNT))) {
        return;
    }
    hr_checker_note(sim->checker, HR_CHECK_CENTRAL, is_same, sim->at, "a request that a central limiter %s was %s%.*s",
                    central.is_allowed ? "admits" : "denies", sim->told.allowed ? "admitted" : "denied by ",
                    (int)sim->told.decided_by.bytes, sim->told.decided_by.at);
}

void hr_sim_compare(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_ledger_finding *finding)
{
    const struct hr_request request = hr_params_request(sim->universe->shapes[ask->shape].unpacked, 0);
    const struct hr_central_verdict central = hr_central_compare(sim->central, event_of(sim, ask), request, &sim->told);
    if (hr_phase_at(sim->outcome->central.timing, sim->at) != HR_PHASE_FAULTS) {
        check_central(sim, central, finding->is_exact);
    }
    finding->is_judged |= central.is_confirmed;
    if (sim->err == HR_OK) {
        sim->err = sim->load.player.err;
    }
}

void hr_sim_compare_unanswered(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_request request = hr_params_request(sim->universe->shapes[ask->shape].unpacked, 0);
    hr_central_note_unanswered(sim->central, event_of(sim, ask), request, 1);
}

void hr_sim_compare_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    struct hr_params params;
    hr_sim_adjustment_params(sim, ask, &params);
    hr_central_adjust(sim->central, event_of(sim, ask), hr_params_request(&params, 0),
                      (struct hr_adjustment){.kind = ask->adjusts, .status = ask->status});
}

void hr_sim_compare_release(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    hr_central_release(sim->central, event_of(sim, ask), ask->lease);
}

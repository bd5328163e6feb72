/* The fault `starve` on real processes: SIGSTOP and SIGCONT for the pauses of chaos/world/starve.h. */
#include <signal.h>

#include "base/minmax.h"
#include "chaos/live/run.h"

/* The same for each run of a scenario. */
void hr_run_starve_begin(struct hr_run *run, const struct hr_strike_plan *strike, uint32_t region)
{
    struct hr_run_starve *starve = &run->starves[strike->fault];
    starve->region = region;
    starve->turns = hr_starve_begin(strike->fault, run->scenario.nodes_each, strike->at, run->scenario.lasts);
    starve->has_next = hr_starve_next(&starve->turns, &starve->next);
}

void hr_run_starve_end(struct hr_run *run, const struct hr_strike_plan *strike)
{
    run->starves[strike->fault].has_next = false;
}

/* A node that is down, stops, or is paused by another fault is left alone. */
static void pause_node(struct hr_run *run, const struct hr_run_starve *starve)
{
    uint32_t rank = 0;
    for (uint32_t node = 0; node < run->local.plan.node_count; node++) {
        bool is_meant = run->local.plan.nodes[node].region == starve->region && rank++ == starve->next.node;
        if (is_meant && !run->is_paused[node] && !run->local.nodes[node].is_ending) {
            hr_local_signal_node(&run->local, node, SIGSTOP);
            run->starved_until[node] = hr_max(run->starved_until[node], starve->next.until);
        }
    }
}

/* These two return when they are due again. A pause that has passed meanwhile is left out. */
static hr_ns begin_pauses(struct hr_run *run, hr_ns now)
{
    hr_ns due = INT64_MAX;
    for (struct hr_run_starve *starve = run->starves; starve < run->starves + run->scenario.fault_count; starve++) {
        for (; starve->has_next && starve->next.from <= now;
             starve->has_next = hr_starve_next(&starve->turns, &starve->next)) {
            if (starve->next.until > now) {
                pause_node(run, starve);
            }
        }
        if (starve->has_next) {
            due = hr_min(due, starve->next.from);
        }
    }
    return due;
}

static hr_ns end_pauses(struct hr_run *run, hr_ns now)
{
    hr_ns due = INT64_MAX;
    for (uint32_t node = 0; node < run->local.plan.node_count; node++) {
        if (run->starved_until[node] > now) {
            due = hr_min(due, run->starved_until[node]);
        } else if (run->starved_until[node] > 0) {
            hr_local_signal_node(&run->local, node, SIGCONT);
            run->starved_until[node] = 0;
        }
    }
    return due;
}

bool hr_run_starve_until(struct hr_run *run, hr_ns until)
{
    hr_ns now = hr_run_load_elapsed(run->load);
    for (; now < until && !run->local.is_stopping; now = hr_run_load_elapsed(run->load)) {
        hr_ns begins = begin_pauses(run, now), ends = end_pauses(run, now);
        (void)hr_local_wait(&run->local, hr_min(hr_min(begins, ends), until) - now); /* it sets is_stopping */
    }
    (void)end_pauses(run, INT64_MAX); /* none is left */
    return run->local.is_stopping;
}

/* Translates a schedule of the simulator into a scenario's list of faults, which the scenario's reader then checks. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/live/run.h"
#include "chaos/sim/sim.h"
#include "node/text/file_bytes.h"

#define SCHEDULE_BYTES_MAX (4U << 20)

struct translator {
    struct hr_scenario *scenario;
    struct hr_sim_shape shape;
    FILE *out;
};

/* False: real nodes have no such fault. */
static bool print_deed(const struct translator *t, const struct hr_striking *line, const char *place, const char *peer)
{
    const char *name = hr_strike_forms[line->strike].name;
    switch ((int)line->strike) {
    case HR_STRIKE_CRASH:
    case HR_STRIKE_STOP:
    case HR_STRIKE_PAUSE:
    case HR_STRIKE_STARVE:
        return fprintf(t->out, "%s: '%s'", name, place) > 0;
    case HR_STRIKE_CUT:
    case HR_STRIKE_CUT_ONE_WAY:
        return fprintf(t->out, "%s: '%s %s'", name, place, peer) > 0;
    case HR_STRIKE_STEP_WALL:
        return fprintf(t->out, "step-wall: '%s %" PRId64 "ms'", place, line->number) > 0;
    case HR_STRIKE_DRIFT:
        return fprintf(t->out, "clock: {node: '%s', drift: %" PRId64 "ppm}", place, line->number) > 0;
    case HR_STRIKE_DISK_SLOW:
        return fprintf(t->out, "slow: {node: '%s', sync: %" PRId64 "ms}", place, line->number) > 0;
    case HR_STRIKE_DISK_HANG:
        return fprintf(t->out, "slow: {node: '%s', sync: 1h}", place) > 0;
    case HR_STRIKE_DISK_FULL:
        return fprintf(t->out, "fill: '%s'", place) > 0;
    case HR_STRIKE_OVERLOAD:
        return fprintf(t->out, "flood: '%s'", place) > 0;
    case HR_STRIKE_LOSS:
        return fprintf(t->out, "loss: %" PRId64 ".%04" PRId64 "%%", line->number / 10000, line->number % 10000) > 0;
    case HR_STRIKE_DELAY:
        return fprintf(t->out, "delay: %" PRId64 "ms",
                       line->number + hr_run_delay_of(t->scenario->delay) / HR_NS_PER_MS) > 0;
    case HR_STRIKE_NARROW:
        return fprintf(t->out, "bandwidth: %" PRId64 "kbit/s", (line->number + 124) / 125) > 0;
    default:
        return false;
    }
}

/* Links within a region lead through no relay. */
static bool is_within_region(const struct hr_striking *line)
{
    const struct hr_sim_place *places = line->places;
    return places[0].kind == HR_SIM_PLACE_NODE || places[1].kind == HR_SIM_PLACE_NODE ||
           (places[0].kind == HR_SIM_PLACE_REGION && places[1].kind == HR_SIM_PLACE_REGION &&
            places[0].index == places[1].index);
}

/* Returns NULL, or the words that say which form of the fault is only simulated. */
static const char *print_line(const struct translator *t, const struct hr_striking *line)
{
    char place[HR_SIM_PLACE_BYTES_MAX], peer[HR_SIM_PLACE_BYTES_MAX] = "";
    bool is_of_all = line->places[0].kind == HR_SIM_PLACE_ALL, is_of_links = hr_strike_forms[line->strike].places == 2;
    bool is_cut = line->strike == HR_STRIKE_CUT || line->strike == HR_STRIKE_CUT_ONE_WAY;
    if (hr_striking_has_trigger(line)) {
        return " on a transfer";
    }
    if (is_of_links && is_within_region(line)) {
        return " for single nodes or within a region";
    }
    if (line->places[1].kind == HR_SIM_PLACE_REGION) {
        hr_sim_place_print(line->places[1], t->shape, peer);
    }
    t->scenario->has_widened_faults |= is_of_links && !is_cut && t->shape.regions > 2;

    for (uint32_t i = 0; i < (is_of_all ? t->shape.regions : 1); i++) {
        if (is_of_all && peer[0] != '\0' && line->places[1].index == i) {
            continue;
        }
        hr_sim_place_print(is_of_all ? (struct hr_sim_place){HR_SIM_PLACE_REGION, i} : line->places[0], t->shape,
                           place);
        (void)fprintf(t->out, "{at: %" PRId64 "ms, for: %" PRId64 "ms, ", line->from / HR_NS_PER_MS,
                      hr_max((line->until - line->from) / HR_NS_PER_MS, INT64_C(1))); /* 0 would mean: to the end */
        if (!print_deed(t, line, place, peer)) {
            return "";
        }
        (void)fputs("},\n", t->out);
    }
    return NULL;
}

static bool print_list(const struct translator *t, const struct hr_schedule *schedule, struct hr_problem *problem)
{
    (void)fputc('[', t->out);
    for (uint32_t i = 0; i < schedule->count; i++) {
        const char *form = print_line(t, &schedule->all[i]);
        if (form != NULL) {
            hr_problem_what(problem, "run cannot inject %s%s: it is only simulated, by headroom-chaos sim --schedule",
                            hr_strike_forms[schedule->all[i].strike].name, form);
            return false;
        }
    }
    (void)fputc(']', t->out);
    return true;
}

static bool translate(struct hr_scenario *scenario, struct hr_sim_shape shape, const struct hr_schedule *schedule,
                      struct hr_problem *problem)
{
    struct hr_file_bytes list = {NULL, 0};
    const struct translator t = {scenario, shape, open_memstream(&list.at, &list.bytes)};
    hr_problem_what(problem, "no memory");
    if (t.out == NULL) {
        return false;
    }
    bool is_good = print_list(&t, schedule, problem);
    is_good = fclose(t.out) == 0 && is_good &&
              hr_scenario_set_faults(scenario, (struct hr_span){list.at, list.bytes}, problem);
    free(list.at);
    return is_good;
}

bool hr_scenario_load_schedule(struct hr_scenario *scenario, const char *path, uint32_t regions, hr_ns *ret_end,
                               struct hr_problem *ret_problem)
{
    const struct hr_sim_shape shape = {regions, scenario->nodes_each};
    struct hr_file_bytes text = {NULL, 0};
    struct hr_schedule schedule = {0};
    bool is_good = hr_file_read(path, SCHEDULE_BYTES_MAX, &text, ret_problem) &&
                   hr_schedule_parse(&schedule, (struct hr_span){text.at, text.bytes}, path, shape, ret_problem);
    if (is_good) {
        is_good = translate(scenario, shape, &schedule, ret_problem);
        hr_problem_where(ret_problem, "%s", path);
        *ret_end = schedule.count > 0 ? hr_sim_phases_of(&schedule).healed_from : 0;
    }
    hr_schedule_deinit(&schedule);
    free(text.at);
    return is_good;
}

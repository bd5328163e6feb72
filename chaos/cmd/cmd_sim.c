#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/defect.h"
#include "chaos/check/customers.h"
#include "chaos/cmd/cmd_chaos.h"
#include "chaos/report/page.h"
#include "chaos/report/sim_text.h"
#include "chaos/sim/plan/limits_builtin.h"
#include "chaos/sim/plan/region_faults.h"
#include "chaos/sim/plan/transfer_faults.h"
#include "chaos/sim/shrink.h"
#include "chaos/world/random.h"
#include "node/net/clock.h"
#include "node/text/file_bytes.h"
#include "node/text/time_text.h"

#define SCHEDULE_BYTES_MAX (4U << 20)
#define LASTS_DEFAULT_NS (300 * HR_NS_PER_S)

static const struct hr_help help = {
    .before = "usage: headroom-chaos sim [OPTION...]\n"
              "\n"
              "Simulates a cluster in virtual time, injects faults, checks every answer against the invariants\n"
              "and compares it with a central limiter. The same options always give the same output. A run lasts\n"
              "300s by default, and 20s at least. The seed chooses the regions and nodes unless they are given.\n",
    .after = "Exit status: 0 every invariant held, 1 one was violated, 2 wrong usage or invalid input.\n",
};

#define ROUTE_DRAWN 101
#define FITTED_RPS_DEFAULT 2000
#define SILENT_NS (2 * HR_SIM_TRAFFIC_FROM_NS) /* clients fall silent as long before the end as they start late */

enum workload { UNCHOSEN, FITTED, MIXED, CUSTOMERS, MOVING, RECORDED };
static const char *const workloads[RECORDED + 1] = {
    [FITTED] = "fitted", [MIXED] = "mixed", [CUSTOMERS] = "customers", [MOVING] = "moving"};

enum clocks { DRAWN, RIGHT, WRONG };

/* The limits of a run without --limits. */
enum { REGIONAL, STRICT, LOOSE, POLICY, QUOTAS };
static const struct {
    const char *option, *name;
    const struct hr_span *text;
} builtins[] = {
    [REGIONAL] = {NULL, "built in", &hr_limits_builtin},
    [STRICT] = {"--caps", "built in, with global caps", &hr_limits_builtin_caps},
    [LOOSE] = {"--loose", "built in, with loose caps", &hr_limits_builtin_loose},
    [POLICY] = {"--policy", "built in, with a policy", &hr_limits_builtin_policy},
    [QUOTAS] = {"--quotas", "built in, with long quotas", &hr_limits_builtin_quotas},
};

/* 0 where it was not given, but for route. */
struct wishes {
    struct hr_chaos_options shared;
    uint64_t seed, seeds;
    uint64_t regions, rps, keys, workers;
    bool has_all_ids;
    uint64_t route; /* ROUTE_DRAWN where it was not given */
    uint64_t flush_ns;
    hr_ns start_ns;
    uint64_t strikes;
    bool has_region_faults, has_transfer_faults, has_slow_links; /* --faults names them */
    const char *schedule_path;
    int builtin; /* an index into builtins */
    enum workload workload;
    enum clocks clocks;
    enum hr_layout layout;
    bool no_shrink, has_operator, has_plain_load;
    const char *faults; /* as given */
};

static bool has_customers(const struct wishes *wishes)
{
    return wishes->workload == CUSTOMERS || wishes->workload == MOVING;
}

struct run {
    struct wishes wishes;
    struct hr_limits_file *limits;
    struct hr_file_bytes schedule_text; /* at NULL: the seed draws it */
    struct hr_local_plan names;         /* of the regions */
    struct hr_traffic traffic;
    struct hr_comparisons sum;
    struct hr_bill_tally usage;
    uint64_t passed, failed, incomplete, unanswered;
    uint64_t checked[HR_CHECK_COUNT];
    uint64_t strikes[HR_STRIKE_COUNT];
    hr_ns simulated_ns;
    struct hr_problem problem;
};

/* --- options --- */

static bool parse_hours(const char *text, void *lasts_ns)
{
    const uint64_t hour_ns = 3600 * (uint64_t)HR_NS_PER_S;
    uint64_t hours = 0;
    bool is_valid = hr_option_number(text, 1, (uint64_t)HR_SIM_NS_MAX / hour_ns, &hours);
    *(uint64_t *)lasts_ns = hours * hour_ns;
    return is_valid;
}

static bool parse_workload(const char *text, void *to)
{
    for (enum workload workload = FITTED; workload <= MOVING; workload++) {
        if (strcmp(text, workloads[workload]) == 0) {
            *(enum workload *)to = workload;
            return true;
        }
    }
    return false;
}

static bool parse_clocks(const char *text, void *to)
{
    *(enum clocks *)to = strcmp(text, "right") == 0 ? RIGHT : WRONG;
    return strcmp(text, "right") == 0 || strcmp(text, "wrong") == 0;
}

static bool parse_route(const char *text, void *percent)
{
    uint32_t ppm = 0;
    if (hr_percent_parse(hr_span_of(text), &ppm) != HR_OK) {
        return hr_option_number(text, 0, 100, percent);
    }
    *(uint64_t *)percent = ppm / 10000;
    return ppm % 10000 == 0;
}

/* A date alone means its midnight in UTC. */
static bool parse_start(const char *text, void *start_ns)
{
    char midnight[sizeof("2026-01-31T00:00:00Z")];
    int64_t unix_us = 0;
    if (strlen(text) == strlen("2026-01-31")) {
        (void)snprintf(midnight, sizeof(midnight), "%.10sT00:00:00Z", text);
        text = midnight;
    }
    if (!hr_instant_parse(hr_span_of(text), &unix_us)) {
        return false;
    }
    const hr_ns at = unix_us / 1000 * HR_NS_PER_MS; /* as exact as the command that repeats the run */
    *(hr_ns *)start_ns = at;
    return at >= HR_SIM_START_NS_MIN && at < HR_SIM_START_NS_MAX;
}

static bool parse_faults(const char *text, void *to)
{
    struct wishes *wishes = to;
    wishes->faults = text;
    wishes->strikes = 0;
    wishes->has_region_faults = wishes->has_transfer_faults = wishes->has_slow_links = false;
    if (strcmp(text, "none") == 0) {
        return true;
    }
    while (*text != '\0') {
        size_t bytes = strcspn(text, ",");
        const struct hr_span name = {text, bytes};
        enum hr_sim_fault_kind strike;
        if (hr_span_equal(name, HR_SPAN(HR_REGION_FAULTS_NAME))) {
            wishes->has_region_faults = true;
        } else if (hr_span_equal(name, HR_SPAN(HR_TRANSFER_FAULTS_NAME))) {
            wishes->has_transfer_faults = true;
        } else if (hr_span_equal(name, HR_SPAN(HR_SLOW_LINKS_NAME))) {
            wishes->has_slow_links = true;
        } else if (hr_strike_find(name, &strike)) {
            wishes->strikes |= HR_STRIKE_BIT(strike);
        } else {
            return false;
        }
        text += bytes + (text[bytes] == ',');
    }
    return true;
}

#ifdef HEADROOM_DEFECTS
static bool parse_defect(const char *text, void *unused)
{
    (void)unused;
    return hr_defect_choose(text);
}
#endif

/* --keys selects the mixed workload, so that the commands which earlier releases printed give the same runs. */
static enum workload choose_workload(const struct wishes *wishes)
{
    if (wishes->shared.requests_path != NULL) {
        return RECORDED;
    }
    bool fits = wishes->shared.limits_path != NULL && wishes->keys == 0;
    return wishes->workload != UNCHOSEN ? wishes->workload : fits ? FITTED : MIXED;
}

/* These two return an exit status. */
static int complete(struct wishes *wishes)
{
    struct hr_chaos_options *shared = &wishes->shared;
    if (shared->requests_path != NULL && (wishes->workload != UNCHOSEN || wishes->rps != 0 || wishes->keys != 0)) {
        return hr_cmd_usage("--requests replaces --workload, --rps and --keys");
    }
    wishes->workload = choose_workload(wishes);
    if (wishes->workload == FITTED && wishes->keys != 0) {
        return hr_cmd_usage("the fitted workload chooses its own keys: leave out --keys");
    }
    if (shared->lasts_ns == 0) {
        shared->lasts_ns = LASTS_DEFAULT_NS;
    }
    if (shared->lasts_ns < HR_SIM_NS_MIN) {
        return hr_cmd_usage("--lasts must be a time from 20s to 366d");
    }
    if (has_customers(wishes) && wishes->keys != 0 &&
        (wishes->keys < HR_CUSTOMERS_MIN || wishes->keys > HR_SIM_CUSTOMERS_MAX)) {
        return hr_cmd_usage("--keys must be %d to %d for the customer workload", HR_CUSTOMERS_MIN,
                            HR_SIM_CUSTOMERS_MAX);
    }
    if (wishes->has_operator && (wishes->strikes & HR_ANY_ACTION_MASK) == 0) {
        wishes->strikes |= HR_ACTION_MASK;
    }
    wishes->has_operator = (wishes->strikes & HR_ANY_ACTION_MASK) != 0;
    if (wishes->has_operator && shared->cluster.nodes_each == 1) {
        return hr_cmd_usage("operator actions need --nodes 2 or more");
    }
    if (wishes->has_transfer_faults &&
        (shared->cluster.nodes_each == 1 || shared->lasts_ns < HR_TRANSFER_FAULTS_RUN_NS_MIN)) {
        return hr_cmd_usage("--faults " HR_TRANSFER_FAULTS_NAME " needs --nodes 2 or more, and --lasts 50s or more");
    }
    const bool needs_regions = wishes->has_region_faults || wishes->has_slow_links;
    const char *name = wishes->has_region_faults ? HR_REGION_FAULTS_NAME : HR_SLOW_LINKS_NAME;
    if (needs_regions && shared->cluster.nodes_each == 1) {
        return hr_cmd_usage("--faults %s needs --nodes 2 or more", name);
    }
    if (needs_regions && shared->cluster.regions[0] != '\0' && strchr(shared->cluster.regions, ',') == NULL) {
        return hr_cmd_usage("--faults %s needs --regions 2 or more", name);
    }
    return HR_EXIT_DONE;
}

static int parse(int argc, char **argv, struct wishes *wishes)
{
    const struct hr_option options[] = {
        {"seed", "N", "the first seed (default 1)", .number = &wishes->seed, .max = UINT64_MAX},
        {"seeds", "N", "number of consecutive seeds to run (default 1)", .number = &wishes->seeds, .min = 1,
         .max = UINT32_MAX},
        {"hours", "H", "the same as --lasts, in hours", .parse = parse_hours, .to = &wishes->shared.lasts_ns,
         .must = "be a whole number from 1 to 100000"},
        {"caps", NULL, "use built-in limits with strict global caps", .choice = &wishes->builtin, .chosen = STRICT},
        {"loose", NULL, "use built-in limits with loose global caps", .choice = &wishes->builtin, .chosen = LOOSE},
        {"policy", NULL, "use built-in limits with rules, costs, overrides and penalties", .choice = &wishes->builtin,
         .chosen = POLICY},
        {"quotas", NULL, "use built-in limits with regional, loose and strict quotas", .choice = &wishes->builtin,
         .chosen = QUOTAS},
        {"workload", "NAME",
         "fitted (default with --limits): honest and abusive keys\n"
         "mixed (default otherwise, or with --keys): any key anywhere, varying costs\n"
         "customers: 90 % stay in one region, 8 % roam, 2 % abuse all regions\n"
         "moving: the same, but they leave a region that is down or cut off",
         .parse = parse_workload, .to = &wishes->workload, .must = "be fitted, mixed, customers or moving"},
        {"workers", "N", "workers per node, 1 to 8 (default 1)", .number = &wishes->workers, .min = 1,
         .max = HR_SIM_WORKERS_MAX},
        {"layout", "NAME", "cluster.layout: spread (default) or single-owner", .parse = hr_layout_parse,
         .to = &wishes->layout, .must = HR_LAYOUT_MUST},
        {"schedule", "FILE", "inject the faults in FILE instead of random ones", .text = &wishes->schedule_path},
        {"faults", "LIST",
         "inject only these kinds of faults, such as cut,crash; or none\n" HR_REGION_FAULTS_NAME
         ": cuts of one link between regions, and long clock steps\n" HR_TRANSFER_FAULTS_NAME
         ": faults inside hand-overs, merges and copies\n" HR_SLOW_LINKS_NAME
         ": one link between regions takes 0.6 to 4 s each way",
         .parse = parse_faults, .to = wishes,
         .must = "be none, or faults from headroom-chaos list with commas between them"},
        {"operator", NULL, "add operator actions: those that --faults names, or else all kinds",
         .flag = &wishes->has_operator},
        {"unit-costs", NULL, "fitted workload: raise no cost for a large limit, and time no key for the faults",
         .flag = &wishes->has_plain_load},
        {"st", "TIME", "", .parse = parse_start, .to = &wishes->start_ns, .must = "be a date or a time"}, /* released */
        {"no-shrink", NULL, "do not minimise the fault schedule of a failed run", .flag = &wishes->no_shrink},
#ifdef HEADROOM_DEFECTS
        {"defect", "NAME", "put this defect into every node", .parse = parse_defect,
         .must = "be a defect from headroom-chaos list"},
#endif
        {"ids", NULL, "give every check an id, as the client libraries do; else one in 16",
         .flag = &wishes->has_all_ids},
        {"rps", "N", "requests per second, over all regions; for the fitted workload the most (default 2000)",
         .number = &wishes->rps, .min = 1, .max = HR_SIM_RPS_MAX, .heading = "Chosen by the seed unless given:"},
        {"keys", "N", "distinct values of each key attribute; or customers, 50 to 100000", .number = &wishes->keys,
         .min = 1, .max = HR_SIM_KEYS_MAX},
        {"flush", "D", "the nodes' flush interval", .period = &wishes->flush_ns, .must = "be a time from 1ms to 366d"},
        {"route", "PERCENT", "share of requests sent straight to the counter's last known owner", .parse = parse_route,
         .to = &wishes->route, .must = "be a whole percentage from 0% to 100%"},
        {"clocks", "right|wrong", "whether the nodes' clocks agree at the start, or are seconds apart",
         .parse = parse_clocks, .to = &wishes->clocks, .must = "be right or wrong"},
        {"start", "TIME", "when the run begins, such as 2026-01-31T23:59:30Z", .parse = parse_start,
         .to = &wishes->start_ns, .must = "be a date, or a time such as 2026-01-31T23:59:30Z, from 2000 to 2079"},
        {0},
    };
    const struct hr_operands operands = hr_chaos_parse(argc, argv, &help, options, &wishes->shared);
    return operands.count > 0 ? hr_cmd_usage("sim takes options only, not %s", operands.at[0]) : complete(wishes);
}

/* --- one seed --- */

static uint64_t wish_or(uint64_t wish, uint64_t drawn)
{
    return wish != 0 ? wish : drawn;
}

/* What was not asked for is drawn: runs of different seeds differ in kind. Everything is drawn in any case, so that
 * giving one option never changes another. */
static struct hr_sim_options draw_options(const struct run *run, uint64_t seed)
{
    static const uint64_t keys[] = {1, 10, 100, 1000};
    static const uint64_t customers[] = {200, 1000, 5000, 5000};
    static const uint64_t flushes_ms[] = {10, 100, 100, 1000};
    static const uint64_t routes[] = {0, 0, 50, 100};
    const struct wishes *wishes = &run->wishes;
    struct hr_rng rng = hr_random_fork(seed, 8);
    uint64_t regions = 1 + hr_rng_below(&rng, 3), nodes = 1 + hr_rng_below(&rng, 3);
    bool has_traffic = wishes->workload == FITTED || wishes->workload == RECORDED;
    bool needs_regions = has_traffic || wishes->has_region_faults || wishes->has_slow_links;
    regions += needs_regions && regions == 1; /* global limits are shared only between regions of two nodes */
    nodes += (wishes->has_operator || wishes->has_transfer_faults || needs_regions) && nodes == 1;
    uint64_t rps = 50 + hr_rng_below(&rng, 1000);
    uint64_t key_count = (has_customers(wishes) ? customers : keys)[hr_rng_below(&rng, 4)];
    uint64_t flush_ns = flushes_ms[hr_rng_below(&rng, 4)] * (uint64_t)HR_NS_PER_MS;
    uint64_t route = routes[hr_rng_below(&rng, 4)];
    /* A user's verdict must not show clock errors that no fault names. */
    bool has_right_clocks = hr_rng_chance(&rng, 1, 2) || has_traffic;
    return (struct hr_sim_options){
        .seed = seed,
        .shape = {(uint32_t)wish_or(wishes->regions, regions),
                  (uint32_t)wish_or(wishes->shared.cluster.nodes_each, nodes)},
        .lasts_ns = (hr_ns)wishes->shared.lasts_ns,
        .start_ns = wishes->start_ns,
        .rps = (uint32_t)wish_or(wishes->rps, has_traffic ? FITTED_RPS_DEFAULT : rps),
        .keys = (uint32_t)wish_or(wishes->keys, key_count),
        .flush_interval_ns = (hr_ns)wish_or(wishes->flush_ns, flush_ns),
        .workers = (uint32_t)wish_or(wishes->workers, 1),
        .layout = wishes->layout,
        .route_percent = (uint32_t)(wishes->route == ROUTE_DRAWN ? route : wishes->route),
        .limits = run->limits,
        .traffic = has_traffic ? &run->traffic : NULL,
        .has_customers = has_customers(wishes),
        .do_customers_move = wishes->workload == MOVING,
        .has_operator = wishes->has_operator,
        .has_silent_keys = wishes->has_transfer_faults,
        .has_all_ids = wishes->has_all_ids,
        .has_right_clocks = wishes->clocks == DRAWN ? has_right_clocks : wishes->clocks == RIGHT,
    };
}

static bool has_region_faults(const struct wishes *wishes, const struct hr_sim_options *options)
{
    if (wishes->schedule_path != NULL || options->shape.regions == 1 || options->shape.nodes == 1) {
        return false;
    }
    return wishes->faults != NULL ? wishes->has_region_faults : hr_region_faults_are_drawn(options->seed);
}

/* The audit of an operator's run covers only quotas whose period outlasts it. */
static void draw_start(const struct wishes *wishes, struct hr_sim_options *options)
{
    if (options->start_ns == 0 && !options->has_operator && has_region_faults(wishes, options)) {
        options->start_ns = hr_region_faults_start(options->seed, options->lasts_ns);
    }
}

static bool make_schedule(struct run *run, const struct hr_sim_options *options, struct hr_schedule *ret_schedule)
{
    *ret_schedule = (struct hr_schedule){0};
    if (run->schedule_text.at != NULL) {
        return hr_schedule_parse(ret_schedule, (struct hr_span){run->schedule_text.at, run->schedule_text.bytes},
                                 run->wishes.schedule_path, options->shape, &run->problem);
    }
    struct hr_sim_phases phases = hr_sim_phases(options->lasts_ns);
    struct hr_schedule_wish wish = {options->shape, phases.faults_from, phases.healed_from, options->seed,
                                    run->wishes.strikes};
    if (options->has_right_clocks && options->traffic == NULL && run->wishes.faults == NULL) { /* they stay right */
        wish.strikes &= ~(HR_STRIKE_BIT(HR_STRIKE_STEP_WALL) | HR_STRIKE_BIT(HR_STRIKE_DRIFT));
    }
    hr_problem_what(&run->problem, "no memory for a schedule");
    if (hr_schedule_draw(ret_schedule, &wish) != HR_OK || hr_transfer_actions_draw(ret_schedule, &wish) != HR_OK ||
        (run->wishes.has_slow_links && hr_slow_links_draw(ret_schedule, &wish) != HR_OK) ||
        (run->wishes.has_transfer_faults && hr_transfer_faults_draw(ret_schedule, &wish) != HR_OK)) {
        return false;
    }
    if (run->wishes.has_region_faults) {
        wish.strikes |= HR_STRIKE_BIT(HR_STRIKE_STEP_WALL);
    }
    return !has_region_faults(&run->wishes, options) || hr_region_faults_draw(ret_schedule, &wish) == HR_OK;
}

static bool make_traffic(struct run *run, const struct hr_sim_options *options, const struct hr_schedule *schedule)
{
    struct hr_traffic_plan plan = {run->limits, options->lasts_ns - SILENT_NS, options->shape.regions, options->rps,
                                   .seed = options->seed};
    if (run->wishes.workload != FITTED) {
        return true;
    }
    plan.has_unit_costs = run->wishes.has_plain_load;
    if (schedule->count > 0 && !run->wishes.has_plain_load) {
        const struct hr_sim_phases phases = hr_sim_phases_of(schedule);
        plan.faults_from = phases.faults_from - HR_SIM_TRAFFIC_FROM_NS;
        plan.faults_until = phases.healed_from - HR_SIM_TRAFFIC_FROM_NS;
    }
    hr_traffic_deinit(&run->traffic);
    return hr_traffic_fit(&run->traffic, &plan, &run->problem);
}

static void write_command(const struct run *run, const struct hr_sim_options *options,
                          char text[HR_CHAOS_COMMAND_BYTES])
{
    const struct wishes *wishes = &run->wishes;
    char count[16], load[64] = "", usual[HR_REGION_LIST_BYTES];
    (void)snprintf(count, sizeof(count), "%u", options->shape.regions);
    const char *names = wishes->shared.cluster.regions;
    bool has_names = names[0] != '\0' && hr_notation_regions(count, usual) && strcmp(names, usual) != 0;
    bool is_whole = options->lasts_ns % HR_NS_PER_S == 0;
    if (wishes->workload != RECORDED) {
        (void)snprintf(load, sizeof(load), options->traffic != NULL ? " --rps %u" : " --rps %u --keys %u", options->rps,
                       options->keys);
    }
    (void)snprintf(text, HR_CHAOS_COMMAND_BYTES,
                   "headroom-chaos sim --seed %" PRIu64 " --regions %s --nodes %u --lasts %" PRId64
                   "%s%s --flush %" PRId64 "ms --workers %u --route %u",
                   options->seed, has_names ? names : count, options->shape.nodes,
                   options->lasts_ns / (is_whole ? HR_NS_PER_S : HR_NS_PER_MS), is_whole ? "s" : "ms", load,
                   options->flush_interval_ns / HR_NS_PER_MS, options->workers, options->route_percent);
    hr_chaos_append(text, "--clocks ", options->has_right_clocks ? "right" : "wrong");
    if (options->start_ns != 0) {
        char start[HR_INSTANT_TEXT_BYTES];
        hr_instant_text((struct hr_wall){options->start_ns}, start);
        hr_chaos_append(text, "--start ", start);
    }
    hr_chaos_append(text, "--layout ", options->layout != HR_LAYOUT_SPREAD ? hr_layout_name(options->layout) : NULL);
    hr_chaos_append_files(text, &wishes->shared);
    hr_chaos_append(text, "", wishes->shared.limits_path == NULL ? builtins[wishes->builtin].option : NULL);
    hr_chaos_append(text, "--workload ", wishes->workload != MIXED ? workloads[wishes->workload] : NULL);
    hr_chaos_append(text, "--faults ", wishes->faults);
    hr_chaos_append(text, "", options->has_operator ? "--operator" : NULL);
    hr_chaos_append(text, "", options->has_all_ids ? "--ids" : NULL);
    hr_chaos_append(text, "", wishes->has_plain_load ? "--unit-costs" : NULL);
    hr_chaos_append(text, "--schedule ", wishes->schedule_path);
}

static void print_shrunk(const struct hr_sim_options *options, const struct hr_sim_told *told)
{
    struct hr_shrunk shrunk;
    if (hr_shrink(options, told->schedule, told->outcome, &shrunk) == HR_OK) {
        (void)printf("\n# %s, violated at %" PRId64
                     " ms by %u faults, found in %u runs; to reproduce, save this as FILE and run\n",
                     hr_check_forms[told->outcome->first].name, shrunk.violated_at / HR_NS_PER_MS,
                     shrunk.schedule.count, shrunk.runs);
        (void)printf("#   %s --schedule FILE\n", told->command);
        hr_schedule_print(&shrunk.schedule, options->shape, stdout);
        (void)putchar('\n');
    }
    hr_schedule_deinit(&shrunk.schedule);
}

static void put_page(const void *of, FILE *out)
{
    hr_sim_print_html(of, out);
}

static bool add_to_sum(struct run *run, const struct hr_sim_told *told)
{
    bool has_failed = told->outcome->first != HR_CHECK_COUNT;
    run->failed += has_failed;
    run->passed += !has_failed;
    run->incomplete += hr_sim_is_incomplete(told);
    run->simulated_ns += told->options->lasts_ns;
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        run->strikes[strike] += told->outcome->strikes[strike];
    }
    hr_bill_tally_add(&run->usage, &told->outcome->usage);
    run->unanswered += told->outcome->counts.refused + told->outcome->counts.lost;
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        run->checked[check] += told->outcome->verdicts[check].checked;
    }
    bool is_good = true;
    for (uint32_t i = 0; i < told->outcome->central.limit_count && is_good; i++) {
        is_good = hr_comparisons_add(&run->sum, &told->outcome->central.limits[i]);
    }
    return is_good || hr_problem_set(&run->problem, "", "no memory");
}

static bool tell(struct run *run, const struct hr_sim_told *told, bool is_last)
{
    if (run->wishes.shared.is_json) {
        hr_sim_print_json(told, stdout);
    } else {
        hr_sim_print(told, stdout);
        if (told->outcome->first != HR_CHECK_COUNT && !run->wishes.no_shrink) {
            print_shrunk(told->options, told);
        }
    }
    (void)fflush(stdout); /* a long series is looked at while it goes on; main asks whether all could be written */
    const char *path = run->wishes.shared.report_path;
    return path == NULL || !is_last || hr_page_write(path, put_page, told, &run->problem);
}

static bool run_seed(struct run *run, uint64_t seed, bool is_last)
{
    struct hr_sim_options options = draw_options(run, seed);
    struct hr_schedule schedule;
    struct hr_sim_outcome outcome;
    char command[HR_CHAOS_COMMAND_BYTES];
    draw_start(&run->wishes, &options);
    bool is_good = make_schedule(run, &options, &schedule);
    options.has_operator |= hr_schedule_has_actions(&schedule);
    is_good = is_good && make_traffic(run, &options, &schedule) &&
              hr_sim_run(&options, &schedule, false, &outcome, &run->problem);
    if (is_good) {
        write_command(run, &options, command);
        const char *limits = run->wishes.shared.limits_path == NULL ? builtins[run->wishes.builtin].name
                                                                    : run->wishes.shared.limits_path;
        const struct hr_sim_told told = {&options, &schedule, &outcome, limits, command};
        is_good = add_to_sum(run, &told) && tell(run, &told, is_last);
        hr_sim_outcome_deinit(&outcome);
    }
    hr_schedule_deinit(&schedule);
    return is_good;
}

/* --- all seeds --- */

static bool name_regions(struct run *run)
{
    const char *list = run->wishes.shared.cluster.regions;
    if (list[0] != '\0' && !hr_local_plan_init(&run->names, list, 1, &run->problem)) {
        return false;
    }
    run->wishes.regions = run->names.region_count;
    for (uint32_t i = 0; i < run->names.region_count; i++) {
        hr_sim_name_region(i, run->names.regions[i]);
    }
    return true;
}

static bool open_inputs(struct run *run)
{
    const struct wishes *wishes = &run->wishes;
    const struct hr_chaos_options *shared = &wishes->shared;
    run->limits = shared->limits_path == NULL
                      ? hr_limits_file_parse(*builtins[wishes->builtin].text, "built-in limits", &run->problem)
                      : hr_limits_file_load(shared->limits_path, &run->problem);
    const struct hr_traffic_plan plan = {.limits = run->limits, .lasts = (hr_ns)shared->lasts_ns - SILENT_NS};
    return run->limits != NULL && name_regions(run) &&
           (shared->requests_path == NULL ||
            hr_traffic_read(&run->traffic, &plan, shared->requests_path, shared->format, &run->problem)) &&
           (wishes->schedule_path == NULL ||
            hr_file_read(wishes->schedule_path, SCHEDULE_BYTES_MAX, &run->schedule_text, &run->problem));
}

/* How quick it was is no part of the output: it differs from run to run. */
static void print_speed(const struct run *run, hr_ns began_at)
{
    int64_t took_ms = (hr_clock_steady() - began_at) / HR_NS_PER_MS;
    int64_t simulated_ms = run->simulated_ns / HR_NS_PER_MS;
    (void)fprintf(stderr, "%" PRId64 ".%03" PRId64 " s; %" PRId64 " times real time\n", took_ms / 1000, took_ms % 1000,
                  simulated_ms / (took_ms > 0 ? took_ms : 1));
}

static void print_sum(const struct run *run)
{
    if (run->wishes.shared.is_json || run->wishes.seeds == 1) {
        return;
    }
    (void)fputs("\nall seeds together:\n", stdout);
    hr_sim_print_sum(&run->sum, run->unanswered, run->checked, stdout);
    hr_sim_print_usage(&run->usage, stdout);
    if (run->incomplete > 0) {
        (void)printf("%" PRIu64 " seeds left a limit or a fault untested\n", run->incomplete);
    }
    (void)printf("%" PRIu64 " seeds passed, %" PRIu64 " failed; faults never injected:", run->passed, run->failed);
    bool struck_all = true;
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        const bool is_unasked = ((HR_FAULT_MASK | HR_ACTION_MASK | run->wishes.strikes) & HR_STRIKE_BIT(strike)) == 0;
        if (run->strikes[strike] == 0 && !is_unasked && (strike < HR_FAULT_KINDS || run->wishes.has_operator)) {
            (void)printf(" %s", hr_strike_forms[strike].name);
            struck_all = false;
        }
    }
    (void)puts(struck_all ? " none" : "");
}

int hr_chaos_sim(int argc, char **argv)
{
    static struct run run = {.wishes = {.seed = 1, .seeds = 1, .route = ROUTE_DRAWN, .strikes = HR_FAULT_MASK}};
    int status = parse(argc, argv, &run.wishes);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    hr_ns began_at = hr_clock_steady();
    bool is_good = open_inputs(&run);
    for (uint64_t i = 0; i < run.wishes.seeds && is_good; i++) {
        is_good = run_seed(&run, run.wishes.seed + i, i + 1 == run.wishes.seeds);
    }
    if (is_good) {
        print_sum(&run);
        print_speed(&run, began_at);
        status = run.failed > 0 || (run.wishes.shared.is_strict && run.incomplete > 0) ? HR_EXIT_FAILED : HR_EXIT_DONE;
    } else {
        status = hr_cmd_fail(&run.problem);
    }
    hr_comparisons_deinit(&run.sum);
    hr_traffic_deinit(&run.traffic);
    free(run.schedule_text.at);
    hr_limits_file_free(run.limits);
    return status;
}

/* strict_sim: strict caps under load and faults, in virtual time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/defect.h"
#include "base/minmax.h"
#include "chaos/strict_sim/table.h"

static const char USAGE[] =
    "usage: strict_sim COMMAND\n"
    "  table [ROW]                        every scenario with its figures; fails if one misses its goal\n"
    "  quick                              the same with one seed instead of three\n"
    "  chaos COUNT [SEED]                 random fault schedules, with the invariants checked after every event\n"
    "  seed rate|quota SEED               one schedule\n"
    "  search rate|quota COUNT [DEFECT]   schedules from seed 1, up to the first that breaks an invariant\n"
    "Exit status: 0 passed, 1 failed, 2 wrong usage.\n";

static struct cap_world world;

static bool misses(const struct cap_result *result, const struct cap_goal *goal)
{
    return result->over_units > 0 || result->utilisation_permyriad < goal->utilisation_permyriad ||
           (goal->settle > 0 && (result->settle < 0 || result->settle > goal->settle)) ||
           (goal->record_bytes_per_s > 0 && result->record_bytes_per_s > goal->record_bytes_per_s);
}

static void print_row(const struct cap_scenario *s, const struct cap_result *result, bool is_missed)
{
    char settle[24] = "-";
    if (s->move_count > 0 && !s->is_cover) {
        (void)snprintf(settle, sizeof settle, "%.2f", (double)result->settle / 1e9);
    }
    (void)printf("| %s | %" PRIi64 " | %.2f | %s | %.1f | %" PRIu64 " | %" PRIu64 " |%s\n", s->name,
                 hr_max(result->over_units, 0), (double)result->utilisation_permyriad / 100, settle,
                 (double)result->records_per_s_x10 / 10, result->record_bytes_per_s, result->bytes_per_s,
                 is_missed ? " MISSED" : "");
}

/* Means over the seeds, but the worst overshoot and settling time. */
static struct cap_result run_seeds(const struct cap_scenario *scenario, uint64_t seeds, bool *ret_is_broken)
{
    struct cap_result sum = {.over_units = INT64_MIN};
    for (uint64_t seed = 11; seed < 11 + seeds; seed++) {
        cap_world_run(&world, scenario, seed, true);
        struct cap_result one = cap_world_result(&world);
        if (world.violation[0] != '\0') {
            (void)printf("%s: %s by %" PRIi64 " at %.3f s\n", scenario->name, world.violation, world.violated_by,
                         (double)world.violated_at / 1e9);
            *ret_is_broken = true;
        }
        sum.over_units = hr_max(one.over_units, sum.over_units);
        sum.utilisation_permyriad += one.utilisation_permyriad;
        sum.records_per_s_x10 += one.records_per_s_x10;
        sum.record_bytes_per_s += one.record_bytes_per_s;
        sum.bytes_per_s += one.bytes_per_s;
        sum.settle = one.settle < 0 || sum.settle < 0 ? -1 : hr_max(one.settle, sum.settle);
    }
    sum.utilisation_permyriad /= seeds;
    sum.records_per_s_x10 /= seeds;
    sum.record_bytes_per_s /= seeds;
    sum.bytes_per_s /= seeds;
    return sum;
}

static int run_table(int only, uint64_t seeds)
{
    bool is_bad = false;
    (void)printf("| load or fault | over | utilisation %% | settles s | records/s | record bytes/s | bytes/s |\n"
                 "| --- | --- | --- | --- | --- | --- | --- |\n");
    for (uint32_t i = 0; i < cap_table_count(); i++) {
        struct cap_row row;
        if (only >= 0 && i != (uint32_t)only) {
            continue;
        }
        cap_table_row(i, &row);
        struct cap_result result = run_seeds(&row.scenario, seeds, &is_bad);
        bool is_missed = misses(&result, &row.goal);
        print_row(&row.scenario, &result, is_missed);
        is_bad |= is_missed;
        (void)fflush(stdout);
    }
    return is_bad;
}

/* True if the schedule broke an invariant. */
static bool run_schedule(uint64_t seed, bool is_cover)
{
    struct cap_scenario scenario;
    cap_schedule(seed, is_cover, &scenario);
    cap_world_run(&world, &scenario, seed, true);
    bool is_broken = world.violation[0] != '\0';
    if (is_broken) {
        (void)printf("seed %s %" PRIu64 " (%u regions): %s by %" PRIi64 " at %.6f s\n", is_cover ? "quota" : "rate",
                     seed, scenario.regions, world.violation, world.violated_by, (double)world.violated_at / 1e9);
    }
    return is_broken;
}

static int run_chaos(uint64_t count, uint64_t first)
{
    uint64_t broken = 0;
    for (uint64_t i = 0; i < count && broken < 10; i++) {
        broken += run_schedule(first + i, i % 4 == 3);
        if (i % 1000 == 999) {
            (void)printf("%" PRIu64 " schedules, %" PRIu64 " broke an invariant\n", i + 1, broken);
            (void)fflush(stdout);
        }
    }
    (void)printf("%" PRIu64 " schedules from seed %" PRIu64 ": %" PRIu64 " broke an invariant\n", count, first, broken);
    return broken > 0;
}

static int run_search(bool is_cover, uint64_t count, const char *defect)
{
#ifdef HEADROOM_DEFECTS
    bool is_known = hr_defect_choose(defect);
#else
    bool is_known = strcmp(defect, "none") == 0;
#endif
    if (!is_known) {
        (void)fprintf(stderr, "strict_sim: this build has no defect '%s'\n", defect);
        return 2;
    }
    for (uint64_t seed = 1; seed <= count; seed++) {
        if (run_schedule(seed, is_cover)) {
            return 1;
        }
    }
    return 0;
}

static int run(int argc, char **argv)
{
    const char *command = argc > 1 ? argv[1] : "table";
    bool is_cover = argc > 3 && strcmp(argv[2], "quota") == 0;
    bool has_kind = is_cover || (argc > 3 && strcmp(argv[2], "rate") == 0);
    uint64_t number = argc > 2 ? strtoull(argv[has_kind ? 3 : 2], NULL, 10) : 0;
    if (strcmp(command, "table") == 0) {
        return run_table(argc > 2 ? (int)number : -1, 3);
    }
    if (strcmp(command, "quick") == 0) {
        return run_table(-1, 1);
    }
    if (strcmp(command, "chaos") == 0 && number > 0) {
        return run_chaos(number, argc > 3 ? strtoull(argv[3], NULL, 10) : 1);
    }
    if (strcmp(command, "seed") == 0 && has_kind) {
        return run_schedule(number, is_cover);
    }
    if (strcmp(command, "search") == 0 && has_kind && number > 0) {
        return run_search(is_cover, number, argc > 4 ? argv[4] : "none");
    }
    (void)fputs(USAGE, stderr);
    return 2;
}

int main(int argc, char **argv)
{
    int status = run(argc, argv);
    cap_world_free(&world);
    return status;
}

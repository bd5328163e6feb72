/* Feeds arbitrary bytes to the reader of schedules. Of one that it takes, the faults are in the order of time, and its
 * printed form reads as the same schedule. */
#include <stdint.h>
#include <stdlib.h>

#include "chaos/sim/plan/schedule.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static const struct hr_sim_shape shape = {.regions = 3, .nodes = 2};

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_printed(const struct hr_schedule *schedule)
{
    struct hr_schedule again = {0};
    struct hr_problem problem;
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    require(out != NULL);
    hr_schedule_print(schedule, shape, out);
    require(fclose(out) == 0 && hr_schedule_parse(&again, (struct hr_span){text, bytes}, "again", shape, &problem));
    require(again.count == schedule->count);
    for (uint32_t i = 0; i < again.count; i++) {
        const struct hr_striking *a = &schedule->all[i], *b = &again.all[i];
        require(a->from >= (i > 0 ? a[-1].from : 0) && a->until >= a->from);
        require(a->from == b->from && a->until == b->until && a->strike == b->strike && a->number == b->number);
        require(a->trigger.transfer == b->trigger.transfer && a->trigger.message == b->trigger.message &&
                a->trigger.strikes_sender == b->trigger.strikes_sender);
        for (uint32_t k = 0; k < 2; k++) {
            require(a->places[k].kind == b->places[k].kind && a->places[k].index == b->places[k].index);
        }
    }
    hr_schedule_deinit(&again);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_schedule schedule = {0};
    struct hr_problem problem = {.what = ""};
    if (hr_schedule_parse(&schedule, (struct hr_span){(const char *)data, bytes}, "s.txt", shape, &problem)) {
        check_printed(&schedule);
    } else {
        require(problem.what[0] != '\0');
    }
    hr_schedule_deinit(&schedule);
    return 0;
}

/* Feeds arbitrary bytes to the reader of scenarios. Of one that it takes, the strikes are in the order of time, within
 * the run, and each is undone. */
#include <stdint.h>
#include <stdlib.h>

#include "chaos/live/scenario.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_strikes(const struct hr_scenario *scenario)
{
    static struct hr_strike_plan strikes[HR_SCENARIO_STRIKES_MAX];
    uint32_t count = hr_scenario_strikes(scenario, strikes), open = 0;
    for (uint32_t i = 0; i < count; i++) {
        require(strikes[i].at <= scenario->lasts && (i == 0 || strikes[i - 1].at <= strikes[i].at));
        require(strikes[i].fault < scenario->fault_count && strikes[i].strike < count);
        open += !strikes[i].is_over && strikes[i].drifted_ms == 0;
        require(open > 0);
        open -= strikes[i].is_over;
    }
    require(open == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_scenario scenario;
    struct hr_problem problem = {.what = ""};
    if (hr_scenario_parse((struct hr_span){(const char *)data, bytes}, "s.yaml", &scenario, &problem)) {
        check_strikes(&scenario);
    } else {
        require(problem.what[0] != '\0');
    }
    return 0;
}

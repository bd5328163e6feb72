#include "chaos/rehearse/drill.h"

#include "base/minmax.h"

#define RESTARTS_MAX 3U /* more do not fit into a run */

const struct hr_drill_form hr_drill_forms[HR_DRILL_COUNT] = {
    [HR_DRILL_NONE] = {"none", "Without any fault", 1},
    [HR_DRILL_CRASH] = {"crash", "When a node crashed", 1},
    [HR_DRILL_RESTART] = {"restart", "In a rolling restart", 1},
    [HR_DRILL_CUT] = {"cut", "When a region was cut off", 2},
    [HR_DRILL_LINK] = {"dead-link", "When a link was dead", 3},
    [HR_DRILL_REGION] = {"region-loss", "When a region failed and its customers moved", 2},
    [HR_DRILL_CLOCKS] = {"clocks", "When clocks were wrong", 1},
};

static uint32_t heaviest_region(const struct hr_copy *copy)
{
    uint32_t heaviest = 0;
    for (uint32_t i = 1; i < copy->region_count; i++) {
        if (copy->regions[i].weight > copy->regions[heaviest].weight) {
            heaviest = i;
        }
    }
    return heaviest;
}

static void print_restarts(const char *region, uint32_t count, FILE *out)
{
    (void)fprintf(out, "about: a rolling restart of %u node%s in %s\nfaults:\n", count, count == 1 ? "" : "s", region);
    for (uint32_t i = 0; i < count; i++) {
        (void)fprintf(out, "- {at: %us, for: 2s, stop: '%s-%u'}\n", 4 + 4 * i, region, i + 1);
    }
}

static void print_faults(enum hr_drill drill, const struct hr_copy *copy, FILE *out)
{
    uint32_t place = heaviest_region(copy);
    const char *region = copy->regions[place].name, *next = copy->regions[(place + 1) % copy->region_count].name;
    switch (drill) {
    case HR_DRILL_NONE:
        (void)fputs("about: nothing fails\n", out);
        break;
    case HR_DRILL_CRASH:
        (void)fprintf(out, "about: a node of %s is killed, and returns\n", region);
        (void)fprintf(out, "faults: [{at: 6s, for: 8s, kill: '%s-owner'}]\n", region);
        break;
    case HR_DRILL_RESTART:
        print_restarts(region, hr_min(copy->sizes[place], RESTARTS_MAX), out);
        break;
    case HR_DRILL_CUT:
        (void)fprintf(out, "about: the region %s is cut off from the others\n", region);
        (void)fprintf(out, "faults: [{at: 3s, for: 15s, cut: '%s'}]\n", region);
        break;
    case HR_DRILL_LINK:
        (void)fprintf(out, "about: the link between %s and %s is down\n", region, next);
        (void)fprintf(out, "faults: [{at: 3s, for: 15s, cut: '%s %s'}]\n", region, next);
        break;
    case HR_DRILL_REGION:
        (void)fprintf(out, "about: all nodes of %s are killed, and its customers move to %s\n", region, next);
        (void)fprintf(out, "faults: [{at: 3s, for: 13s, kill: '%s'}]\n", region);
        break;
    case HR_DRILL_CLOCKS:
        (void)fprintf(out, "about: the clock of %s-1 is 5 s ahead, then all of %s step by 32 days\n", region, region);
        (void)fprintf(out, "faults:\n- {at: 3s, for: 5s, step-wall: '%s-1 5s'}\n", region);
        (void)fprintf(out, "- {at: 9s, for: 8s, step-wall: '%s 32d'}\n", region);
        break;
    }
}

bool hr_drill_scenario(enum hr_drill drill, const struct hr_copy *copy, struct hr_scenario *ret_scenario,
                       struct hr_problem *ret_problem)
{
    char text[2048] = "";
    uint32_t nodes_each = 0;
    FILE *out = fmemopen(text, sizeof(text), "w");
    if (out == NULL) {
        return hr_problem_set(ret_problem, "", "no memory");
    }
    (void)fprintf(out, "name: %s\nlasts: %ds\nexpect: {heals: 30s}\ncluster: {regions: [", hr_drill_forms[drill].name,
                  (int)(HR_DRILL_LASTS_NS / HR_NS_PER_S));
    for (uint32_t i = 0; i < copy->region_count; i++) {
        (void)fprintf(out, "'%s', ", copy->regions[i].name);
        nodes_each = hr_max(nodes_each, copy->sizes[i]);
    }
    (void)fprintf(out, "], nodes: %u, delay: 40ms}\n", nodes_each);
    print_faults(drill, copy, out);
    (void)fclose(out); /* the text fits */
    return hr_scenario_parse(hr_span_of(text), hr_drill_forms[drill].name, ret_scenario, ret_problem);
}

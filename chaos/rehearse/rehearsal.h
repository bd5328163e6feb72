/* Rehearsal: one run (chaos/live/run.h) for each drill, each on a fresh copy of the user's cluster. The result is a
 * table of limits by drills, and advice on its worst cells.
 *
 * Thread: the main one. Memory: one struct, the caller's; heap for the runs, until deinit. */
#ifndef HR_CHAOS_REHEARSE_REHEARSAL_H
#define HR_CHAOS_REHEARSE_REHEARSAL_H

#include "chaos/live/run.h"
#include "chaos/rehearse/drill.h"

struct hr_rehearsal_column {
    enum hr_drill drill;
    struct hr_traffic traffic;
    struct hr_run *run;
};

struct hr_rehearsal {
    /* To be set before. */
    const char *folder;
    uint32_t drills;        /* a bit for each */
    uint64_t lasts_ns, rps; /* of each run */

    struct hr_copy copy;
    struct hr_limits_file *limits;
    struct hr_notes notes; /* what was scaled down, left out or not judged */
    uint32_t column_count;
    struct hr_rehearsal_column columns[HR_DRILL_COUNT];
};

/* Prints its progress to standard error. HR_EXIT_DONE: every column has a result, whether its checks held or not.
 * Otherwise it has printed why not. */
HR_MUST int hr_rehearsal_run(struct hr_rehearsal *rehearsal);
void hr_rehearsal_deinit(struct hr_rehearsal *rehearsal);

bool hr_rehearsal_has_held(const struct hr_rehearsal *rehearsal);

/* The number of limits that are untested in some column. */
uint32_t hr_rehearsal_untested(const struct hr_rehearsal *rehearsal);

/* Names the limits that some column tested but held to no bound. */
struct hr_caveats hr_rehearsal_caveats(const struct hr_rehearsal *rehearsal);

static inline const struct hr_limit_comparison *hr_rehearsal_cell(const struct hr_rehearsal_column *column,
                                                                  uint32_t limit)
{
    return &column->run->central.results.limits[limit];
}

/* --- advice.c --- */

enum hr_harm { HR_HARM_DENIED, HR_HARM_ADMITTED };

struct hr_tradeoff {
    const char *setting; /* keys of a limit, as in a YAML map; NULL: no setting changes it */
    const char *price;   /* ends a sentence; without a setting, it is a sentence that says why */
};

struct hr_advice {
    const char *limit;
    enum hr_drill drill;
    enum hr_harm harm;
    const struct hr_tradeoff *remedy;
    char finding[256]; /* a sentence */
};

/* The worst cells of each harm, the worst first, with each remedy once for a limit. Returns how many. */
#define HR_ADVICE_MAX 6
uint32_t hr_rehearsal_advise(const struct hr_rehearsal *rehearsal, struct hr_advice ret_advice[HR_ADVICE_MAX]);

/* --- rehearsal_text.c, rehearsal_json.c, rehearsal_html.c: the caller checks `out` for write errors --- */

#define HR_REHEARSAL_LEGEND                                              \
    "\"Over\" is how much more was admitted than by a central limiter. " \
    "\"Denied\" counts denied requests of customers who had never used 85 % of their limit."

void hr_rehearsal_print_shape(const struct hr_rehearsal *rehearsal, FILE *out); /* one line, which is valid HTML too */
void hr_rehearsal_print(const struct hr_rehearsal *rehearsal, FILE *out);
void hr_rehearsal_print_json(const struct hr_rehearsal *rehearsal, FILE *out);
void hr_rehearsal_print_html(const void *of, FILE *out); /* of a rehearsal, for hr_page_write */

#endif

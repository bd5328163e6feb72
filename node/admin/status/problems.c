#include "node/admin/status/problems.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"

static const struct {
    const char *name, *runbook;
} kinds[HR_PROBLEM_KINDS] = {
#define X(value, name, section) [value] = {name, "docs/operate/runbook/" section},
    HR_PROBLEM_LIST(X)
#undef X
};

const char *hr_problem_kind_name(enum hr_problem_kind kind)
{
    return kinds[kind].name;
}

const char *hr_problem_kind_runbook(enum hr_problem_kind kind)
{
    return kinds[kind].runbook;
}

void hr_problems_add(struct hr_problems *problems, enum hr_problem_kind kind, const char *advice, const char *format,
                     ...)
{
    problems->of_kind[kind]++;
    uint32_t place = problems->count;
    while (place > 0 && problems->all[place - 1].kind > kind) {
        place--;
    }
    if (place == HR_PROBLEMS_MAX) {
        return;
    }

    problems->count = hr_min(problems->count + 1, (uint32_t)HR_PROBLEMS_MAX);
    for (uint32_t i = problems->count - 1; i > place; i--) {
        problems->all[i] = problems->all[i - 1];
    }
    problems->all[place].kind = kind;
    problems->all[place].advice = advice;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(problems->all[place].what, sizeof(problems->all[place].what), format, args);
    va_end(args);
}

const char *hr_problems_refusal_or(const struct hr_problems *problems, const char *advice)
{
    return problems->refusal != NULL ? problems->refusal : advice;
}

void hr_problem_names_add(struct hr_problem_names *names, const char *name)
{
    uint32_t i = hr_min(names->count, (uint32_t)HR_PROBLEM_NAMES_MAX);
    for (names->count++; i > 0 && strverscmp(name, names->first[i - 1]) < 0; i--) {
        names->first[i] = names->first[i - 1];
    }
    names->first[i] = name;
}

const char *hr_problem_names_text(const struct hr_problem_names *names, char ret_text[HR_PROBLEM_NAMES_BYTES])
{
    size_t used = 0;
    for (uint32_t i = 0; i < names->count && i < HR_PROBLEM_NAMES_MAX; i++) {
        used += (size_t)snprintf(ret_text + used, HR_PROBLEM_NAMES_BYTES - used, "%s%s", i > 0 ? ", " : "",
                                 names->first[i]);
    }
    (void)snprintf(ret_text + used, HR_PROBLEM_NAMES_BYTES - used, "%s",
                   names->count > HR_PROBLEM_NAMES_MAX ? " and more" : "");
    return ret_text;
}

void hr_problems_add_nodes(struct hr_problems *problems, enum hr_problem_kind kind, const char *advice,
                           const char *state, const struct hr_problem_names *names)
{
    char text[HR_PROBLEM_NAMES_BYTES];
    if (names->count > 0) {
        hr_problems_add(problems, kind, advice, "%" PRIu32 " %s %s: %s.", names->count,
                        names->count == 1 ? "node is" : "nodes are", state, hr_problem_names_text(names, text));
    }
}

#include "chaos/check/excuses.h"

const struct hr_excuse_form hr_excuse_forms[HR_EXCUSE_COUNT] = {
#define X(excuse, name, ground, text) [HR_EXCUSE_##excuse] = {name, text, HR_GROUND_##ground},
    HR_EXCUSE_LIST(X)
#undef X
};

const char *hr_ground_name(enum hr_ground ground)
{
    static const char *const names[] = {
#define X(ground, name) name,
        HR_GROUND_LIST(X)
#undef X
    };
    return names[ground];
}

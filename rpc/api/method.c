#include "rpc/api/method.h"

#define P(param) HR_PARAM_BIT(HR_PARAM_##param)
#define X(method, name, routing, role, required, optional) \
    [HR_METHOD_##method] = {{(name), sizeof(name) - 1}, HR_ROUTING_##routing, HR_ROLE_##role, (required), (optional)},
static const struct hr_method_info methods[] = {[HR_METHOD_UNKNOWN] = {.name = {"", 0}}, HR_METHOD_LIST(X)};
#undef X

const struct hr_method_info *hr_method_info(enum hr_method method)
{
    return &methods[(unsigned)method < HR_METHOD_UNKNOWN ? method : HR_METHOD_UNKNOWN];
}

struct hr_span hr_method_name(enum hr_method method)
{
    return hr_method_info(method)->name;
}

enum hr_method hr_method_find(struct hr_span name)
{
    unsigned method = 0;
    while (method < HR_METHOD_UNKNOWN && !hr_span_equal(methods[method].name, name)) {
        method++;
    }
    return (enum hr_method)method;
}

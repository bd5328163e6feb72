#include "node/admin/status/problems.h"
#include "rpc/msgpack/writer.h"

void hr_find_problems(const struct hr_control *control, const struct hr_worker_sums *sums, struct hr_now now,
                      struct hr_problems *ret_problems)
{
    *ret_problems = (struct hr_problems){.refusal = hr_refusals_advice(control, now.steady)};
    hr_check_node(control, sums, now, ret_problems);
    hr_check_region(control, now.steady, ret_problems);
    hr_check_global(control, now, ret_problems);
    hr_check_drift(control, ret_problems);
}

bool hr_is_worker_overloaded(const struct hr_control *control, uint32_t worker, hr_ns now)
{
    const struct hr_router *router = hr_core_router(control->cores[worker]);
    if (router != NULL && hr_router_is_overloaded(router, now)) {
        return true;
    }
    const hr_ns late_at =
        control->workers[worker] == NULL ? 0 : hr_worker_stats(control->workers[worker])->read_late_at;
    return late_at != 0 && now < late_at + HR_OVERLOADED_NS;
}

static bool is_any_overloaded(const struct hr_control *control, hr_ns now)
{
    for (uint32_t i = 0; i < control->worker_count; i++) {
        if (hr_is_worker_overloaded(control, i, now)) {
            return true;
        }
    }
    return false;
}

void hr_pack_problems(const struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    const struct hr_worker_sums sums = {.store_lag_ns = now.steady - hr_total_oldest_change(control, now.steady),
                                        .memory = hr_memory_shortage(control, now.steady),
                                        .is_overloaded = is_any_overloaded(control, now.steady)};
    struct hr_problems problems;
    hr_find_problems(control, &sums, now, &problems);

    hr_pack_array(out, problems.count);
    for (uint32_t i = 0; i < problems.count; i++) {
        struct hr_map map = hr_map_begin(out);
        hr_map_add_text(&map, "kind", hr_problem_kind_name(problems.all[i].kind));
        hr_map_add_text(&map, "what", problems.all[i].what);
        hr_map_add_text(&map, "advice", problems.all[i].advice);
        hr_map_add_text(&map, "runbook", hr_problem_kind_runbook(problems.all[i].kind));
    }
}

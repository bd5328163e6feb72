#include "cli/replay/input.h"
#include "cli/replay/replay.h"

static bool visit_all(struct hr_input *input, hr_overrides_visit *visit, void *user, struct hr_problem *problem)
{
    for (;;) {
        struct hr_op op;
        enum hr_input_step step = hr_input_next(input, &op, problem);
        if (step == HR_INPUT_END || step == HR_INPUT_FAILED ||
            (step == HR_INPUT_DRY && !hr_input_fill(input, problem))) {
            return step == HR_INPUT_END;
        }
        if (step == HR_INPUT_DRY) {
            continue;
        }
        hr_input_where(input, op.request.serial, problem);
        if (op.kind != HR_OP_OVERRIDES_SET) {
            hr_problem_what(problem, "op must be overrides.set, or absent");
            return false;
        }
        if (!visit(user, &op, problem)) {
            return false;
        }
    }
}

bool hr_overrides_file_read(const char *path, hr_overrides_visit *visit, void *user, struct hr_problem *ret_problem)
{
    struct hr_input *input =
        hr_input_open(strcmp(path, "-") == 0 ? NULL : path, (struct hr_input_format){0}, ret_problem);
    if (input == NULL) {
        return hr_problem_errno(ret_problem, path, "cannot open the overrides");
    }
    hr_input_make_time_optional(input, HR_OP_OVERRIDES_SET);
    bool is_read = visit_all(input, visit, user, ret_problem);
    hr_input_close(input);
    return is_read;
}

#include "cli/load/load_file.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "cli/load/loadgen.h"

/* No check is longer: its attributes and limits are bounded. */
#define REQUEST_BYTES_MAX ((size_t)64 * 1024)

void hr_load_pack_params(const struct hr_request *request, bool detail, struct hr_packer *out)
{
    struct hr_params params = {
        .present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES),
        .attribute_count = request->attribute_count,
        .limit_count = request->limit_count,
        .cost = request->cost,
        .peek = request->peek,
        .detail = detail,
        .max_wait_ms = request->max_wait_ms,
    };
    params.present |= request->cost != 1 ? HR_PARAM_BIT(HR_PARAM_COST) : 0;
    params.present |= request->peek ? HR_PARAM_BIT(HR_PARAM_PEEK) : 0;
    params.present |= request->limit_count > 0 ? HR_PARAM_BIT(HR_PARAM_LIMITS) : 0;
    params.present |= request->has_max_wait ? HR_PARAM_BIT(HR_PARAM_MAX_WAIT_MS) : 0;
    params.present |= !detail ? HR_PARAM_BIT(HR_PARAM_DETAIL) : 0;
    for (uint32_t i = 0; i < request->attribute_count; i++) {
        params.attributes[i] = request->attributes[i];
    }
    for (uint32_t i = 0; i < request->limit_count; i++) {
        params.limits[i] = request->limits[i];
    }
    hr_params_encode(&params, out);
}

static bool make_room(struct hr_load_file *file, struct hr_problem *problem)
{
    if (file->room - file->used >= sizeof(uint32_t) + REQUEST_BYTES_MAX) {
        return true;
    }
    size_t room = file->room > 0 ? 2 * file->room : 4 * REQUEST_BYTES_MAX;
    char *bytes = room <= HR_LOAD_FILE_BYTES_MAX ? realloc(file->bytes, room) : NULL;
    if (bytes == NULL) {
        hr_problem_what(problem, "the requests take more than %zu MiB of memory; use the lines before this one",
                        file->room >> 20);
        return false;
    }
    file->bytes = bytes;
    file->room = room;
    return true;
}

static bool add(struct hr_load_file *file, const struct hr_op *op, bool detail, struct hr_problem *problem)
{
    if (op->kind != HR_OP_CHECK) {
        file->other_count++;
        return true;
    }
    if (!make_room(file, problem)) {
        return false;
    }
    struct hr_packer out = {.at = file->bytes + file->used + sizeof(uint32_t), .room = REQUEST_BYTES_MAX};
    hr_load_pack_check_head(&out);
    hr_load_pack_params(&op->request, detail, &out);
    if (!hr_packer_fits(&out)) {
        hr_problem_what(problem, "the request is longer than %zu bytes", REQUEST_BYTES_MAX);
        return false;
    }
    const uint32_t bytes = (uint32_t)out.wanted;
    memcpy(file->bytes + file->used, &bytes, sizeof(bytes));
    file->used += sizeof(bytes) + bytes;
    file->longest = hr_max(file->longest, bytes);
    file->count++;
    return true;
}

bool hr_load_file_read(struct hr_load_file *file, struct hr_input *input, bool detail, struct hr_problem *ret_problem)
{
    for (;;) {
        struct hr_op op;
        enum hr_input_step step = hr_input_next(input, &op, ret_problem);
        if (step == HR_INPUT_END || step == HR_INPUT_FAILED) {
            return step == HR_INPUT_END;
        }
        if (step == HR_INPUT_DRY && !hr_input_fill(input, ret_problem)) {
            return false;
        }
        if (step == HR_INPUT_OP && !add(file, &op, detail, ret_problem)) {
            hr_input_where(input, op.request.serial, ret_problem);
            return false;
        }
    }
}

void hr_load_file_free(struct hr_load_file *file)
{
    free(file->bytes);
    *file = (struct hr_load_file){0};
}

size_t hr_load_file_write(struct hr_load_file *file, uint32_t msgid, char *ret_bytes)
{
    hr_assert(file->count > 0);
    uint32_t bytes;
    memcpy(&bytes, file->bytes + file->next, sizeof(bytes));
    memcpy(ret_bytes, file->bytes + file->next + sizeof(bytes), bytes);
    hr_load_set_msgid(ret_bytes, msgid);
    file->next = (file->next + sizeof(bytes) + bytes) % file->used;
    return bytes;
}

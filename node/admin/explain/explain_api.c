#include <stdlib.h>

#include "node/admin/admin.h"
#include "node/admin/explain/explain.h"

/* False: no memory. The caller frees *ret_text in either case. */
static bool print_text(const struct hr_explain *explain, char **ret_text, size_t *ret_bytes)
{
    FILE *out = open_memstream(ret_text, ret_bytes);
    if (out == NULL) {
        return false;
    }
    hr_explain_print(explain, out);
    return fclose(out) == 0;
}

void hr_explain_api(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                    struct hr_packer *out)
{
    static struct hr_staged staged;
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(control->cores[0]));
    const struct hr_request request = hr_params_request(params, 0);
    const struct hr_explain explain = {set->policy, set->limits, set->limit_count, &request, &staged, limiter};
    char *text = NULL;
    size_t bytes = 0;
    now.wall = hr_limiter_wall(limiter, now);
    hr_stage_run(set->policy, &request, hr_limiter_live(limiter), now, &staged);
    if (params->detail && !print_text(&explain, &text, &bytes)) {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED, "no memory for the explanation");
    } else {
        hr_pack_result_head(out, msgid);
        hr_explain_pack(&explain, (struct hr_span){text, bytes}, out);
    }
    free(text);
}

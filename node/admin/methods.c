#include "node/admin/admin.h"
#include "node/admin/explain/explain.h"
#include "node/admin/limits/limits.h"
#include "node/admin/lists/lists.h"
#include "node/admin/overrides/overrides.h"
#include "node/admin/status/status.h"

static void dispatch(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                     struct hr_now now, struct hr_packer *out)
{
    switch ((int)call->method) {
    case HR_METHOD_LIMITS_LIST:
        hr_limits_api_list(control, call->msgid, out);
        return;
    case HR_METHOD_LIMITS_GET:
        hr_limits_api_get(control, params, call->msgid, out);
        return;
    case HR_METHOD_LIMITS_PUT:
        hr_limits_api_put(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_LIMITS_DELETE:
        hr_limits_api_delete(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_LIMITS_PUT_MANY:
        hr_limits_api_put_many(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_LIMITS_REVERT:
        hr_limits_api_revert(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_LIMITS_DIFF:
        hr_limits_api_diff(control, params, call->msgid, out);
        return;
    case HR_METHOD_SIGNALS_SET:
        hr_live_api_set_signal(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_LISTS_ADD:
    case HR_METHOD_LISTS_REMOVE:
        hr_live_api_change_list(control, call, params, now, out);
        return;
    case HR_METHOD_MEMBERS:
        hr_members_api_list(control, params, call->msgid, out);
        return;
    case HR_METHOD_MEMBERS_FORGET:
        hr_members_api_forget(control, params, call->msgid, out);
        return;
    case HR_METHOD_REGIONS_REMOVE:
        hr_members_api_remove_region(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_REGIONS_RECOVER:
        hr_members_api_recover_region(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_EXPLAIN:
        hr_explain_api(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_BACKUP_BEGIN:
    case HR_METHOD_RESTORE_BEGIN:
        hr_backup_api_begin(control, call->msgid, now, out);
        return;
    case HR_METHOD_BACKUP_STEP:
        hr_backup_api_step(control, params, call->msgid, now, out);
        return;
    case HR_METHOD_STATUS:
        hr_status_pack(control, call->msgid, now, out);
        return;
    case HR_METHOD_HOT_KEYS:
        hr_status_pack_hot_keys(control, call->msgid, out);
        return;
    case HR_METHOD_INCIDENTS:
        hr_incidents_api_list(control, call->msgid, out);
        return;
    default:
        hr_overrides_api(control, call, params, now, out); /* without an answer, the caller says UNIMPLEMENTED */
    }
}

void hr_admin_answer(struct hr_control *control, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    static struct hr_params params;
    struct hr_fault fault;
    if (!hr_params_decode(call->method, call->params, &params, &fault)) {
        hr_pack_error(out, call->msgid, &fault);
        return;
    }
    dispatch(control, call, &params, now, out);
}

#include <string.h>

#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/admin/lists/lists.h"
#include "node/config/limits/list_entry.h"

/* Packs the fault "BEFORE "QUOTED" AFTER". */
static void refuse(struct hr_packer *out, uint64_t msgid, enum hr_code code, const char *before, struct hr_span quoted,
                   const char *after)
{
    struct hr_fault fault;
    hr_fault_set(&fault, code, before);
    hr_fault_quote(&fault, quoted);
    hr_fault_add(&fault, after);
    hr_pack_error(out, msgid, &fault);
}

void hr_live_api_set_signal(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                            struct hr_now now, struct hr_packer *out)
{
    const struct hr_signal_states *signals = &hr_core_live(control->cores[0])->signals;
    uint32_t gauge = hr_signals_find(signals, params->name);
    if (gauge == HR_SIGNAL_NONE) {
        refuse(out, msgid, HR_CODE_NOT_FOUND, "the limits file has no signal ", params->name, "");
    } else if (signals->all[gauge].spec->kind != HR_SIGNAL_GAUGE) {
        refuse(out, msgid, HR_CODE_INVALID_ARGUMENT, "the signal ", params->name,
               " is a circuit breaker, which report feeds; only a gauge can be set");
    } else {
        hr_core_set_gauge(control->cores[0], gauge, params->value_millionths, now);
        hr_pack_success(out, msgid, "set");
    }
}

/* The entries of one call. A value that came as a number has its text here. */
struct entries {
    struct hr_list_entry all[HR_VALUES_MAX];
    struct hr_digits digits[HR_VALUES_MAX];
};

static bool read_entries(struct hr_values values, struct entries *entries, uint64_t msgid, struct hr_packer *out)
{
    struct hr_span value;
    struct hr_problem problem;
    for (uint32_t i = 0; hr_values_next(&values, &value); i++) {
        if (value.bytes <= sizeof(entries->digits[i])) {
            value.at = memmove(&entries->digits[i], value.at, value.bytes);
        }
        if (!hr_list_entry_read(value, &entries->all[i], &problem)) {
            hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
            return false;
        }
    }
    return true;
}

static void log_change(const struct hr_control *control, const struct hr_list_change *change)
{
    hr_control_log(control, HR_LOG_INFO, "list_changed",
                   HR_LOG_FIELDS(hr_log_text("list", change->list->name),
                                 hr_log_uint(change->is_removal ? "removed" : "added", change->entry_count),
                                 hr_log_uint("ttl_ms", change->ttl_ns / (uint64_t)HR_NS_PER_MS)));
}

/* `old` is a member that evicts no tombstones, or NULL. */
static void refuse_as_full(struct hr_packer *out, uint64_t msgid, const struct hr_member *old)
{
    if (old != NULL) {
        refuse(out, msgid, HR_CODE_RESOURCE_EXHAUSTED,
               "too many list entries were changed at run time; nothing was changed. Undone changes count too until "
               "node ",
               hr_span_of(old->name), " is upgraded");
    } else {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED,
                        "too many list entries were changed at run time; nothing was changed. Give entries a ttl, or "
                        "put them into the list's file");
    }
}

void hr_live_api_change_list(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                             struct hr_now now, struct hr_packer *out)
{
    static struct entries entries;
    const struct hr_member *old =
        control->cluster == NULL ? NULL : hr_member_below_level(control->cluster->members, HR_LEVEL_LIST_EVICTION);
    const struct hr_list_change change = {
        .list = hr_policy_list(hr_catalog_set(control->catalog)->policy, params->name),
        .entries = entries.all,
        .entry_count = params->values.count,
        .is_removal = call->method == HR_METHOD_LISTS_REMOVE,
        .ttl_ns = params->ttl_ns,
        .counts_tombstones = old != NULL,
    };
    if (change.list == NULL) {
        refuse(out, call->msgid, HR_CODE_NOT_FOUND, "the limits file has no list ", params->name, "");
        return;
    }
    if (!read_entries(params->values, &entries, call->msgid, out)) {
        return;
    }
    if (hr_list_edits_apply(hr_core_live(control->cores[0])->lists, &change, hr_core_wall(control->cores[0], now)) !=
        HR_OK) {
        refuse_as_full(out, call->msgid, old);
        return;
    }
    log_change(control, &change);
    if (hr_live_store_confirm(control, call->msgid, out)) {
        hr_pack_success(out, call->msgid, change.is_removal ? "removed" : "added");
    }
}

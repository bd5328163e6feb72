#include "node/admin/admin.h"
#include "node/admin/lists/lists.h"
#include "node/core/backup/backup.h"
#include "node/core/backup/step.h"

static void pack_data(struct hr_packer *out, uint64_t msgid, struct hr_span data)
{
    struct hr_map result = hr_pack_result_map(out, msgid);
    hr_pack_bin(hr_map_add(&result, "data"), data);
}

void hr_backup_api_begin(struct hr_control *control, uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    uint8_t bytes[1024];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    const struct hr_backup_record origin = hr_core_backup_origin(control->cores[0], now);
    hr_backup_record_write(&writer, &origin);
    pack_data(out, msgid, (struct hr_span){(const char *)bytes, writer.used});
}

void hr_backup_api_step(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                        struct hr_packer *out)
{
    struct hr_span answer;
    enum hr_err err = hr_core_backup_step(control->cores[0], params->data, now, &answer);
    struct hr_backup_step step;
    if (err != HR_OK || !hr_backup_step_decode(params->data, &step)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT,
                        err == HR_E_NOT_FOUND ? "the step is for another region, cluster or secret"
                                              : "data is not a step of a backup or a restore");
    } else if (step.op != HR_BACKUP_RESTORE || hr_live_store_confirm(control, msgid, out)) {
        pack_data(out, msgid, answer);
    }
}

/* Session: the steps (node/core/backup/step.h) that `headroom backup` and `headroom restore` send to one region.
 *
 * Functions return an exit status, and have printed the cause unless it is HR_EXIT_DONE. Thread: the main one. */
#ifndef HR_CLI_BACKUP_SESSION_H
#define HR_CLI_BACKUP_SESSION_H

#include "cli/client/client.h"
#include "node/core/backup/step.h"

struct hr_backup_session {
    struct hr_client client;
    struct hr_backup_record origin; /* the region's */
    uint64_t id;                    /* of the last request */
    hr_ns patience_ns, progress_at, shown_at;
    uint8_t origin_bytes[1024], request[HR_BACKUP_STEP_BYTES_MAX];
};

/* Connects, and calls backup.begin or restore.begin. After HR_EXIT_DONE the caller closes the client. */
HR_MUST int hr_backup_session_open(struct hr_backup_session *session, const struct hr_ask *ask, enum hr_method begin);

/* Sends the request until it is answered, and removes the finished parts from it. The answer is valid until the next
 * call. Fails once no part has been finished for six times --timeout. */
HR_MUST int hr_backup_session_step(struct hr_backup_session *session, struct hr_backup_step *request,
                                   struct hr_backup_step *ret_answer);

/* Prints a line of progress, at most once a second. */
void hr_backup_session_show(struct hr_backup_session *session, uint64_t percent, uint64_t counters);

/* Prints the result. `counts` has the number of items of each enum hr_backup_kind. */
void hr_backup_print(const struct hr_ask *ask, const char *verb, const uint64_t *counts, uint64_t left_out);

#endif

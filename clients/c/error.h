/* Error: a status and the line that explains it.
 *
 * Names that are internal to the library start with hrc_, so that the command can link it beside the node's hr_. */
#ifndef HR_CLIENTS_C_ERROR_H
#define HR_CLIENTS_C_ERROR_H

#include "clients/c/headroom.h"

struct hrc_error {
    enum headroom_status status;
    char text[512]; /* cut to fit; control bytes become '?' */
};

/* Both return false, for a function that has then failed. The second gives "WHAT: " and the text of an errno. */
__attribute__((format(printf, 3, 4))) bool hrc_fail(struct hrc_error *error, enum headroom_status status,
                                                    const char *format, ...);
bool hrc_fail_errno(struct hrc_error *error, enum headroom_status status, const char *what, int number);
bool hrc_fail_memory(struct hrc_error *error);

/* Appends " (WHERE)". */
void hrc_error_locate(struct hrc_error *error, const char *where);
void hrc_error_clear(struct hrc_error *error);

#endif

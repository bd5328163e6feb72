/* Load file: the checks of a requests file or an access log, encoded once, for `headroom bench` to send in a cycle.
 *
 * Times are ignored. So are ids, which would make every repetition a retry, and lines that are not checks.
 *
 * Thread: one. Memory: heap, at most HR_LOAD_FILE_BYTES_MAX for the requests. */
#ifndef HR_CLI_LOAD_LOAD_FILE_H
#define HR_CLI_LOAD_LOAD_FILE_H

#include "cli/replay/input.h"

#define HR_LOAD_FILE_BYTES_MAX ((size_t)1 << 30)

struct hr_load_file {
    char *bytes; /* each request behind its length */
    size_t used, room;
    size_t next;          /* where the next one to be sent begins */
    size_t longest;       /* in bytes */
    uint64_t count;       /* checks */
    uint64_t other_count; /* lines that are not */
};

/* The params of a check, without an id. */
void hr_load_pack_params(const struct hr_request *request, bool detail, struct hr_packer *out);

/* Reads the input to its end into a zero-filled file. Free it also after a failure. */
HR_MUST bool hr_load_file_read(struct hr_load_file *file, struct hr_input *input, bool detail,
                               struct hr_problem *ret_problem);
void hr_load_file_free(struct hr_load_file *file);

/* Writes the next request, at most file->longest bytes, and returns how many. */
size_t hr_load_file_write(struct hr_load_file *file, uint32_t msgid, char *ret_bytes);

#endif

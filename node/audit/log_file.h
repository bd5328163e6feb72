/* Log file: appends whole lines to PATH, and rotates it to PATH.1, PATH.2 and so on.
 *
 * What is no regular file, such as /dev/stdout or a pipe, is only written to. A file that another program has moved or
 * deleted is made anew.
 *
 * Thread: one at a time; calls block. */
#ifndef HR_NODE_AUDIT_LOG_FILE_H
#define HR_NODE_AUDIT_LOG_FILE_H

#include <stdint.h>

#include "base/span.h"
#include "node/config/node/config_values.h"

#define HR_LOG_PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + 32)

struct hr_log_file {
    /* Set by the caller. */
    char path[HR_LOG_PATH_BYTES];
    uint64_t bytes_max;  /* of one file; only a single line may exceed it */
    uint32_t file_count; /* 2 or more */
    uint64_t generation; /* of the file at PATH: one more with each rotation */

    bool is_open;
    bool is_stream;
    bool is_shared; /* the stream is a descriptor that the process inherited, and may block */
    bool is_torn;   /* the last line has no end */
    int fd;
    uint64_t bytes;
};

/* 0, or an errno. */
int hr_log_file_open(struct hr_log_file *file);

/* Opens the file if need be. Returns 0 or an errno; *ret_bytes is how much was written in either case: whole lines. */
int hr_log_file_append(struct hr_log_file *file, struct hr_span lines, size_t *ret_bytes);

void hr_log_file_close(struct hr_log_file *file);

/* Deletes the file at `path`, and those that it was rotated to. */
void hr_log_file_remove(const char *path);

/* The path of the file that was rotated `age` times. */
void hr_log_file_path(const char *path, uint32_t age, char ret_path[HR_LOG_PATH_BYTES + 16]);

#endif

/* Init writer: makes the files and folders of `headroom init` and `headroom gateway`. It replaces no file. The first
 * error sticks and makes all later calls do nothing, and then hr_init_writer_close removes all that was made.
 *
 * Thread: the main one. Memory: heap, until it is closed. */
#ifndef HR_CLI_INIT_INIT_WRITER_H
#define HR_CLI_INIT_INIT_WRITER_H

#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "node/text/file_bytes.h"

#define HR_INIT_PUBLIC 0644
#define HR_INIT_SECRET 0600

/* Zero all but `top` to begin. */
struct hr_init_writer {
    const char *top; /* the folder that holds all others */
    bool has_failed;
    struct hr_problem problem;
    char folder[PATH_MAX]; /* the current one, where files are read and written */
    size_t made_count;
    char **made;
};

/* Fails with errno. */
void hr_init_writer_fail(struct hr_init_writer *w, const char *what, const char *path);

/* Makes the top folder, unless it exists and is empty. `advice` ends the error if it is in use. */
void hr_init_writer_make_top(struct hr_init_writer *w, const char *advice);

/* Goes to TOP/FOLDER/NAME. Either may be empty. */
void hr_init_writer_go_to(struct hr_init_writer *w, const char *folder, const char *name);

/* Whether the current folder has this entry. */
bool hr_init_writer_has(const struct hr_init_writer *w, const char *name);

/* Makes a folder inside the current one, and goes there. */
void hr_init_writer_make_folder(struct hr_init_writer *w, const char *name, mode_t mode);

/* Opens a new file, which hr_init_writer_finish closes before anything else is made. NULL after an error. */
FILE *hr_init_writer_create(struct hr_init_writer *w, const char *name, mode_t mode);
void hr_init_writer_finish(struct hr_init_writer *w, FILE *file);

void hr_init_writer_write(struct hr_init_writer *w, const char *name, mode_t mode, struct hr_file_bytes content);
void hr_init_writer_read(struct hr_init_writer *w, const char *name, struct hr_file_bytes *ret_content);

/* Adds all of the text to an existing file, or nothing. It is not undone, so call it last. */
void hr_init_writer_append(struct hr_init_writer *w, const char *name, struct hr_file_bytes text);

/* Copies the entries of `source` that `is_wanted` accepts into the current folder, with all that is in them. Links
 * are followed. Hidden entries are left out, and so is a node's data folder. */
void hr_init_writer_copy(struct hr_init_writer *w, const char *source, bool (*is_wanted)(const char *name));

/* Returns an exit status, and has printed the error. */
HR_MUST int hr_init_writer_close(struct hr_init_writer *w);

#endif

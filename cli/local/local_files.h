/* Local files: what a local cluster needs on the disk before it can be started (cli/local/local_run.h): its
 * folder, with the secret, a file for each node, the links and certificates; and the programs.
 *
 * Each returns an exit status, and has printed its one line where that is not HR_EXIT_DONE.
 * Thread: the main one. */
#ifndef HR_CLI_LOCAL_LOCAL_FILES_H
#define HR_CLI_LOCAL_LOCAL_FILES_H

#include "base/err.h"
#include "cli/local/local_run.h"

/* Finds headroomd, and headroom-chaos where there are links, beside the program that runs. */
HR_MUST int hr_local_find_programs(struct hr_local *local);

/* Takes a limits file that is good. NULL: none. */
HR_MUST int hr_local_take_limits(struct hr_local *local, const char *limits);

/* Makes the folder where it is not there. NULL: a fresh temporary one. */
HR_MUST int hr_local_make_folder(struct hr_local *local, const char *folder);

/* A file of the folder, open for writing. If `out` is NULL, close reports why. */
struct hr_local_file {
    FILE *out;
    char path[HR_CONFIG_PATH_BYTES_MAX + HR_CONFIG_NAME_BYTES_MAX + 8];
};
struct hr_local_file hr_local_file_create(const struct hr_local *local, const char *name, const char *suffix);
HR_MUST int hr_local_file_close(struct hr_local_file *file);

/* Finds ports, and writes all files. wan_delay: of the links, if there are any, as "80ms". */
HR_MUST int hr_local_write_files(struct hr_local *local, const char *wan_delay);

/* With all that is in it. */
void hr_local_remove_folder(const struct hr_local *local);

#endif

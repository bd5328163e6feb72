#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "chaos/live/run.h"
#include "node/text/cmd.h"

#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + HR_CONFIG_NAME_BYTES_MAX + 16)

/* Where Debian has it, for whatever machine. */
#define LIBRARY "/usr/lib/*/faketime/libfaketime.so.1"

int hr_run_clock_set(const struct hr_run *run, uint32_t node, int64_t wall_ms)
{
    char path[PATH_BYTES], new_path[PATH_BYTES + 4];
    hr_local_clock_path(&run->local, node, path, sizeof(path));
    (void)snprintf(new_path, sizeof(new_path), "%s.new", path);
    FILE *out = fopen(new_path, "we");
    if (out == NULL) {
        return hr_cmd_fail_errno("cannot write the file", new_path);
    }
    uint64_t off_ms = wall_ms < 0 ? -(uint64_t)wall_ms : (uint64_t)wall_ms;
    (void)fprintf(out, "%c%llu.%03u\n", wall_ms < 0 ? '-' : '+', (unsigned long long)(off_ms / 1000),
                  (unsigned)(off_ms % 1000));
    bool is_written = ferror(out) == 0;
    is_written = fclose(out) == 0 && is_written;
    return is_written && rename(new_path, path) == 0 ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot write the file", path);
}

static bool find_library(struct hr_local *local)
{
    glob_t found;
    if (glob(LIBRARY, 0, NULL, &found) != 0) {
        return false;
    }
    (void)snprintf(local->faketime, sizeof(local->faketime), "%s", found.gl_pathv[0]);
    globfree(&found);
    return true;
}

int hr_run_clock_open(struct hr_run *run)
{
    if (!run->is_faketime) {
        return HR_EXIT_DONE;
    }
    if (!find_library(&run->local)) {
        errno = ENOENT;
        (void)hr_cmd_fail_errno("--faketime needs libfaketime", LIBRARY);
        return HR_EXIT_UNREACHABLE;
    }
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < run->local.plan.node_count && status == HR_EXIT_DONE; i++) {
        status = hr_run_clock_set(run, i, 0);
    }
    return status;
}

#include "node/cli/config/envoy_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "node/admin/preflight.h"
#include "node/door/envoy/config/config_file.h"
#include "node/door/envoy/config/folder.h"
#include "node/door/envoy/config/strict_caps.h"
#include "node/text/file_bytes.h"

bool hr_envoy_check_applies(const char *path)
{
    struct stat status;
    struct hr_file_bytes file;
    struct hr_problem problem;
    if (stat(path, &status) == 0 && S_ISDIR(status.st_mode)) {
        return true;
    }
    if (!hr_file_read(path, HR_DOC_BYTES_MAX, &file, &problem)) {
        return false;
    }
    bool is_one = hr_envoy_file_is_one((struct hr_span){file.at, file.bytes});
    free(file.at);
    return is_one;
}

/* A note goes into JSON as it is, and a file's name may be anything. */
static void add_note(struct hr_notes *notes, struct hr_problem note)
{
    for (char *at = note.where; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\' || (unsigned char)*at > '~') {
            *at = '?';
        }
    }
    hr_notes_add(notes, "%s (%s)", note.what, note.where);
}

static bool check_caps(const struct hr_envoy_tree *tree, const char *path, uint32_t region_count,
                       struct hr_notes *notes, struct hr_problem *problem)
{
    struct hr_limits_file *caps = hr_envoy_strict_caps(tree, path, problem);
    if (caps == NULL) {
        return false;
    }
    hr_notes_add_limits(notes, caps, region_count);
    bool fits = hr_preflight_limits(caps->limits, caps->limit_count, region_count, problem);
    hr_problem_where(problem, "%s", path);
    hr_limits_file_free(caps);
    return fits;
}

bool hr_envoy_check(const struct hr_envoy_config *config, uint32_t region_count, struct hr_notes *notes,
                    struct hr_envoy_counts *ret_counts, struct hr_problem *ret_problem)
{
    struct hr_envoy_tree *tree = hr_envoy_folder_load(config, ret_problem);
    if (tree == NULL) {
        return false;
    }
    if (config->folder[0] != '\0' && tree->domain_count == 0) {
        hr_notes_add(notes, "the folder has no files, so it limits nothing");
    }
    for (uint32_t i = 0; i < tree->note_count; i++) {
        add_note(notes, tree->notes[i]);
    }
    *ret_counts = (struct hr_envoy_counts){tree->domain_count, tree->limit_count};
    bool fits = check_caps(tree, config->folder, region_count, notes, ret_problem);
    hr_envoy_tree_free(tree);
    return fits;
}

void hr_envoy_check_print(const struct hr_envoy_config *config, struct hr_envoy_counts counts)
{
    if (config->folder[0] != '\0') {
        (void)printf("%s: ok, %" PRIu32 " limit%s in %" PRIu32 " domain%s\n", config->folder, counts.limits,
                     counts.limits == 1 ? "" : "s", counts.domains, counts.domains == 1 ? "" : "s");
    }
}

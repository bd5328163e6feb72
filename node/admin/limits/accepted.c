#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/defect.h"
#include "base/minmax.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/config/limits/limits.h"
#include "node/core/placement_check.h"
#include "node/text/file_bytes.h"

#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + sizeof("/" HR_ACCEPTED_LIMITS_NAME ".new"))

/* The caller frees the bytes. They are NULL if the file cannot be read. */
static struct hr_file_bytes read_bytes(const char *path)
{
    struct hr_file_bytes file;
    struct hr_problem ignored;
    return hr_file_read(path, HR_LIMITS_FILE_BYTES_MAX, &file, &ignored) ? file : (struct hr_file_bytes){NULL, 0};
}

static struct hr_file_bytes read_copy(const char *data)
{
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof(path), "%s/" HR_ACCEPTED_LIMITS_NAME, data);
    return read_bytes(path);
}

static bool has_text(struct hr_file_bytes file, struct hr_span text)
{
    return file.at != NULL && hr_span_equal((struct hr_span){file.at, file.bytes}, text);
}

/* Takes the bytes. Lists and databases are found beside `path`, and only read if is_whole. NULL: there is no copy, or
 * it does not load. */
static struct hr_limits_file *parse_copy(struct hr_file_bytes copy, const char *path, bool is_whole)
{
    struct hr_problem ignored = {0};
    struct hr_limits_file *file = NULL;
    if (copy.at != NULL) {
        file = (is_whole ? hr_limits_file_parse : hr_limits_file_parse_alone)((struct hr_span){copy.at, copy.bytes},
                                                                              path, &ignored);
    }
    free(copy.at);
    return file;
}

bool hr_accepted_limits_open(struct hr_control *control, const char *data, enum hr_accepted_copy *ret_copy,
                             struct hr_problem *ret_problem)
{
    const char *path = control->config->limits[0] == '\0' ? NULL : control->config->limits;
    struct hr_limits_file *outline = NULL;
    bool is_same = false;
    if (path != NULL) {
        const struct hr_file_bytes file = read_bytes(path), copy = read_copy(data);
        is_same = copy.at != NULL && has_text(file, (struct hr_span){copy.at, copy.bytes});
        if (!is_same) {
            outline = parse_copy(copy, path, false);
        } else {
            free(copy.at);
        }
        free(file.at);
    }
    if (outline != NULL &&
        !hr_preflight_limits(outline->limits, outline->limit_count, control->config->region_count, ret_problem)) {
        hr_limits_file_free(outline); /* the limits file may have changed to suit a new node file */
        outline = NULL;
    }
    *ret_copy = is_same ? HR_ACCEPTED_SAME : outline != NULL ? HR_ACCEPTED_DIFFERS : HR_ACCEPTED_NONE;
    control->catalog =
        outline != NULL ? hr_catalog_new_with(path, outline, ret_problem) : hr_catalog_new(path, ret_problem);
    return control->catalog != NULL;
}

bool hr_accepted_limits_try(struct hr_control *control, struct hr_limits_file *file, struct hr_problem *ret_problem)
{
    const struct hr_limit_set *set =
        file == NULL ? NULL : hr_catalog_prepare_reload(control->catalog, file, ret_problem);
    if (set != NULL) {
        hr_problem_where(ret_problem, "%s", control->config->limits);
    }
    if (set == NULL || (!hr_limits_are_acceptable(control, set, ret_problem) && !hr_defect(START_UNGUARDED))) {
        return false;
    }
    hr_catalog_commit(control->catalog);
    return true;
}

bool hr_accepted_limits_switch(struct hr_control *control, const char *data, bool may_fall_back,
                               struct hr_problem *ret_problem)
{
    struct hr_problem ignored; /* the operator has to mend the limits file, not the copy */
    if (hr_accepted_limits_try(control, hr_catalog_read_file(control->catalog, ret_problem), ret_problem)) {
        return true;
    }
    if (!may_fall_back ||
        !hr_accepted_limits_try(control, parse_copy(read_copy(data), control->config->limits, true), &ignored)) {
        return false;
    }
    control->has_reload_fault = true;
    control->reload_fault = *ret_problem;
    hr_control_log(control, HR_LOG_ERROR, "reload_refused",
                   HR_LOG_FIELDS(hr_log_text("what", hr_span_of(ret_problem->what)),
                                 hr_log_text("where", hr_span_of(ret_problem->where)),
                                 hr_log_text("using", HR_SPAN(HR_ACCEPTED_LIMITS_NAME))));
    return true;
}

/* The copy's modification time says when its limits were accepted. */
static struct hr_wall time_of_copy(const char *data, struct hr_wall now)
{
    char path[PATH_BYTES];
    struct stat status;
    (void)snprintf(path, sizeof(path), "%s/" HR_ACCEPTED_LIMITS_NAME, data);
    if (stat(path, &status) != 0 || status.st_mtim.tv_sec <= 0 || status.st_mtim.tv_sec > now.ns / HR_NS_PER_S) {
        return (struct hr_wall){1}; /* unknown, so any other file counts as newer */
    }
    return (struct hr_wall){status.st_mtim.tv_sec * HR_NS_PER_S + status.st_mtim.tv_nsec};
}

/* A file with the same limits keeps its time, or a reload would make an outdated file the newest. */
static void set_file_version(struct hr_control *control, struct hr_wall accepted_at)
{
    const struct hr_file_version old = hr_file_check_version(control->cores[0]);
    const uint64_t digest = hr_limits_digest_file(hr_catalog_file(control->catalog));
    if (old.accepted_at.ns == 0 || digest != old.digest) {
        accepted_at.ns = hr_max(accepted_at.ns, old.accepted_at.ns + 1);
        hr_file_check_set_version(control->cores[0], (struct hr_file_version){digest, accepted_at});
    }
    control->is_file_version_set = true;
}

/* True if the limits file differs from the copy only in such things as comments. */
static bool has_limits_of_copy(const struct hr_control *control, const char *data)
{
    const char *path = control->config->limits;
    struct hr_limits_file *copy = parse_copy(read_copy(data), path, false);
    struct hr_limits_file *file = parse_copy(read_bytes(path), path, false);
    const bool has = copy != NULL && file != NULL && hr_limits_digest_file(copy) == hr_limits_digest_file(file);
    hr_limits_file_free(copy);
    hr_limits_file_free(file);
    return has;
}

void hr_accepted_limits_ask_region(struct hr_control *control, const char *data, enum hr_accepted_copy copy)
{
    const struct hr_wall now = hr_clock_now(control->clock).wall;
    const bool runs_copy = copy == HR_ACCEPTED_SAME || control->has_reload_fault ||
                           (copy == HR_ACCEPTED_DIFFERS && has_limits_of_copy(control, data));
    set_file_version(control, runs_copy ? time_of_copy(data, now) : now);
    if (runs_copy) {
        hr_file_check_open(control->cores[0]);
    } else if (copy == HR_ACCEPTED_NONE) {
        hr_placement_check_open(control->cores[0], control->config->data[0] != '\0');
    }
}

static bool write_copy(const char *data, struct hr_span text, struct hr_wall accepted_at, struct hr_problem *problem)
{
    const struct timespec time = {accepted_at.ns / HR_NS_PER_S, accepted_at.ns % HR_NS_PER_S};
    char path[PATH_BYTES], fresh[PATH_BYTES];
    (void)snprintf(path, sizeof(path), "%s/" HR_ACCEPTED_LIMITS_NAME, data);
    (void)snprintf(fresh, sizeof(fresh), "%s/" HR_ACCEPTED_LIMITS_NAME ".new", data);
    FILE *out = fopen(fresh, "we");
    bool is_written = out != NULL && fwrite(text.at, 1, text.bytes, out) == text.bytes && fflush(out) == 0;
    if (is_written) {
        (void)futimens(fileno(out), (struct timespec[]){time, time}); /* else the time of writing stands in */
        is_written = fsync(fileno(out)) == 0;
    }
    is_written &= out != NULL && fclose(out) == 0;
    return (is_written && rename(fresh, path) == 0) || hr_problem_errno(problem, path, "cannot write the file");
}

static void warn_of_lists(const struct hr_control *control)
{
    struct hr_notes notes = {.count = 0};
    hr_notes_add_lists(&notes, hr_catalog_file(control->catalog));
    for (uint32_t i = 0; i < notes.count; i++) {
        hr_control_log(control, HR_LOG_WARN, "config", HR_LOG_FIELDS(hr_log_text("doubt", hr_span_of(notes.texts[i]))));
    }
}

void hr_accepted_limits_turn(struct hr_control *control, const char *data)
{
    if (!control->is_file_version_set) {
        set_file_version(control, control->reloaded.wall);
    }
    if (control->are_limits_saved || !control->has_taken_part || control->config->data[0] == '\0') {
        return;
    }
    control->are_limits_saved = true;
    warn_of_lists(control);
    const struct hr_span text = hr_catalog_file(control->catalog)->text; /* empty if it is the copy, or no file */
    struct hr_file_bytes copy = read_copy(data);
    struct hr_problem problem;
    if (text.bytes > 0 && !has_text(copy, text) &&
        !write_copy(data, text, hr_file_check_version(control->cores[0]).accepted_at, &problem)) {
        hr_control_log(control, HR_LOG_ERROR, "limits_not_saved",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of(problem.what)),
                                     hr_log_text("where", hr_span_of(problem.where))));
    }
    free(copy.at);
}

bool hr_accepted_limits_allow(const char *data, const struct hr_limits_file *file, struct hr_problem *ret_problem)
{
    struct hr_limits_file *old = parse_copy(read_copy(data), HR_ACCEPTED_LIMITS_NAME, false);
    bool is_allowed =
        old == NULL ||
        hr_limits_keep_placement(&(struct hr_limit_set){.limits = old->limits, .limit_count = old->limit_count},
                                 &(struct hr_limit_set){.limits = file->limits, .limit_count = file->limit_count},
                                 ret_problem);
    hr_limits_file_free(old);
    return is_allowed;
}

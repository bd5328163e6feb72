#include "cli/init/init_writer.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/config/doc/doc_yaml.h"
#include "node/text/cmd.h"

#define COPY_DEPTH_MAX 8

void hr_init_writer_fail(struct hr_init_writer *w, const char *what, const char *path)
{
    if (!w->has_failed) {
        w->has_failed = !hr_problem_errno(&w->problem, path, what);
    }
}

/* NULL after an error; else the caller's to free. */
static char *join(struct hr_init_writer *w, const char *folder, const char *name)
{
    char *path = NULL;
    if (!w->has_failed && asprintf(&path, "%s/%s", folder, name) < 0) {
        hr_init_writer_fail(w, "cannot name a file", folder);
    }
    return w->has_failed ? NULL : path;
}

/* Takes the path, and remembers it if it was made. */
static void note_made(struct hr_init_writer *w, char *path, bool is_made)
{
    char **grown = is_made ? reallocarray(w->made, w->made_count + 1, sizeof(*grown)) : NULL;
    if (grown != NULL) {
        w->made = grown;
        w->made[w->made_count++] = path;
        return;
    }
    hr_init_writer_fail(w, "cannot create it", path);
    if (is_made) {
        (void)remove(path);
    }
    free(path);
}

static bool has_entry(const char *folder, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof(path), "%s/%s", folder, name) < (int)sizeof(path) && access(path, F_OK) == 0;
}

/* --- folders --- */

static bool is_empty_folder(const char *path)
{
    DIR *folder = opendir(path);
    int count = 0;
    while (folder != NULL && count <= 2 && readdir(folder) != NULL) {
        count++;
    }
    return folder != NULL && closedir(folder) == 0 && count <= 2;
}

void hr_init_writer_make_top(struct hr_init_writer *w, const char *advice)
{
    if (access(w->top, F_OK) != 0) {
        char *path = strdup(w->top);
        note_made(w, path, path != NULL && mkdir(path, 0700) == 0);
    } else if (!is_empty_folder(w->top)) {
        w->has_failed = true;
        hr_problem_what(&w->problem, "this exists and is not an empty folder; %s", advice);
        hr_problem_where(&w->problem, "%s", w->top);
    }
}

void hr_init_writer_go_to(struct hr_init_writer *w, const char *folder, const char *name)
{
    (void)snprintf(w->folder, sizeof(w->folder), "%s%s%s%s%s", w->top, folder[0] != '\0' ? "/" : "", folder,
                   name[0] != '\0' ? "/" : "", name);
}

bool hr_init_writer_has(const struct hr_init_writer *w, const char *name)
{
    return has_entry(w->folder, name);
}

void hr_init_writer_make_folder(struct hr_init_writer *w, const char *name, mode_t mode)
{
    char *path = join(w, w->folder, name);
    if (path != NULL) {
        (void)snprintf(w->folder, sizeof(w->folder), "%s", path);
        note_made(w, path, mkdir(path, mode) == 0);
    }
}

/* --- files --- */

FILE *hr_init_writer_create(struct hr_init_writer *w, const char *name, mode_t mode)
{
    char *path = join(w, w->folder, name);
    if (path == NULL) {
        return NULL;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    note_made(w, path, fd >= 0);
    if (fd < 0) {
        return NULL;
    }
    FILE *file = w->has_failed ? NULL : fdopen(fd, "w");
    if (file == NULL) {
        hr_init_writer_fail(w, "cannot write a file", w->folder);
        (void)close(fd);
    }
    return file;
}

void hr_init_writer_finish(struct hr_init_writer *w, FILE *file)
{
    bool is_written = ferror(file) == 0;
    if (fclose(file) != 0 || !is_written) {
        hr_init_writer_fail(w, "cannot write the file", w->made[w->made_count - 1]);
    }
}

void hr_init_writer_write(struct hr_init_writer *w, const char *name, mode_t mode, struct hr_file_bytes content)
{
    FILE *file = hr_init_writer_create(w, name, mode);
    if (file != NULL) {
        (void)fwrite(content.at, 1, content.bytes, file);
        hr_init_writer_finish(w, file);
    }
}

void hr_init_writer_read(struct hr_init_writer *w, const char *name, struct hr_file_bytes *ret_content)
{
    char *path = join(w, w->folder, name);
    w->has_failed = w->has_failed || !hr_file_read(path, HR_DOC_BYTES_MAX, ret_content, &w->problem);
    free(path);
}

void hr_init_writer_append(struct hr_init_writer *w, const char *name, struct hr_file_bytes text)
{
    char *path = join(w, w->folder, name);
    if (path == NULL) {
        return;
    }
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    const off_t end = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
    if (end < 0 || dprintf(fd, "%.*s", (int)text.bytes, text.at) != (int)text.bytes) {
        hr_init_writer_fail(w, "cannot write the file", path);
        if (end >= 0 && ftruncate(fd, end) != 0) {
            (void)hr_cmd_fail_errno("cannot undo the write", path);
        }
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    free(path);
}

/* --- copies --- */

/* In pieces, because a GeoIP database may be large. */
static void copy_file(struct hr_init_writer *w, const char *source, const char *name, mode_t mode)
{
    char piece[BUFSIZ];
    FILE *in = fopen(source, "re");
    if (in == NULL) {
        hr_init_writer_fail(w, "cannot open the file", source);
        return;
    }
    FILE *out = hr_init_writer_create(w, name, mode);
    while (out != NULL && ferror(out) == 0 && ferror(in) == 0 && feof(in) == 0) {
        const size_t bytes = fread(piece, 1, sizeof(piece), in);
        (void)fwrite(piece, 1, bytes, out);
    }
    if (ferror(in) != 0) {
        hr_init_writer_fail(w, "cannot read the file", source);
    }
    if (out != NULL) {
        hr_init_writer_finish(w, out);
    }
    (void)fclose(in);
}

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

/* `is_wanted` NULL: all are. */
static void copy_folder(struct hr_init_writer *w, const char *source, /* NOLINT(misc-no-recursion) */
                        bool (*is_wanted)(const char *name), int depth)
{
    struct dirent **entries = NULL;
    const size_t folder_bytes = strlen(w->folder);
    if (depth > COPY_DEPTH_MAX && !w->has_failed) {
        w->has_failed = !hr_problem_set(&w->problem, source, "this folder is nested too deeply to be copied");
    }
    const int count = scandir(source, &entries, is_visible, alphasort);
    if (count < 0) {
        hr_init_writer_fail(w, "cannot read the folder", source);
    }
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        char *path = is_wanted == NULL || is_wanted(name) ? join(w, source, name) : NULL;
        struct stat entry = {0};
        if (path != NULL && stat(path, &entry) != 0) {
            hr_init_writer_fail(w, "cannot open the file", path);
        } else if (path != NULL && S_ISREG(entry.st_mode)) {
            copy_file(w, path, name, entry.st_mode & HR_INIT_PUBLIC);
        } else if (path != NULL && S_ISDIR(entry.st_mode) && !has_entry(path, "store/data.mdb")) {
            hr_init_writer_make_folder(w, name, 0755);
            copy_folder(w, path, NULL, depth + 1);
            w->folder[folder_bytes] = '\0';
        }
        free(path);
        free(entries[i]);
    }
    free(entries);
}

void hr_init_writer_copy(struct hr_init_writer *w, const char *source, bool (*is_wanted)(const char *name))
{
    copy_folder(w, source, is_wanted, 0);
}

int hr_init_writer_close(struct hr_init_writer *w)
{
    int status = w->has_failed ? hr_cmd_fail(&w->problem) : HR_EXIT_DONE;
    while (w->made_count > 0) {
        char *path = w->made[--w->made_count];
        if (w->has_failed && remove(path) != 0) {
            (void)hr_cmd_fail_errno("cannot remove it", path);
        }
        free(path);
    }
    free(w->made);
    return status;
}

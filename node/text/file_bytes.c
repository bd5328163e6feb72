#include "node/text/file_bytes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/minmax.h"

/* One byte of room more than is expected tells a file that has grown, or whose size is not true, as under /proc. */
static bool read_all(int fd, const char *path, size_t expected, size_t bytes_max, struct hr_file_bytes *file,
                     struct hr_problem *ret_problem)
{
    for (size_t room = 0; expected <= bytes_max && file->bytes <= bytes_max;) {
        if (file->bytes == room) {
            room = hr_min(hr_max(expected, 2 * room), bytes_max) + 1;
            char *at = realloc(file->at, room);
            if (at == NULL) {
                return hr_problem_set(ret_problem, path, "not enough memory to read the file");
            }
            file->at = at;
        }
        ssize_t count = read(fd, file->at + file->bytes, room - file->bytes);
        if (count < 0 && errno != EINTR) {
            return hr_problem_errno(ret_problem, path, "cannot read the file");
        }
        if (count == 0) {
            return true;
        }
        file->bytes += count > 0 ? (size_t)count : 0;
    }
    hr_problem_what(ret_problem, "the file is too long: at most %zu bytes are read", bytes_max);
    hr_problem_where(ret_problem, "%s", path);
    return false;
}

static bool read_open(int fd, const char *path, size_t bytes_max, struct hr_file_bytes *ret_file,
                      struct hr_problem *ret_problem)
{
    struct stat status;
    if (fstat(fd, &status) != 0) {
        return hr_problem_errno(ret_problem, path, "cannot look at the file");
    }
    if (S_ISDIR(status.st_mode)) {
        return hr_problem_set(ret_problem, path, "this is a folder, not a file");
    }
    if (!S_ISREG(status.st_mode)) {
        return hr_problem_set(ret_problem, path, "this is not a regular file");
    }
    struct hr_file_bytes file = {NULL, 0};
    if (!read_all(fd, path, (size_t)status.st_size, bytes_max, &file, ret_problem)) {
        free(file.at);
        return false;
    }
    *ret_file = file;
    return true;
}

bool hr_file_read(const char *path, size_t bytes_max, struct hr_file_bytes *ret_file, struct hr_problem *ret_problem)
{
    /* Without O_NONBLOCK, opening a pipe would wait for someone to write to it. */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return hr_problem_errno(ret_problem, path, "cannot open the file");
    }
    bool is_read = read_open(fd, path, bytes_max, ret_file, ret_problem);
    (void)close(fd); /* it was only read from: nothing can be lost */
    return is_read;
}

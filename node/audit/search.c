#include "node/audit/search.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/minmax.h"
#include "node/audit/entry.h"

/* The clock of a file's time stamps may lag, or be another machine's. */
#define CLOCK_SLACK_S 3600

void hr_search_step_free(struct hr_search_step *step)
{
    free(step->memory);
    free(step->lines);
    *step = (struct hr_search_step){0};
}

/* Looks at a whole line that ends at that offset. True if it is the one that query->after names. */
static bool is_after(const struct hr_query *query, struct hr_span line, uint64_t end, struct hr_search_step *step)
{
    if (step->newest.end == 0) {
        step->newest = (struct hr_log_position){hr_plain_hash(line.at, line.bytes, 0), end};
    }
    step->has_met_after = end == query->after.end && hr_plain_hash(line.at, line.bytes, 0) == query->after.hash;
    return step->has_met_after;
}

/* `text` begins at `from` in the file; unless that is 0, what is before its first newline is left for the next step. */
static void scan(const struct hr_query *query, struct hr_span text, uint64_t from, struct hr_search_step *step)
{
    size_t end = text.bytes, found_bytes = 0;
    while (end > 0 && step->count < query->count) {
        size_t line_end = text.at[end - 1] == '\n' ? end - 1 : end;
        const char *before = memrchr(text.at, '\n', line_end);
        if (before == NULL && from > 0) {
            if (end == text.bytes) {
                end = 0; /* a line that fills a whole step is no entry */
            }
            break;
        }
        size_t start = before == NULL ? 0 : (size_t)(before - text.at) + 1;
        const struct hr_span line = {text.at + start, line_end - start};
        if (query->bytes_max > 0 && found_bytes > 0 && found_bytes + line.bytes > query->bytes_max) {
            break;
        }
        if (line_end < end && is_after(query, line, from + end, step)) {
            break;
        }
        end = start;
        const struct hr_span time = hr_entry_time(line);
        if (time.bytes > 0) {
            step->reached = time;
        }
        if (hr_query_matches(query, line)) {
            step->lines[step->count++] = line;
            found_bytes += line.bytes;
        }
    }
    step->offset = from + end;
}

int hr_search_step(int fd, const struct hr_query *query, uint64_t offset, struct hr_search_step *ret_step)
{
    struct stat status;
    *ret_step = (struct hr_search_step){0};
    if (fstat(fd, &status) != 0) {
        return errno;
    }
    if (!S_ISREG(status.st_mode)) {
        return S_ISDIR(status.st_mode) ? EISDIR : ESPIPE;
    }
    ret_step->is_too_old = status.st_mtime + CLOCK_SLACK_S < query->since.ns / HR_NS_PER_S;
    uint64_t end = offset == 0 || offset > (uint64_t)status.st_size ? (uint64_t)status.st_size : offset;
    size_t bytes = end < HR_SEARCH_STEP_BYTES ? (size_t)end : HR_SEARCH_STEP_BYTES;
    if (query->after.end > 0 && query->after.end <= end) { /* if that line is in this file, this much holds it */
        bytes = hr_min(bytes, (size_t)(end - query->after.end) + HR_ENTRY_BYTES_MAX + 1);
    }
    if (ret_step->is_too_old || bytes == 0) {
        return 0;
    }
    ret_step->memory = malloc(bytes);
    ret_step->lines = calloc(query->count, sizeof(*ret_step->lines));
    ssize_t count = ret_step->memory == NULL || ret_step->lines == NULL
                        ? -1
                        : pread(fd, ret_step->memory, bytes, (off_t)(end - bytes));
    if (count < 0) {
        int error = errno;
        hr_search_step_free(ret_step);
        return error;
    }
    scan(query, (struct hr_span){ret_step->memory, (size_t)count}, end - bytes, ret_step);
    return 0;
}

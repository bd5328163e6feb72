#include <stdlib.h>
#include <string.h>

#include "node/admin/dashboard/dashboard.h"

static const struct hr_activity_sample *sample_at(const struct hr_activity_history *history, uint64_t serial)
{
    return history->ring[serial % HR_HISTORY_SAMPLES_MAX];
}

static void drop_oldest(struct hr_activity_history *history)
{
    struct hr_activity_sample *oldest = history->ring[history->first++ % HR_HISTORY_SAMPLES_MAX];
    history->bytes -= oldest->body.bytes;
    free(oldest);
}

void hr_history_deinit(struct hr_activity_history *history)
{
    while (history->first < history->next) {
        drop_oldest(history);
    }
}

bool hr_history_add(struct hr_activity_history *history, const struct hr_activity_sample *sample)
{
    size_t bytes = sample->body.bytes;
    struct hr_activity_sample *copy = bytes <= HR_SAMPLE_BYTES_MAX ? malloc(sizeof(*copy) + bytes) : NULL;
    if (copy == NULL) {
        return false;
    }
    *copy = *sample;
    copy->body.at = memcpy(copy + 1, sample->body.at, bytes);
    while (history->next - history->first == HR_HISTORY_SAMPLES_MAX || history->bytes + bytes > HR_HISTORY_BYTES_MAX) {
        drop_oldest(history);
    }
    history->ring[history->next++ % HR_HISTORY_SAMPLES_MAX] = copy;
    history->bytes += bytes;
    return true;
}

void hr_history_expire(struct hr_activity_history *history, hr_ns now)
{
    while (history->first < history->next && now - sample_at(history, history->first)->ended_at > HR_HISTORY_NS) {
        drop_oldest(history);
    }
}

const struct hr_activity_sample *hr_history_next(const struct hr_activity_history *history, uint64_t *cursor)
{
    if (*cursor < history->first) {
        *cursor = history->first;
    }
    if (*cursor >= history->next) {
        *cursor = history->next;
        return NULL;
    }
    return sample_at(history, (*cursor)++);
}

/* Recorder: one worker's observer for the decision log. It turns decisions into entries for the writer.
 *
 * With `denied: auto` it logs every denial while they are few, and lowers the rate in a flood, which would otherwise
 * slow the node and rotate the log's history away. Each counter's first denials are logged even then.
 *
 * `threshold` entries are not sampled, and have a queue of their own, which no flood of decisions can fill.
 *
 * Thread: the worker's. Memory: the struct, some 2.3 MiB, of which little is touched. */
#ifndef HR_NODE_AUDIT_RECORDER_H
#define HR_NODE_AUDIT_RECORDER_H

#include "node/audit/first_denials.h"
#include "node/audit/thresholds.h"
#include "node/audit/writer_uv.h"
#include "node/shard/shard.h"

/* What `denied: auto` aims at. */
#define HR_AUTO_DENIALS_PER_S 100

struct hr_recorder {
    /* Set by the caller, the rest being zero. */
    struct hr_shard *shard;
    struct hr_writer *writer;
    uint32_t queue, threshold_queue;
    struct hr_entry_author author;

    /* For `denied: auto`. The rate and the counts are of the denials that are not a counter's first. */
    bool is_auto, is_first; /* is_first: the denial that is being reported */
    uint32_t denied_ppm;
    hr_ns second_ends_at;
    uint64_t denials_logged, denials_seen; /* in this second */
    struct hr_first_denials firsts;

    struct hr_thresholds logged;
    uint64_t unwritten; /* the writer's count when `logged` was last cleared */

    char entry[HR_ENTRY_BYTES_MAX];
};

/* The recorder must stay at its address from now on. */
void hr_recorder_start(struct hr_recorder *recorder, const struct hr_audit_config *config);

/* In each turn of the worker. */
void hr_recorder_turn(struct hr_recorder *recorder, hr_ns now);

#endif

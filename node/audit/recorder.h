/* Recorder: one worker's observer for the decision log. It turns decisions into entries for the writer.
 *
 * With `denied: auto` it logs every denial while they are few, and lowers the rate in a flood, which would otherwise
 * slow the node and rotate the log's history away.
 *
 * Thread: the worker's. Memory: the struct, some 256 KiB, of which little is touched. */
#ifndef HR_NODE_AUDIT_RECORDER_H
#define HR_NODE_AUDIT_RECORDER_H

#include "node/audit/writer_uv.h"
#include "node/shard/shard.h"

/* What `denied: auto` aims at. */
#define HR_AUTO_DENIALS_PER_S 100

struct hr_recorder {
    /* Set by the caller, the rest being zero. */
    struct hr_shard *shard;
    struct hr_writer *writer;
    uint32_t queue;
    struct hr_entry_author author;

    uint32_t number; /* among the observers */
    struct hr_sample_rates rates;
    bool is_auto;
    hr_ns second_ends_at;
    uint64_t denials_logged, denials_estimated; /* in this second */
    char entry[HR_ENTRY_BYTES_MAX];
};

/* The recorder must stay at its address from now on. */
void hr_recorder_start(struct hr_recorder *recorder, const struct hr_audit_config *config);

/* In each turn of the worker. */
void hr_recorder_turn(struct hr_recorder *recorder, hr_ns now);

#endif

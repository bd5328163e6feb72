/* Recorder: sums up what all workers of this node decided during one interval, as the body of a sample:
 *
 *   [length in ms, admitted, denied, degraded,
 *    [[limit, admitted, denied, would deny]...], [[route, admitted, denied]...],
 *    [[counter, limit, admitted, denied]...], [["throttle" or "rule NAME", admitted, denied]...]]
 *
 * Totals and limits are exact; the rest is sampled (sampler.h). Later versions may append to any array.
 *
 * Thread: the first worker's. Memory: heap. */
#ifndef HR_NODE_ADMIN_DASHBOARD_RECORDER_H
#define HR_NODE_ADMIN_DASHBOARD_RECORDER_H

#include "node/admin/control.h"

/* Of one sample. */
#define HR_RECORDED_LIMITS_MAX 128U
#define HR_RECORDED_ROUTES_MAX 32U
#define HR_RECORDED_KEYS_MAX 16U
#define HR_RECORDED_OTHERS_MAX 16U

struct hr_sample_recorder;

/* Before the workers run. It observes them until they have stopped. NULL: no memory. */
struct hr_sample_recorder *hr_sample_recorder_new(const struct hr_control *control, const struct hr_hash_key *secret,
                                                  hr_ns now);
void hr_sample_recorder_free(struct hr_sample_recorder *recorder);

/* Ends the interval, for which it pauses the other workers. The body is good until the next call. False: no memory;
 * the interval goes on. */
bool hr_sample_recorder_take(struct hr_sample_recorder *recorder, hr_ns now, struct hr_span *ret_body);

#endif

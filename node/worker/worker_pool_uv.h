/* Worker pool: the worker threads of one node. It carries messages between them, and lets one of them pause the rest.
 *
 * Messages go through one ring for each ordered pair of workers (base/ring.h). A sleeping worker is woken once for all
 * messages from another worker's turn.
 *
 * Node-wide work (limits, status, the region's protocols) is done by one worker while all others are paused, so it may
 * read and change their state. A worker uses its core only while it holds its own lock, which is rarely contended.
 * Pausing takes all of these locks, like the "big reader lock" of Linux 2.4. An idle worker is not woken for a pause,
 * nor for a cross-shard request: the sender takes its lock and runs the request itself (a visit).
 *
 * Thread: as each function says; "the worker's" is the thread of the worker whose number is passed. Memory: heap. */
#ifndef HR_NODE_WORKER_WORKER_POOL_UV_H
#define HR_NODE_WORKER_WORKER_POOL_UV_H

#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/span.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h" /* HR_WORKERS_MAX */

/* Size of one ring. Little of it is touched while traffic is low. */
#define HR_WORKER_POOL_RING_BYTES (1U << 20)

struct hr_worker_pool;

/* NULL: out of memory. count: 2 to HR_WORKERS_MAX. */
HR_MUST struct hr_worker_pool *hr_worker_pool_new(uint32_t count);

/* Call after all workers have parted. Accepts NULL. */
void hr_worker_pool_free(struct hr_worker_pool *pool);

/* Join before the loop of `wake` runs. Part from its thread before the handle is closed. `wake` is borrowed in
 * between. */
void hr_worker_pool_join(struct hr_worker_pool *pool, uint32_t number, uv_async_t *wake);
void hr_worker_pool_part(struct hr_worker_pool *pool, uint32_t number);

/* --- messages; the worker's thread --- */

/* True if every ring from this worker has room for a message of `bytes`. Room returns as the receivers read. */
bool hr_worker_pool_has_room(struct hr_worker_pool *pool, uint32_t from, size_t bytes);

/* Queues a message until hr_worker_pool_publish. False: there is no room. */
bool hr_worker_pool_put(struct hr_worker_pool *pool, uint32_t from, uint32_t to, uint8_t kind, struct hr_span body);

/* Sends the queued messages and wakes the resting receivers. A busy worker checks for messages before it rests. */
void hr_worker_pool_publish(struct hr_worker_pool *pool, uint32_t from);

/* Returns the next message for a worker, valid until the next call. False: there is none at present. */
bool hr_worker_pool_next(struct hr_worker_pool *pool, uint32_t to, uint32_t *ret_from, uint8_t *ret_kind,
                         struct hr_span *ret_body);

/* --- RPC connections; any worker's thread --- */

/* The worker that has the fewest and is not full, or `preferred` if none has fewer. Two workers that ask at once may
 * get the same. */
uint32_t hr_worker_pool_least_connected(const struct hr_worker_pool *pool, uint32_t preferred);

/* Count a connection before its worker gets it. That worker reports how many have been closed or refused in all,
 * and the total at which it will be full. So connections that are still in transit take up its room too. */
void hr_worker_pool_count_connection(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_report_connections(struct hr_worker_pool *pool, uint32_t number, uint64_t ended,
                                       uint64_t given_max);

/* --- pausing --- */

/* A worker enters before it touches its core or any node-wide state, and leaves before it waits for events. Entering
 * may block for a pause. Entering again lets a waiting pause run, so anything read before the call may be stale. */
void hr_worker_pool_enter(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_leave(struct hr_worker_pool *pool, uint32_t number);

/* Leaves before sleeping: any later message wakes the worker. False: a message is already waiting, so do not sleep. */
bool hr_worker_pool_rest(struct hr_worker_pool *pool, uint32_t number);

/* Pauses all other workers until hr_worker_pool_go. The caller may itself be paused first, as in enter. Calls may
 * nest. */
void hr_worker_pool_stop(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_go(struct hr_worker_pool *pool, uint32_t number);

/* A survey pauses the workers that it reads, while the others continue. It excludes hr_worker_pool_stop. The
 * surveying worker leaves its core, and must enter it again. */
void hr_worker_pool_begin_survey(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_pause_one(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_resume_one(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_end_survey(struct hr_worker_pool *pool);

/* Tries to enter another worker's core as well, without waiting. False: that core is in use. Call no other pool
 * function during a visit. `wakes`: the visit has left work for the host, so wake it. */
bool hr_worker_pool_visit(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_end_visit(struct hr_worker_pool *pool, uint32_t host, bool wakes);

/* A mutex for short critical sections of any worker. Call no other pool function while holding it. */
void hr_worker_pool_lock(void *pool);
void hr_worker_pool_unlock(void *pool);

/* Tells all workers to drain. Any thread. */
void hr_worker_pool_drain(struct hr_worker_pool *pool);
bool hr_worker_pool_is_draining(const struct hr_worker_pool *pool);

/* Stages of a drain. ANSWERED: the worker has answered its clients and sends no more requests to the others. SILENT: it
 * sends no more messages. Each worker reports each stage once; one that failed to open never does. */
enum hr_worker_pool_stage { HR_WORKER_POOL_ANSWERED, HR_WORKER_POOL_SILENT, HR_WORKER_POOL_STAGES };
void hr_worker_pool_reach(struct hr_worker_pool *pool, enum hr_worker_pool_stage stage);
bool hr_worker_pool_have_reached(const struct hr_worker_pool *pool, enum hr_worker_pool_stage stage);

#endif

/* Worker pool: the workers of one node, each on a thread of its own: messages between them, and the moments at which
 * one of them acts for all.
 *
 * Messages go through a ring from each worker to each other (ring.h), and a worker that rests is woken once for all
 * that another's turn had to tell it.
 *
 * What concerns the whole node (its limits, its status, its part in the region) is done by one worker while all others
 * stand still: then it may read and change what is theirs. Each worker is at home in its own core only while it has its
 * own lock, which nobody else wants most of the time; whoever wants all stand still takes all of these locks (the
 * "big reader lock" of Linux 2.4). A worker that has nothing to do is not even woken for it; nor for a decision that
 * another wants of its core, which that one takes there itself (visit).
 *
 * Thread: as each function says; "the worker's" is the thread of the worker whose number it is given. Memory: heap. */
#ifndef HR_NODE_WORKER_WORKER_POOL_UV_H
#define HR_NODE_WORKER_WORKER_POOL_UV_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/span.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h" /* HR_WORKERS_MAX */

/* Of one ring; a node has one for each ordered pair of workers, and touches little of it while there is little to say.
 */
#define HR_WORKER_POOL_RING_BYTES (1U << 20)

struct hr_worker_pool;

/* NULL: no memory. count: 2 to HR_WORKERS_MAX. */
HR_MUST struct hr_worker_pool *hr_worker_pool_new(uint32_t count);

/* Requires: all have parted. NULL is fine. */
void hr_worker_pool_free(struct hr_worker_pool *pool);

/* Before the loop of `wake` runs, and from its thread before the handle is closed. `wake` is borrowed in between. */
void hr_worker_pool_join(struct hr_worker_pool *pool, uint32_t number, uv_async_t *wake);
void hr_worker_pool_part(struct hr_worker_pool *pool, uint32_t number);

/* --- messages; the worker's thread --- */

/* Is there room for one more message of so many bytes, to whomever? It comes as the others go on. */
bool hr_worker_pool_has_room(struct hr_worker_pool *pool, uint32_t from, size_t bytes);

/* It is on its way when it is published. False: there is no room. */
bool hr_worker_pool_put(struct hr_worker_pool *pool, uint32_t from, uint32_t to, uint8_t kind, struct hr_span body);

/* Sends what was put, and wakes whom it is for. Whoever is at work looks for messages before it rests, and is not
 * woken.
 */
void hr_worker_pool_publish(struct hr_worker_pool *pool, uint32_t from);

/* The next message for a worker; good until the next call. False: there is none at present. */
bool hr_worker_pool_next(struct hr_worker_pool *pool, uint32_t to, uint32_t *ret_from, uint8_t *ret_kind,
                         struct hr_span *ret_body);

/* --- all together --- */

/* Before a worker looks at its core, or at anything that is the node's: it may have to stand still before. Also where
 * it has entered already: then it lets others act who wait for that. So nothing that it has read before may be relied
 * on. Left at the end of each turn, before it waits for events. */
void hr_worker_pool_enter(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_leave(struct hr_worker_pool *pool, uint32_t number);

/* Leaves for as long as nothing happens: a message that comes from now on wakes the worker. False: one is there
 * already, and it must not sleep. */
bool hr_worker_pool_rest(struct hr_worker_pool *pool, uint32_t number);

/* Returns when all others stand still; they do until go. Itself it may have to stand still before, as in enter. Within
 * it, it may be called again. */
void hr_worker_pool_stop(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_go(struct hr_worker_pool *pool, uint32_t number);

/* A survey reads the workers one at a time, while all others go on; nobody can have all stand still meanwhile. The
 * worker that takes it leaves its core, and has to enter it again. */
void hr_worker_pool_begin_survey(struct hr_worker_pool *pool, uint32_t number);
void hr_worker_pool_pause_one(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_resume_one(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_end_survey(struct hr_worker_pool *pool);

/* Enters the core of another worker as well, if that is not at work. False: it is; it is not waited for. Within it
 * nothing else of the worker pool's is called. `wakes`: the other is woken, for it has something to do now. */
bool hr_worker_pool_visit(struct hr_worker_pool *pool, uint32_t host);
void hr_worker_pool_end_visit(struct hr_worker_pool *pool, uint32_t host, bool wakes);

/* For what any worker may do at any time, but one after another: short, and nothing else of the worker pool's within
 * it. */
void hr_worker_pool_lock(void *pool);
void hr_worker_pool_unlock(void *pool);

/* Tells all workers to drain. Any thread. */
void hr_worker_pool_drain(struct hr_worker_pool *pool);
bool hr_worker_pool_is_draining(const struct hr_worker_pool *pool);

/* How far a drain has come: a worker has answered its clients, and asks the others nothing more; it writes no message
 * any more. Each worker says so once; one that could not be opened, never. */
enum hr_worker_pool_stage { HR_WORKER_POOL_ANSWERED, HR_WORKER_POOL_SILENT, HR_WORKER_POOL_STAGES };
void hr_worker_pool_reach(struct hr_worker_pool *pool, enum hr_worker_pool_stage stage);
bool hr_worker_pool_have_reached(const struct hr_worker_pool *pool, enum hr_worker_pool_stage stage);

#endif

#include "node/worker/worker_pool_uv.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/ring.h"

/* Per-worker state. */
struct slot {
    alignas(HR_RING_LINE_BYTES) uv_mutex_t lock; /* held by the thread that is working in this worker's core */
    uv_mutex_t
        gate; /* held by a survey that wants `lock`, so that the worker waits here and cannot take `lock` first */
    _Atomic bool is_wanted;
    uint32_t from;           /* the sender whose ring is read next */
    uint32_t stops;          /* nesting depth of hr_worker_pool_stop */
    bool is_in, was_in;      /* it holds its lock; it held it before hr_worker_pool_stop */
    _Atomic bool is_resting; /* a message must wake it */
    _Atomic uint64_t connections_given, connections_ended;
    _Atomic uint64_t connections_given_max; /* the worker is then full */
};

/* TURNSTILE is held by the worker that pauses the others, and they wait at it. WAKES protects `wakes`. SHORT is
 * hr_worker_pool_lock. */
enum { TURNSTILE, WAKES, SHORT, WORKER_POOL_LOCKS };

struct hr_worker_pool {
    uint32_t count;
    struct hr_ring *rings; /* [from * count + to] */
    uint8_t *memory;       /* of all rings */
    struct slot *slots;
    _Atomic bool is_draining;
    _Atomic uint32_t reached[HR_WORKER_POOL_STAGES];
    _Atomic bool is_stopped;
    uv_mutex_t locks[WORKER_POOL_LOCKS];
    uv_async_t *wakes[HR_WORKERS_MAX]; /* NULL before join and after part; senders read it without the lock */
};

/* --- memory --- */

static void free_memory(struct hr_worker_pool *pool)
{
    free(pool->rings);
    free(pool->memory);
    free(pool->slots);
    free(pool);
}

static struct hr_ring *ring_of(const struct hr_worker_pool *pool, uint32_t from, uint32_t to)
{
    return &pool->rings[from * pool->count + to];
}

static bool take_memory(struct hr_worker_pool *pool)
{
    size_t rings = (size_t)pool->count * pool->count;
    pool->rings = aligned_alloc(HR_RING_LINE_BYTES, rings * sizeof(*pool->rings));
    pool->memory = malloc(rings * HR_WORKER_POOL_RING_BYTES);
    pool->slots = aligned_alloc(HR_RING_LINE_BYTES, pool->count * sizeof(*pool->slots));
    if (pool->rings == NULL || pool->memory == NULL || pool->slots == NULL) {
        return false;
    }
    for (size_t i = 0; i < rings; i++) {
        hr_ring_init(&pool->rings[i], pool->memory + i * HR_WORKER_POOL_RING_BYTES, HR_WORKER_POOL_RING_BYTES);
    }
    for (uint32_t i = 0; i < pool->count; i++) {
        pool->slots[i] = (struct slot){.from = 0};
    }
    return true;
}

/* Indexes all locks: first the pool's own, then two per slot. */
static uv_mutex_t *lock_at(struct hr_worker_pool *pool, uint32_t index)
{
    if (index < WORKER_POOL_LOCKS) {
        return &pool->locks[index];
    }
    struct slot *slot = &pool->slots[(index - WORKER_POOL_LOCKS) / 2];
    return (index - WORKER_POOL_LOCKS) % 2 == 0 ? &slot->lock : &slot->gate;
}

static void destroy_locks(struct hr_worker_pool *pool, uint32_t count)
{
    while (count-- > 0) {
        uv_mutex_destroy(lock_at(pool, count));
    }
}

static bool make_locks(struct hr_worker_pool *pool)
{
    for (uint32_t i = 0; i < 2 * pool->count + WORKER_POOL_LOCKS; i++) {
        if (uv_mutex_init(lock_at(pool, i)) != 0) {
            destroy_locks(pool, i);
            return false;
        }
    }
    return true;
}

struct hr_worker_pool *hr_worker_pool_new(uint32_t count)
{
    hr_assert(count >= 2);
    hr_assert(count <= HR_WORKERS_MAX);
    struct hr_worker_pool *pool = calloc(1, sizeof(*pool));
    if (pool == NULL) {
        return NULL;
    }
    pool->count = count;
    if (!take_memory(pool) || !make_locks(pool)) {
        free_memory(pool);
        return NULL;
    }
    return pool;
}

void hr_worker_pool_free(struct hr_worker_pool *pool)
{
    if (pool != NULL) {
        for (uint32_t i = 0; i < pool->count; i++) {
            hr_assert(pool->wakes[i] == NULL);
        }
        destroy_locks(pool, 2 * pool->count + WORKER_POOL_LOCKS);
        free_memory(pool);
    }
}

static void set_wake(struct hr_worker_pool *pool, uint32_t number, uv_async_t *wake)
{
    uv_mutex_lock(&pool->locks[WAKES]);
    pool->wakes[number] = wake;
    uv_mutex_unlock(&pool->locks[WAKES]);
}

void hr_worker_pool_join(struct hr_worker_pool *pool, uint32_t number, uv_async_t *wake)
{
    set_wake(pool, number, wake);
}

void hr_worker_pool_part(struct hr_worker_pool *pool, uint32_t number)
{
    set_wake(pool, number, NULL);
}

/* --- messages --- */

bool hr_worker_pool_has_room(struct hr_worker_pool *pool, uint32_t from, size_t bytes)
{
    for (uint32_t to = 0; to < pool->count; to++) {
        if (to != from && !hr_ring_has_room(ring_of(pool, from, to), bytes)) {
            return false;
        }
    }
    return true;
}

bool hr_worker_pool_put(struct hr_worker_pool *pool, uint32_t from, uint32_t to, uint8_t kind, struct hr_span body)
{
    return hr_ring_put(ring_of(pool, from, to), kind, body);
}

/* No worker parts before all are silent (HR_WORKER_POOL_SILENT), so a receiver can be woken without the lock. The fence
 * ensures that either this thread sees the receiver resting, or the receiver sees the message before it rests. It is
 * also needed because libuv before 1.53 checks for a pending wake-up with a load that may overtake the publishing
 * store. */
void hr_worker_pool_publish(struct hr_worker_pool *pool, uint32_t from)
{
    for (uint32_t to = 0; to < pool->count; to++) {
        if (to == from || !hr_ring_publish(ring_of(pool, from, to))) {
            continue;
        }
        atomic_thread_fence(memory_order_seq_cst);
        if (atomic_load_explicit(&pool->slots[to].is_resting, memory_order_relaxed) && pool->wakes[to] != NULL) {
            (void)uv_async_send(pool->wakes[to]); /* fails only for a non-async handle */
        }
    }
}

bool hr_worker_pool_next(struct hr_worker_pool *pool, uint32_t to, uint32_t *ret_from, uint8_t *ret_kind,
                         struct hr_span *ret_body)
{
    struct slot *slot = &pool->slots[to];
    for (uint32_t tried = 0; tried < pool->count; tried++) {
        if (hr_ring_next(ring_of(pool, slot->from, to), ret_kind, ret_body)) {
            *ret_from = slot->from;
            return true;
        }
        slot->from = (slot->from + 1) % pool->count;
    }
    return false;
}

/* --- RPC connections --- */

/* UINT64_MAX for a full worker, so that any other is chosen first. */
static uint64_t connection_count(const struct slot *slot)
{
    const uint64_t ended = atomic_load(&slot->connections_ended); /* first, so that it cannot exceed the other */
    const uint64_t given = atomic_load(&slot->connections_given);
    return given < atomic_load(&slot->connections_given_max) ? given - ended : UINT64_MAX;
}

uint32_t hr_worker_pool_least_connected(const struct hr_worker_pool *pool, uint32_t preferred)
{
    uint32_t least = preferred;
    for (uint32_t i = 0; i < pool->count; i++) {
        if (connection_count(&pool->slots[i]) < connection_count(&pool->slots[least])) {
            least = i;
        }
    }
    return least;
}

void hr_worker_pool_count_connection(struct hr_worker_pool *pool, uint32_t number)
{
    (void)atomic_fetch_add(&pool->slots[number].connections_given, 1);
}

void hr_worker_pool_report_connections(struct hr_worker_pool *pool, uint32_t number, uint64_t ended, uint64_t given_max)
{
    atomic_store_explicit(&pool->slots[number].connections_ended, ended, memory_order_release);
    atomic_store_explicit(&pool->slots[number].connections_given_max, given_max, memory_order_relaxed);
}

/* --- pausing --- */

/* A worker that wants to pause the others has priority: it holds the turnstile until they may continue. */
void hr_worker_pool_enter(struct hr_worker_pool *pool, uint32_t number)
{
    struct slot *slot = &pool->slots[number];
    bool is_stopped = atomic_load_explicit(&pool->is_stopped, memory_order_relaxed);
    bool is_wanted = atomic_load_explicit(&slot->is_wanted, memory_order_relaxed);
    if (slot->stops > 0 || (slot->is_in && !is_stopped && !is_wanted)) {
        return;
    }
    hr_worker_pool_leave(pool, number);
    if (is_stopped) {
        uv_mutex_lock(&pool->locks[TURNSTILE]);
        uv_mutex_unlock(&pool->locks[TURNSTILE]);
    }
    if (is_wanted) {
        uv_mutex_lock(&slot->gate);
        uv_mutex_unlock(&slot->gate);
    }
    uv_mutex_lock(&slot->lock);
    slot->is_in = true;
    atomic_store_explicit(&slot->is_resting, false, memory_order_relaxed);
}

void hr_worker_pool_leave(struct hr_worker_pool *pool, uint32_t number)
{
    struct slot *slot = &pool->slots[number];
    if (slot->is_in) {
        slot->is_in = false;
        uv_mutex_unlock(&slot->lock);
    }
}

bool hr_worker_pool_rest(struct hr_worker_pool *pool, uint32_t number)
{
    bool has_message = false;
    hr_worker_pool_leave(pool, number);
    atomic_store_explicit(&pool->slots[number].is_resting, true, memory_order_relaxed);
    atomic_thread_fence(memory_order_seq_cst); /* see hr_worker_pool_publish */
    for (uint32_t from = 0; from < pool->count && !has_message; from++) {
        has_message = hr_ring_has_next(ring_of(pool, from, number));
    }
    return !has_message;
}

void hr_worker_pool_stop(struct hr_worker_pool *pool, uint32_t number)
{
    struct slot *slot = &pool->slots[number];
    if (slot->stops++ > 0) {
        return;
    }
    slot->was_in = slot->is_in;
    hr_worker_pool_leave(pool, number); /* the turnstile's holder may be waiting for this lock */
    uv_mutex_lock(&pool->locks[TURNSTILE]);
    atomic_store_explicit(&pool->is_stopped, true, memory_order_relaxed);
    for (uint32_t i = 0; i < pool->count; i++) {
        uv_mutex_lock(&pool->slots[i].lock);
    }
}

void hr_worker_pool_go(struct hr_worker_pool *pool, uint32_t number)
{
    struct slot *slot = &pool->slots[number];
    hr_assert(slot->stops > 0);
    if (--slot->stops > 0) {
        return;
    }
    atomic_store_explicit(&pool->is_stopped, false, memory_order_relaxed);
    for (uint32_t i = 0; i < pool->count; i++) {
        if (i != number || !slot->was_in) {
            uv_mutex_unlock(&pool->slots[i].lock);
        }
    }
    slot->is_in = slot->was_in;
    uv_mutex_unlock(&pool->locks[TURNSTILE]);
}

void hr_worker_pool_begin_survey(struct hr_worker_pool *pool, uint32_t number)
{
    hr_worker_pool_leave(pool, number); /* the turnstile's holder may be waiting for this lock */
    uv_mutex_lock(&pool->locks[TURNSTILE]);
}

void hr_worker_pool_pause_one(struct hr_worker_pool *pool, uint32_t host)
{
    struct slot *slot = &pool->slots[host];
    uv_mutex_lock(&slot->gate);
    atomic_store_explicit(&slot->is_wanted, true, memory_order_relaxed);
    uv_mutex_lock(&slot->lock);
}

void hr_worker_pool_resume_one(struct hr_worker_pool *pool, uint32_t host)
{
    struct slot *slot = &pool->slots[host];
    atomic_store_explicit(&slot->is_wanted, false, memory_order_relaxed);
    uv_mutex_unlock(&slot->lock);
    uv_mutex_unlock(&slot->gate);
}

void hr_worker_pool_end_survey(struct hr_worker_pool *pool)
{
    uv_mutex_unlock(&pool->locks[TURNSTILE]);
}

bool hr_worker_pool_visit(struct hr_worker_pool *pool, uint32_t host)
{
    return uv_mutex_trylock(&pool->slots[host].lock) == 0;
}

void hr_worker_pool_end_visit(struct hr_worker_pool *pool, uint32_t host, bool wakes)
{
    uv_mutex_unlock(&pool->slots[host].lock);
    if (wakes && pool->wakes[host] != NULL) {
        (void)uv_async_send(pool->wakes[host]); /* fails only for a non-async handle */
    }
}

/* The caller holds WAKES, so no worker can part and close its handle meanwhile. */
static void wake_all(const struct hr_worker_pool *pool)
{
    for (uint32_t i = 0; i < pool->count; i++) {
        if (pool->wakes[i] != NULL) {
            (void)uv_async_send(pool->wakes[i]); /* fails only for a non-async handle */
        }
    }
}

void hr_worker_pool_lock(void *pool)
{
    uv_mutex_lock(&((struct hr_worker_pool *)pool)->locks[SHORT]);
}

void hr_worker_pool_unlock(void *pool)
{
    uv_mutex_unlock(&((struct hr_worker_pool *)pool)->locks[SHORT]);
}

void hr_worker_pool_drain(struct hr_worker_pool *pool)
{
    if (atomic_exchange(&pool->is_draining, true)) {
        return;
    }
    uv_mutex_lock(&pool->locks[WAKES]);
    wake_all(pool);
    uv_mutex_unlock(&pool->locks[WAKES]);
}

bool hr_worker_pool_is_draining(const struct hr_worker_pool *pool)
{
    return atomic_load_explicit(&pool->is_draining, memory_order_relaxed);
}

void hr_worker_pool_reach(struct hr_worker_pool *pool, enum hr_worker_pool_stage stage)
{
    (void)atomic_fetch_add(&pool->reached[stage], 1);
}

bool hr_worker_pool_have_reached(const struct hr_worker_pool *pool, enum hr_worker_pool_stage stage)
{
    return atomic_load(&pool->reached[stage]) == pool->count;
}

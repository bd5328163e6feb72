#include "node/worker/worker_pool_uv.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/ring.h"

/* What one worker keeps for itself. */
struct seat {
    alignas(HR_RING_LINE_BYTES) uv_mutex_t lock; /* whoever is at work in this worker's core has it */
    uv_mutex_t
        gate; /* a survey has it while it wants the lock: the worker waits here, and cannot take the lock first */
    _Atomic bool is_wanted;
    uint32_t from;           /* whose ring it reads next */
    uint32_t stops;          /* how often it has had the others stand still, and not let them go */
    bool is_in, was_in;      /* has it its lock; and had it, before it took all? */
    _Atomic bool is_resting; /* it has to be woken for a letter */
};

/* TURNSTILE: who wants all others to stand still has it, and they wait at it. WAKES: of the crew's own. SHORT: the
 * workers'. */
enum { TURNSTILE, WAKES, SHORT, CREW_LOCKS };

struct hr_worker_pool {
    uint32_t count;
    struct hr_ring *rings; /* [from * count + to] */
    uint8_t *memory;       /* of all rings */
    struct seat *seats;
    _Atomic bool is_draining;
    _Atomic uint32_t reached[HR_WORKER_POOL_STAGES];
    _Atomic bool is_stopped;
    uv_mutex_t locks[CREW_LOCKS];
    uv_async_t *wakes[HR_WORKERS_MAX]; /* NULL: has not joined, or has parted. Letters read it without the lock */
};

/* --- memory --- */

static void free_memory(struct hr_worker_pool *crew)
{
    free(crew->rings);
    free(crew->memory);
    free(crew->seats);
    free(crew);
}

static struct hr_ring *ring_of(const struct hr_worker_pool *crew, uint32_t from, uint32_t to)
{
    return &crew->rings[from * crew->count + to];
}

static bool take_memory(struct hr_worker_pool *crew)
{
    size_t rings = (size_t)crew->count * crew->count;
    crew->rings = aligned_alloc(HR_RING_LINE_BYTES, rings * sizeof(*crew->rings));
    crew->memory = malloc(rings * HR_WORKER_POOL_RING_BYTES);
    crew->seats = aligned_alloc(HR_RING_LINE_BYTES, crew->count * sizeof(*crew->seats));
    if (crew->rings == NULL || crew->memory == NULL || crew->seats == NULL) {
        return false;
    }
    for (size_t i = 0; i < rings; i++) {
        hr_ring_init(&crew->rings[i], crew->memory + i * HR_WORKER_POOL_RING_BYTES, HR_WORKER_POOL_RING_BYTES);
    }
    for (uint32_t i = 0; i < crew->count; i++) {
        crew->seats[i] = (struct seat){.from = 0};
    }
    return true;
}

/* All locks: those of the crew, then those of the seats. */
static uv_mutex_t *lock_at(struct hr_worker_pool *crew, uint32_t index)
{
    if (index < CREW_LOCKS) {
        return &crew->locks[index];
    }
    struct seat *seat = &crew->seats[(index - CREW_LOCKS) / 2];
    return (index - CREW_LOCKS) % 2 == 0 ? &seat->lock : &seat->gate;
}

static void destroy_locks(struct hr_worker_pool *crew, uint32_t count)
{
    while (count-- > 0) {
        uv_mutex_destroy(lock_at(crew, count));
    }
}

static bool make_locks(struct hr_worker_pool *crew)
{
    for (uint32_t i = 0; i < 2 * crew->count + CREW_LOCKS; i++) {
        if (uv_mutex_init(lock_at(crew, i)) != 0) {
            destroy_locks(crew, i);
            return false;
        }
    }
    return true;
}

struct hr_worker_pool *hr_worker_pool_new(uint32_t count)
{
    assert(count >= 2 && count <= HR_WORKERS_MAX);
    struct hr_worker_pool *crew = calloc(1, sizeof(*crew));
    if (crew == NULL) {
        return NULL;
    }
    crew->count = count;
    if (!take_memory(crew) || !make_locks(crew)) {
        free_memory(crew);
        return NULL;
    }
    return crew;
}

void hr_worker_pool_free(struct hr_worker_pool *crew)
{
    if (crew != NULL) {
        destroy_locks(crew, 2 * crew->count + CREW_LOCKS);
        free_memory(crew);
    }
}

static void set_wake(struct hr_worker_pool *crew, uint32_t number, uv_async_t *wake)
{
    uv_mutex_lock(&crew->locks[WAKES]);
    crew->wakes[number] = wake;
    uv_mutex_unlock(&crew->locks[WAKES]);
}

void hr_worker_pool_join(struct hr_worker_pool *crew, uint32_t number, uv_async_t *wake)
{
    set_wake(crew, number, wake);
}

void hr_worker_pool_part(struct hr_worker_pool *crew, uint32_t number)
{
    set_wake(crew, number, NULL);
}

/* --- letters --- */

bool hr_worker_pool_has_room(struct hr_worker_pool *crew, uint32_t from, size_t bytes)
{
    for (uint32_t to = 0; to < crew->count; to++) {
        if (to != from && !hr_ring_has_room(ring_of(crew, from, to), bytes)) {
            return false;
        }
    }
    return true;
}

bool hr_worker_pool_put(struct hr_worker_pool *crew, uint32_t from, uint32_t to, uint8_t kind, struct hr_span body)
{
    return hr_ring_put(ring_of(crew, from, to), kind, body);
}

/* Nobody parts before all are silent (HR_WORKER_POOL_SILENT), so whoever is written to can be woken without the lock.
 * The fence: either this thread sees that the other one rests, or that one sees the letter before it does. And before
 * version 1.53 libuv looks whether a wake is on its way already by a load that may overtake the store of what was
 * published. */
void hr_worker_pool_publish(struct hr_worker_pool *crew, uint32_t from)
{
    for (uint32_t to = 0; to < crew->count; to++) {
        if (to == from || !hr_ring_publish(ring_of(crew, from, to))) {
            continue;
        }
        atomic_thread_fence(memory_order_seq_cst);
        if (atomic_load_explicit(&crew->seats[to].is_resting, memory_order_relaxed) && crew->wakes[to] != NULL) {
            (void)uv_async_send(crew->wakes[to]); /* fails only for what is no async handle */
        }
    }
}

bool hr_worker_pool_next(struct hr_worker_pool *crew, uint32_t to, uint32_t *ret_from, uint8_t *ret_kind,
                         struct hr_span *ret_body)
{
    struct seat *seat = &crew->seats[to];
    for (uint32_t tried = 0; tried < crew->count; tried++) {
        if (hr_ring_next(ring_of(crew, seat->from, to), ret_kind, ret_body)) {
            *ret_from = seat->from;
            return true;
        }
        seat->from = (seat->from + 1) % crew->count;
    }
    return false;
}

/* --- all together --- */

/* Whoever wants all others to stand still goes first: he has the turnstile until they may go on. */
void hr_worker_pool_enter(struct hr_worker_pool *crew, uint32_t number)
{
    struct seat *seat = &crew->seats[number];
    bool is_stopped = atomic_load_explicit(&crew->is_stopped, memory_order_relaxed);
    bool is_wanted = atomic_load_explicit(&seat->is_wanted, memory_order_relaxed);
    if (seat->stops > 0 || (seat->is_in && !is_stopped && !is_wanted)) {
        return;
    }
    hr_worker_pool_leave(crew, number);
    if (is_stopped) {
        uv_mutex_lock(&crew->locks[TURNSTILE]);
        uv_mutex_unlock(&crew->locks[TURNSTILE]);
    }
    if (is_wanted) {
        uv_mutex_lock(&seat->gate);
        uv_mutex_unlock(&seat->gate);
    }
    uv_mutex_lock(&seat->lock);
    seat->is_in = true;
    atomic_store_explicit(&seat->is_resting, false, memory_order_relaxed);
}

void hr_worker_pool_leave(struct hr_worker_pool *crew, uint32_t number)
{
    struct seat *seat = &crew->seats[number];
    if (seat->is_in) {
        seat->is_in = false;
        uv_mutex_unlock(&seat->lock);
    }
}

bool hr_worker_pool_rest(struct hr_worker_pool *crew, uint32_t number)
{
    bool has_letter = false;
    hr_worker_pool_leave(crew, number);
    atomic_store_explicit(&crew->seats[number].is_resting, true, memory_order_relaxed);
    atomic_thread_fence(memory_order_seq_cst); /* see publish */
    for (uint32_t from = 0; from < crew->count && !has_letter; from++) {
        has_letter = hr_ring_has_next(ring_of(crew, from, number));
    }
    return !has_letter;
}

void hr_worker_pool_stop(struct hr_worker_pool *crew, uint32_t number)
{
    struct seat *seat = &crew->seats[number];
    if (seat->stops++ > 0) {
        return;
    }
    seat->was_in = seat->is_in;
    hr_worker_pool_leave(crew, number); /* another may be waiting for it, and have the turnstile */
    uv_mutex_lock(&crew->locks[TURNSTILE]);
    atomic_store_explicit(&crew->is_stopped, true, memory_order_relaxed);
    for (uint32_t i = 0; i < crew->count; i++) {
        uv_mutex_lock(&crew->seats[i].lock);
    }
}

void hr_worker_pool_go(struct hr_worker_pool *crew, uint32_t number)
{
    struct seat *seat = &crew->seats[number];
    if (--seat->stops > 0) {
        return;
    }
    atomic_store_explicit(&crew->is_stopped, false, memory_order_relaxed);
    for (uint32_t i = 0; i < crew->count; i++) {
        if (i != number || !seat->was_in) {
            uv_mutex_unlock(&crew->seats[i].lock);
        }
    }
    seat->is_in = seat->was_in;
    uv_mutex_unlock(&crew->locks[TURNSTILE]);
}

void hr_worker_pool_begin_survey(struct hr_worker_pool *crew, uint32_t number)
{
    hr_worker_pool_leave(crew, number); /* another may be waiting for it, and have the turnstile */
    uv_mutex_lock(&crew->locks[TURNSTILE]);
}

void hr_worker_pool_pause_one(struct hr_worker_pool *crew, uint32_t host)
{
    struct seat *seat = &crew->seats[host];
    uv_mutex_lock(&seat->gate);
    atomic_store_explicit(&seat->is_wanted, true, memory_order_relaxed);
    uv_mutex_lock(&seat->lock);
}

void hr_worker_pool_resume_one(struct hr_worker_pool *crew, uint32_t host)
{
    struct seat *seat = &crew->seats[host];
    atomic_store_explicit(&seat->is_wanted, false, memory_order_relaxed);
    uv_mutex_unlock(&seat->lock);
    uv_mutex_unlock(&seat->gate);
}

void hr_worker_pool_end_survey(struct hr_worker_pool *crew)
{
    uv_mutex_unlock(&crew->locks[TURNSTILE]);
}

bool hr_worker_pool_visit(struct hr_worker_pool *crew, uint32_t host)
{
    return uv_mutex_trylock(&crew->seats[host].lock) == 0;
}

void hr_worker_pool_end_visit(struct hr_worker_pool *crew, uint32_t host, bool wakes)
{
    uv_mutex_unlock(&crew->seats[host].lock);
    if (wakes && crew->wakes[host] != NULL) {
        (void)uv_async_send(crew->wakes[host]); /* fails only for what is no async handle */
    }
}

/* Requires the lock: who has joined has not parted, and so its handle is not closing. */
static void wake_all(const struct hr_worker_pool *crew)
{
    for (uint32_t i = 0; i < crew->count; i++) {
        if (crew->wakes[i] != NULL) {
            (void)uv_async_send(crew->wakes[i]); /* fails only for what is no async handle */
        }
    }
}

void hr_worker_pool_lock(void *crew)
{
    uv_mutex_lock(&((struct hr_worker_pool *)crew)->locks[SHORT]);
}

void hr_worker_pool_unlock(void *crew)
{
    uv_mutex_unlock(&((struct hr_worker_pool *)crew)->locks[SHORT]);
}

void hr_worker_pool_drain(struct hr_worker_pool *crew)
{
    if (atomic_exchange(&crew->is_draining, true)) {
        return;
    }
    uv_mutex_lock(&crew->locks[WAKES]);
    wake_all(crew);
    uv_mutex_unlock(&crew->locks[WAKES]);
}

bool hr_worker_pool_is_draining(const struct hr_worker_pool *crew)
{
    return atomic_load_explicit(&crew->is_draining, memory_order_relaxed);
}

void hr_worker_pool_reach(struct hr_worker_pool *crew, enum hr_worker_pool_stage stage)
{
    (void)atomic_fetch_add(&crew->reached[stage], 1);
}

bool hr_worker_pool_have_reached(const struct hr_worker_pool *crew, enum hr_worker_pool_stage stage)
{
    return atomic_load(&crew->reached[stage]) == crew->count;
}

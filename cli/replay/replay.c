#include "cli/replay/replay.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/adjust/adjust.h"
#include "limiter/adjust/reading.h"
#include "limiter/override/overrides.h"
#include "limiter/signal/live.h"
#include "node/config/limits/list_entry.h"
#include "node/shard/replies.h"

/* A little sweeping as requests go by: untouched counters leave long before the table is full. The more so the less
 * room is left, so that a full table is rare where what is live leaves as little as a hundredth free. */
#define SWEEP_CELLS_LOW 4    /* for each request, up to three quarters full */
#define SWEEP_CELLS_HIGH 256 /* the most for one request */

/* Sweeping the whole table for one request may cost as much again on the whole, and some passes in advance. */
#define PASSES_FREE 16

/* Whatever counters_max is, one sliding log of the largest limit fits (5,000 blocks). */
#define PARTS_MIN 8192

#define SET_ALIGNMENT 16
#define LIMITER_ALIGNMENT 64

/* Of the ids that are remembered at a time. */
#define IDS_MAX (1024 * 1024)
#define ID_ANSWER_BYTES_MAX (UINT64_C(512) * 1024 * 1024)

struct hr_replay {
    struct hr_limit_set set;
    void *set_memory;
    void *memory; /* mapped, for the limiter, the live tables and the replies */
    size_t memory_bytes;
    struct hr_limiter *limiter;
    int64_t now_us;
    uint64_t request_count;
    uint64_t spent_cells; /* by sweeps of the whole table */
    struct hr_list_edits list_edits;
    struct hr_override_table overrides;
    struct hr_replies replies;
    struct hr_decision decision;
    struct hr_staged staged;
};

static const struct hr_hash_key secret = {{0}}; /* nothing here is secret, and leases must be the same in every run */
static const struct hr_replies_sizes replies_sizes = {.count_max = IDS_MAX, .bytes_max = ID_ANSWER_BYTES_MAX};

static struct hr_limiter_sizes sizes_for(uint32_t limit_count, uint32_t counters_max)
{
    uint32_t part = counters_max / 16 > PARTS_MIN ? counters_max / 16 : PARTS_MIN;
    return (struct hr_limiter_sizes){
        .counters_max = counters_max,
        .never_evicts = true,
        .leases_max = part,
        .log_blocks_max = part,
        .limits_max = limit_count > 0 ? limit_count : 1,
    };
}

static bool build_set(struct hr_replay *replay, const struct hr_limits_file *limits, struct hr_problem *problem)
{
    size_t bytes = hr_limit_set_bytes(limits->limits, limits->limit_count);
    bytes = (bytes / SET_ALIGNMENT + 1) * SET_ALIGNMENT; /* aligned_alloc wants a multiple, and more than none */
    replay->set_memory = aligned_alloc(SET_ALIGNMENT, bytes);
    if (replay->set_memory == NULL) {
        hr_problem_what(problem, "no memory for %u limits", limits->limit_count);
        return false;
    }
    enum hr_err err = hr_limit_set_build(&replay->set, limits->limits, limits->limit_count, replay->set_memory, bytes);
    if (err != HR_OK) {
        hr_problem_what(problem, "the limits cannot be used together: %s", hr_err_text(err));
    }
    replay->set.policy = limits->policy;
    return err == HR_OK;
}

/* The limiter's memory comes first. */
static void lay_out(struct hr_replay *replay, size_t limiter_bytes, struct hr_bump *bump)
{
    (void)hr_bump_take(bump, 1, limiter_bytes, LIMITER_ALIGNMENT);
    hr_list_edits_init(&replay->list_edits, bump);
    hr_override_table_init(&replay->overrides, bump);
    hr_replies_init(&replay->replies, &replies_sizes, bump);
}

/* Without MAP_NORESERVE the kernel may refuse address space that is never touched; with huge pages one counter would
 * make two megabytes real. */
static bool map_memory(struct hr_replay *replay, const struct hr_limiter_sizes *sizes, struct hr_problem *problem)
{
    size_t limiter_bytes = hr_limiter_bytes(sizes);
    if (limiter_bytes == 0) {
        hr_problem_what(problem, "room for %u counters is out of range", sizes->counters_max);
        return false;
    }
    struct hr_bump measure = {0};
    lay_out(replay, limiter_bytes, &measure);
    size_t bytes = measure.taken;
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory == MAP_FAILED) {
        hr_problem_what(problem, "no address space for %u counters (%zu bytes): lower --counters", sizes->counters_max,
                        bytes);
        return false;
    }
    (void)madvise(memory, bytes, MADV_NOHUGEPAGE); /* a kernel without huge pages refuses, rightly */
    replay->memory = memory;
    replay->memory_bytes = bytes;
    lay_out(replay, limiter_bytes, &(struct hr_bump){.at = memory});
    return true;
}

static bool start_limiter(struct hr_replay *replay, const struct hr_limiter_sizes *sizes, struct hr_problem *problem)
{
    const struct hr_now start = {0, {0}};
    replay->limiter = hr_limiter_init(sizes, &secret, replay->memory, hr_limiter_bytes(sizes));
    if (replay->limiter == NULL || hr_limiter_load(replay->limiter, &replay->set, start) != HR_OK) {
        hr_problem_what(problem, "the limiter cannot be started with room for %u counters", sizes->counters_max);
        return false;
    }
    hr_limiter_live(replay->limiter)->lists = &replay->list_edits;
    return true;
}

struct hr_replay *hr_replay_open(const struct hr_limits_file *limits, uint32_t counters_max,
                                 struct hr_problem *ret_problem)
{
    struct hr_replay *replay = calloc(1, sizeof(*replay));
    if (replay == NULL) {
        hr_problem_what(ret_problem, "no memory");
        return NULL;
    }
    const struct hr_limiter_sizes sizes = sizes_for(limits->limit_count, counters_max);
    if (!build_set(replay, limits, ret_problem) || !map_memory(replay, &sizes, ret_problem) ||
        !start_limiter(replay, &sizes, ret_problem)) {
        hr_replay_close(replay);
        return NULL;
    }
    return replay;
}

void hr_replay_close(struct hr_replay *replay)
{
    if (replay == NULL) {
        return;
    }
    if (replay->memory != NULL) {
        (void)munmap(replay->memory, replay->memory_bytes); /* a whole mapping of our own: cannot fail */
    }
    free(replay->set_memory);
    free(replay);
}

struct hr_limiter *hr_replay_limiter(struct hr_replay *replay)
{
    return replay->limiter;
}

/* Virtual time never runs backwards, and both clocks show the same. */
static struct hr_now advance(struct hr_replay *replay, int64_t at_us)
{
    if (at_us > replay->now_us) {
        replay->now_us = at_us;
    }
    int64_t ns = replay->now_us * HR_NS_PER_US;
    return (struct hr_now){ns, {ns}};
}

static void explain_full(const struct hr_replay *replay, struct hr_problem *problem)
{
    struct hr_limiter_usage usage = hr_limiter_usage(replay->limiter);
    const char *what = "counters";
    uint32_t max = usage.counters_max;
    if (usage.leases == usage.leases_max) {
        what = "leases";
        max = usage.leases_max;
    } else if (usage.counters < usage.counters_max) {
        what = "blocks of sliding logs";
        max = usage.log_blocks_max;
    }
    hr_problem_what(problem, "no room for more than %u %s: raise --counters", max, what);
}

static void explain(const struct hr_replay *replay, enum hr_err err, struct hr_problem *problem)
{
    if (err == HR_E_FULL) {
        explain_full(replay, problem);
    } else if (err == HR_E_INVALID) {
        hr_problem_what(problem, "%s", hr_limiter_fault(replay->limiter));
    } else if (err == HR_E_TOO_MANY) {
        hr_problem_what(problem, "the request touches more than %d limits", HR_TOUCHED_MAX);
    } else {
        hr_problem_what(problem, "the request cannot be decided: %s", hr_err_text(err));
    }
}

/* Above three quarters full, a pass over the table takes as many requests as there are free places. */
static uint32_t cells_for(uint64_t pass_cells, uint32_t used, uint32_t max)
{
    hr_assert(used <= max);
    if (used <= (uint64_t)max * 3 / 4) {
        return SWEEP_CELLS_LOW;
    }
    uint64_t cells = SWEEP_CELLS_LOW + pass_cells / ((uint64_t)max - used + 1);
    return (uint32_t)hr_min(cells, (uint64_t)SWEEP_CELLS_HIGH);
}

static void sweep_some(struct hr_replay *replay, struct hr_now now)
{
    struct hr_limiter_usage usage = hr_limiter_usage(replay->limiter);
    uint64_t pass_cells = hr_limiter_cell_count(replay->limiter);
    uint32_t cells = cells_for(pass_cells, usage.counters, usage.counters_max);
    cells = hr_max(cells, cells_for(pass_cells, usage.leases, usage.leases_max));
    cells = hr_max(cells, cells_for(pass_cells, usage.log_blocks, usage.log_blocks_max));
    hr_limiter_sweep(replay->limiter, cells, now);
}

/* Drops all that is untouched. False, and nothing done: a table that fills up again and again, because what is live
 * leaves next to no room, would be swept for nearly each request, and a replay take hours. */
static bool sweep_all(struct hr_replay *replay, struct hr_now now)
{
    /* A cell that is dropped has the next one move up: its place is looked at once more. */
    uint64_t cells = hr_limiter_cell_count(replay->limiter) + hr_limiter_usage(replay->limiter).counters;
    if (replay->spent_cells > replay->request_count * SWEEP_CELLS_HIGH + cells * PASSES_FREE) {
        return false;
    }
    replay->spent_cells += cells;
    hr_limiter_sweep(replay->limiter, (uint32_t)cells, now); /* at most 2.25 times HR_REPLAY_COUNTERS_MAX */
    return true;
}

static enum hr_err call_limiter(struct hr_replay *replay, const struct hr_op *op, struct hr_now now)
{
    static const enum hr_adjust_kind kinds[HR_OP_KIND_COUNT] = {
        [HR_OP_CHARGE] = HR_ADJUST_CHARGE,
        [HR_OP_REFUND] = HR_ADJUST_REFUND,
        [HR_OP_RESET] = HR_ADJUST_RESET,
        [HR_OP_REPORT] = HR_ADJUST_REPORT,
    };
    if (op->kind == HR_OP_CHECK) {
        return hr_limiter_check(replay->limiter, &op->request, now, &replay->decision);
    }
    if (op->kind == HR_OP_USAGE) {
        return hr_limiter_read(replay->limiter, &op->request, now, &replay->decision);
    }
    const struct hr_adjustment adjustment = {.kind = kinds[op->kind], .status = op->status};
    return hr_limiter_adjust(replay->limiter, &op->request, adjustment, now);
}

/* The limiter sweeps no more than a bounded part of the table. Here nobody waits: before a replay is stopped, all that
 * is untouched has made room. HR_E_NOT_FOUND is an answer: there was nothing to change. */
static enum hr_err use_counters(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                                struct hr_problem *problem)
{
    replay->request_count++;
    sweep_some(replay, now);
    enum hr_err err = call_limiter(replay, op, now);
    if (err == HR_E_FULL && sweep_all(replay, now)) {
        err = call_limiter(replay, op, now);
    }
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        explain(replay, err, problem);
    }
    return err;
}

const struct hr_staged *hr_replay_stage(struct hr_replay *replay, const struct hr_request *request)
{
    hr_stage_run(replay->set.policy, request, hr_limiter_live(replay->limiter), advance(replay, 0), &replay->staged);
    return &replay->staged;
}

static enum hr_err report(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                          struct hr_problem *problem)
{
    enum hr_err err = use_counters(replay, op, now, problem);
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        return err;
    }
    hr_limiter_report_signals(replay->limiter, &op->request, op->status, now);
    return HR_OK;
}

static enum hr_err set_gauge(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                             struct hr_problem *problem)
{
    const struct hr_signal *signal = hr_policy_signal(replay->set.policy, op->name);
    if (signal == NULL || signal->kind != HR_SIGNAL_GAUGE) {
        hr_problem_what(problem, "the limits file has no gauge named \"%.*s\"", (int)op->name.bytes, op->name.at);
        return HR_E_INVALID;
    }
    struct hr_signal_states *signals = &hr_limiter_live(replay->limiter)->signals;
    hr_signals_set(signals, hr_signals_find(signals, op->name), op->value_millionths, now);
    return HR_OK;
}

static enum hr_err edit_list(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                             struct hr_problem *problem)
{
    struct hr_list_entry entries[HR_VALUES_MAX];
    const struct hr_list_change change = {hr_policy_list(replay->set.policy, op->name),
                                          entries,
                                          op->value_count,
                                          op->kind == HR_OP_LISTS_REMOVE,
                                          op->ttl_ns,
                                          false};
    if (change.list == NULL) {
        hr_problem_what(problem, "the limits file has no list named \"%.*s\"", (int)op->name.bytes, op->name.at);
        return HR_E_INVALID;
    }
    for (uint32_t i = 0; i < op->value_count; i++) {
        if (!hr_list_entry_read(op->values[i], &entries[i], problem)) {
            return HR_E_INVALID;
        }
    }
    hr_list_edits_expire(&replay->list_edits, now.wall);
    enum hr_err err = hr_list_edits_apply(&replay->list_edits, &change, now.wall);
    if (err != HR_OK) {
        hr_problem_what(problem, "no room for more than %u changes to lists", HR_LIST_EDITS_MAX);
    }
    return err;
}

static enum hr_err change_override(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                                   struct hr_problem *problem)
{
    const struct hr_override_request request = {.limit = op->name,
                                                .attributes = op->request.attributes,
                                                .attribute_count = op->request.attribute_count,
                                                .amount = op->amount,
                                                .ttl_ns = op->ttl_ns,
                                                .note = op->note};
    struct hr_override_entry entry;
    bool is_set = op->kind == HR_OP_OVERRIDES_SET;
    if ((is_set ? hr_override_make(replay->limiter, &request, now.wall, &entry)
                : hr_override_identify(replay->limiter, &request, &entry.id)) != HR_OK) {
        explain(replay, HR_E_INVALID, problem);
        return HR_E_INVALID;
    }
    if (!is_set) {
        return hr_override_table_delete(&replay->overrides, entry.id, now.wall) ? HR_OK : HR_E_NOT_FOUND;
    }
    hr_limiter_use_overrides(replay->limiter, &replay->overrides);
    enum hr_err err = hr_override_table_set(&replay->overrides, &entry, 1, now.wall);
    if (err != HR_OK) {
        hr_problem_what(problem, "no room for more than %d overrides", HR_OVERRIDE_TABLE_MAX);
    }
    return err;
}

static enum hr_err run(struct hr_replay *replay, const struct hr_op *op, struct hr_now now, struct hr_problem *problem)
{
    switch ((unsigned)op->kind) {
    case HR_OP_RELEASE:
        return hr_limiter_release_serial(replay->limiter, op->target, now) ? HR_OK : HR_E_NOT_FOUND;
    case HR_OP_RENEW:
        return hr_limiter_renew_serial(replay->limiter, op->target, now) ? HR_OK : HR_E_NOT_FOUND;
    case HR_OP_REPORT:
        return report(replay, op, now, problem);
    case HR_OP_SIGNALS_SET:
        return set_gauge(replay, op, now, problem);
    case HR_OP_LISTS_ADD:
    case HR_OP_LISTS_REMOVE:
        return edit_list(replay, op, now, problem);
    case HR_OP_OVERRIDES_SET:
    case HR_OP_OVERRIDES_DELETE:
        return change_override(replay, op, now, problem);
    default:
        return use_counters(replay, op, now, problem);
    }
}

/* As on a node, each method has ids of its own, and only an op that had an effect or got a decision is remembered. */
static enum hr_err run_once(struct hr_replay *replay, const struct hr_op *op, struct hr_now now,
                            struct hr_problem *problem)
{
    const struct hr_hash_key key = hr_hash_subkey(&secret, &op->kind, sizeof(op->kind));
    const struct hr_id128 id = hr_keyed_hash(&key, op->id.at, op->id.bytes);
    enum hr_reply_state state = HR_REPLY_NEW;
    struct hr_span kept = HR_SPAN("");
    if (replay->replies.evicted_count > 0 ||
        hr_replies_begin(&replay->replies, id, now.steady, &state, &kept) != HR_OK) {
        hr_problem_what(problem, "too many ids within one minute");
        return HR_E_FULL;
    }
    if (state == HR_REPLY_KNOWN) {
        memcpy(&replay->decision, kept.at, kept.bytes);
        return HR_OK;
    }
    enum hr_err err = run(replay, op, now, problem);
    kept.at = (const char *)&replay->decision;
    kept.bytes =
        op->kind == HR_OP_CHECK ? (size_t)((char *)(replay->decision.rows + replay->decision.row_count) - kept.at) : 0;
    if (err == HR_OK) {
        hr_replies_finish(&replay->replies, id, HR_ID_TTL_MS_MAX, kept, now.steady);
    } else {
        hr_replies_abandon(&replay->replies, id);
    }
    return err;
}

enum hr_err hr_replay_run(struct hr_replay *replay, const struct hr_op *op, struct hr_replay_outcome *ret_outcome,
                          struct hr_problem *ret_problem)
{
    struct hr_now now = advance(replay, op->at_us);
    bool has_id = op->id.bytes > 0 && !op->request.peek;
    enum hr_err err = has_id ? run_once(replay, op, now, ret_problem) : run(replay, op, now, ret_problem);
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        return err;
    }
    *ret_outcome = (struct hr_replay_outcome){op->kind == HR_OP_CHECK ? &replay->decision : NULL,
                                              op->kind == HR_OP_USAGE ? &replay->decision : NULL, err == HR_OK};
    return HR_OK;
}

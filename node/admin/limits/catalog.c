#include "node/admin/limits/catalog.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "limiter/policy/limit.h"
#include "node/admin/limits/limits.h"

#define PUT_PATH "limits.put"

/* One change at run time. */
struct change {
    char name[HR_LIMIT_NAME_BYTES_MAX];
    size_t name_bytes;
    uint64_t ordinal;
    struct hr_limits_file *file; /* of one limit; NULL: deleted or reverted */
    struct hr_span *packed;      /* pack_limits of `file` */
    bool is_revert;              /* it removes the change of its name, and is in no edition itself */
    char *json;                  /* what the file was read from, under the policy of one limits file */
    size_t json_bytes;
    unsigned users; /* sets that point into it, and the list of changes */
};

/* The file's limits are shared by the sets made of them. */
struct base {
    struct hr_limits_file *file;
    struct hr_name_index names; /* of its limits */
    struct hr_span *packed;     /* likewise: pack_limits */
    unsigned users;
};

struct changes {
    struct change **at;
    uint32_t count;
};

/* A set with all that it points into. */
struct edition {
    struct hr_limit_set set;
    struct base *base;
    struct base *derived;    /* or NULL */
    struct change **changes; /* in the order of their ordinals */
    uint32_t change_count;
    uint32_t borrowed_count;      /* the first changes, to which a neighbouring edition holds the references */
    uint32_t overruled_count;     /* limits of the file that were changed */
    struct hr_name_index changed; /* of `changes` */
    struct hr_limit *limits;
    struct hr_span *packed, *deleted;
    void *memory;
    size_t memory_bytes;
};

struct hr_catalog {
    char *path; /* NULL: none */
    struct edition *before, *current, *prepared;
    struct changes staged;
};

/* --- what several sets share --- */

static void release_base(struct base *base)
{
    if (base != NULL && --base->users == 0) {
        hr_limits_file_free(base->file);
        free(base->names.slots);
        free(base->packed);
        free(base);
    }
}

static void release_change(struct change *change)
{
    if (change != NULL && --change->users == 0) {
        hr_limits_file_free(change->file);
        free(change->json);
        free(change->packed);
        free(change);
    }
}

static void edition_free(struct edition *edition)
{
    if (edition == NULL) {
        return;
    }
    for (uint32_t i = edition->borrowed_count; i < edition->change_count; i++) {
        release_change(edition->changes[i]);
    }
    release_base(edition->base);
    release_base(edition->derived);
    free(edition->changes);
    free(edition->changed.slots);
    free(edition->limits);
    free(edition->packed);
    free(edition->deleted);
    free(edition->memory);
    free(edition);
}

static void out_of_memory(struct hr_problem *problem)
{
    hr_problem_what(problem, "not enough memory for the limits");
    hr_problem_where(problem, "limits");
}

/* Each limit of the file as limits.get shows it, in one allocation. NULL: not enough memory. */
static struct hr_span *pack_limits(const struct hr_limits_file *file)
{
    struct hr_packer packer = {0};
    for (uint32_t i = 0; i < file->limit_count; i++) {
        hr_pack_limit(&packer, &file->limits[i]);
    }
    struct hr_span *packed = malloc(file->limit_count * sizeof(*packed) + packer.wanted + 1);
    if (packed != NULL) {
        packer = (struct hr_packer){.at = (char *)(packed + file->limit_count), .room = packer.wanted};
    }
    for (uint32_t i = 0; packed != NULL && i < file->limit_count; i++) {
        size_t from = packer.wanted;
        hr_pack_limit(&packer, &file->limits[i]);
        packed[i] = (struct hr_span){packer.at + from, packer.wanted - from};
    }
    return packed;
}

/* --- changes --- */

/* Takes the file, also on failure. */
static struct change *change_new(uint64_t ordinal, struct hr_span name, struct hr_limits_file *file,
                                 struct hr_problem *problem)
{
    struct change *change = calloc(1, sizeof(*change));
    if (change == NULL) {
        hr_limits_file_free(file);
        out_of_memory(problem);
        return NULL;
    }
    change->ordinal = ordinal;
    change->name_bytes = name.bytes;
    memcpy(change->name, name.at, name.bytes);
    change->file = file;
    change->users = 1;
    return change;
}

/* The change points into the policy of `base`, so it may only be part of editions of that base. */
static struct change *put_new(uint64_t ordinal, struct hr_span json, const struct base *base,
                              struct hr_problem *problem)
{
    struct hr_limits_file *file = hr_limits_file_parse_limit(json, PUT_PATH, base->file->policy, problem);
    struct change *change = file == NULL ? NULL : change_new(ordinal, file->limits[0].name, file, problem);
    if (change == NULL) {
        return NULL;
    }
    change->json = malloc(json.bytes);
    change->packed = pack_limits(file);
    if (change->json == NULL || change->packed == NULL) {
        release_change(change);
        out_of_memory(problem);
        return NULL;
    }
    memcpy(change->json, json.at, json.bytes);
    change->json_bytes = json.bytes;
    return change;
}

/* A change of an edition of one base, for an edition of another. The caller releases it. */
static struct change *carry_over(struct change *change, const struct base *from, const struct base *to,
                                 struct hr_problem *problem)
{
    struct hr_problem cause;
    if (change->file == NULL || from->file->policy == to->file->policy) {
        change->users++;
        return change;
    }
    struct change *again = put_new(change->ordinal, (struct hr_span){change->json, change->json_bytes}, to, &cause);
    if (again == NULL) {
        hr_problem_what(problem, "the limit %.*s, which was put at run time, does not fit this file: %s",
                        (int)change->name_bytes, change->name, cause.what);
        hr_problem_where(problem, PUT_PATH);
    }
    return again;
}

/* --- making a set --- */

static struct hr_span name_of(const struct change *change)
{
    return (struct hr_span){change->name, change->name_bytes};
}

static const struct change *change_of(const struct edition *edition, struct hr_span name)
{
    return hr_name_index_find(&edition->changed, name);
}

static bool is_in_base(const struct edition *edition, struct hr_span name)
{
    return hr_name_index_find(&edition->base->names, name) != NULL;
}

/* The file's limits in its order, each as it was changed; then those that only were put; then the derived ones
 * whose names are still free. */
static uint32_t merge(struct edition *edition, struct hr_limit *limits)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < edition->base->file->limit_count; i++) {
        const struct hr_limit *limit = &edition->base->file->limits[i];
        const struct change *change = change_of(edition, limit->name);
        edition->overruled_count += change != NULL;
        if (change == NULL) {
            edition->packed[count] = edition->base->packed[i];
            limits[count++] = *limit;
        } else if (change->file != NULL) {
            edition->packed[count] = *change->packed;
            limits[count++] = change->file->limits[0];
        }
    }
    for (uint32_t i = 0; i < edition->change_count; i++) {
        const struct change *change = edition->changes[i];
        if (change->file != NULL && !is_in_base(edition, name_of(change))) {
            edition->packed[count] = *change->packed;
            limits[count++] = change->file->limits[0];
        }
    }
    for (uint32_t i = 0; edition->derived != NULL && i < edition->derived->file->limit_count; i++) {
        const struct hr_limit *limit = &edition->derived->file->limits[i];
        if (change_of(edition, limit->name) == NULL && !is_in_base(edition, limit->name)) {
            edition->packed[count] = edition->derived->packed[i];
            limits[count++] = *limit;
        }
    }
    return count;
}

/* How many limits every request touches. */
static uint32_t touch_all(const struct hr_limit *limits, uint32_t count)
{
    uint32_t all = 0;
    for (uint32_t i = 0; i < count; i++) {
        all += limits[i].key_count == 0 && limits[i].when_count == 0;
    }
    return all;
}

static bool compile(struct edition *edition, struct hr_problem *problem)
{
    size_t most = (size_t)edition->base->file->limit_count + edition->change_count + 1;
    most += edition->derived == NULL ? 0 : edition->derived->file->limit_count;
    edition->limits = malloc(most * sizeof(*edition->limits));
    edition->packed = malloc(most * sizeof(*edition->packed));
    edition->deleted = calloc((size_t)edition->change_count + 1, sizeof(*edition->deleted));
    if (edition->limits == NULL || edition->packed == NULL || edition->deleted == NULL) {
        out_of_memory(problem);
        return false;
    }
    uint32_t count = merge(edition, edition->limits);
    if (count > HR_LIMITS_MAX) {
        hr_problem_what(problem, "a node has at most %d limits", HR_LIMITS_MAX);
        hr_problem_where(problem, PUT_PATH);
        return false;
    }
    if (touch_all(edition->limits, count) > HR_TOUCHED_MAX) {
        hr_problem_what(problem, "more than %d limits have neither key nor when, and no request may touch so many",
                        HR_TOUCHED_MAX);
        hr_problem_where(problem, PUT_PATH);
        return false;
    }
    size_t bytes = edition->memory_bytes = hr_limit_set_bytes(edition->limits, count);
    edition->memory = malloc(bytes + 1);
    if (edition->memory == NULL ||
        hr_limit_set_build(&edition->set, edition->limits, count, edition->memory, bytes) != HR_OK) {
        out_of_memory(problem);
        return false;
    }
    edition->set.policy = edition->base->file->policy;
    edition->set.packed = edition->packed;
    edition->set.deleted = edition->deleted;
    for (uint32_t i = 0; i < edition->change_count; i++) {
        if (edition->changes[i]->file == NULL) {
            edition->deleted[edition->set.deleted_count++] = name_of(edition->changes[i]);
        }
    }
    return true;
}

/* Puts a change in its place, and takes over the reference. */
static void insert(struct edition *edition, struct change *change)
{
    uint32_t at = edition->change_count++;
    for (; at > 0 && edition->changes[at - 1]->ordinal > change->ordinal; at--) {
        edition->changes[at] = edition->changes[at - 1];
    }
    edition->changes[at] = change;
}

/* Fills in the changes: those of `from` (or NULL), except where one of `added` has the same name. */
static bool gather(struct edition *edition, const struct edition *from, struct changes added,
                   struct hr_problem *problem)
{
    for (uint32_t i = 0; i < added.count; i++) {
        if (!hr_defect(REVERT_IGNORED) || !added.at[i]->is_revert) {
            hr_name_index_add(&edition->changed, name_of(added.at[i]), added.at[i]);
        }
    }
    for (uint32_t i = 0; from != NULL && i < from->change_count; i++) {
        if (change_of(edition, name_of(from->changes[i])) != NULL) {
            continue;
        }
        struct change *change = carry_over(from->changes[i], from->base, edition->base, problem);
        if (change == NULL) {
            return false;
        }
        insert(edition, change);
    }
    for (uint32_t i = 0; i < added.count; i++) {
        if (!added.at[i]->is_revert && change_of(edition, name_of(added.at[i])) == added.at[i]) {
            added.at[i]->users++;
            insert(edition, added.at[i]);
        }
    }
    hr_name_index_clear(&edition->changed);
    for (uint32_t i = 0; i < edition->change_count; i++) {
        hr_name_index_add(&edition->changed, name_of(edition->changes[i]), edition->changes[i]);
    }
    return true;
}

/* An edition of these parts, which it shares. */
static struct edition *edition_new(struct base *base, const struct edition *from, struct changes added,
                                   struct hr_problem *problem)
{
    struct edition *edition = calloc(1, sizeof(*edition));
    size_t most = (size_t)added.count + (from == NULL ? 0 : from->change_count) + 1;
    if (edition != NULL) {
        edition->changes = calloc(most, sizeof(struct change *));
    }
    if (edition == NULL || edition->changes == NULL || !hr_name_index_make(&edition->changed, most)) {
        edition_free(edition);
        out_of_memory(problem);
        return NULL;
    }
    edition->base = base;
    base->users++;
    if (from != NULL && from->derived != NULL) {
        edition->derived = from->derived;
        edition->derived->users++;
    }
    if (!gather(edition, from, added, problem) || !compile(edition, problem)) {
        edition_free(edition);
        return NULL;
    }
    if (from != NULL && from->base == base) {
        edition->set.previous = from->limits;
        edition->set.previous_count = from->set.limit_count;
    }
    return edition;
}

static void *copy_of(const void *from, size_t count, size_t room, size_t item_bytes)
{
    void *copy = malloc(room * item_bytes);
    return copy == NULL ? NULL : memcpy(copy, from, count * item_bytes);
}

/* True if the change is a put that comes behind all others, and the index of names has room for it. */
static bool is_last_put(const struct edition *from, const struct change *change)
{
    const uint32_t count = from->change_count;
    return change->file != NULL && touch_all(change->file->limits, 1) == 0 && count > 0 &&
           from->changes[count - 1]->ordinal <= change->ordinal && 2 * ((size_t)count + 1) <= from->changed.mask &&
           (from->derived == NULL || from->derived->file->limit_count == 0);
}

/* A copy with room for one more change and limit. It borrows the changes, and has no index yet. NULL: no memory. */
static struct edition *edition_copy(const struct edition *from, size_t memory_bytes)
{
    const uint32_t count = from->set.limit_count, deleted_count = from->set.deleted_count;
    struct edition *edition = malloc(sizeof(*edition));
    if (edition == NULL) {
        return NULL;
    }
    *edition = *from;
    edition->base->users++;
    if (edition->derived != NULL) {
        edition->derived->users++;
    }
    edition->borrowed_count = from->change_count;
    edition->changes = copy_of(from->changes, from->change_count, from->change_count + 1, sizeof(struct change *));
    edition->limits = copy_of(from->limits, count, count + 1, sizeof(*from->limits));
    edition->packed = copy_of(from->packed, count, count + 1, sizeof(*from->packed));
    edition->deleted = copy_of(from->deleted, deleted_count, deleted_count + 1, sizeof(*from->deleted));
    edition->memory_bytes = memory_bytes;
    edition->memory = malloc(memory_bytes);
    if (!hr_name_index_copy(&edition->changed, &from->changed) || edition->changes == NULL || edition->limits == NULL ||
        edition->packed == NULL || edition->deleted == NULL || edition->memory == NULL) {
        edition->change_count = edition->borrowed_count = 0;
        edition_free(edition);
        return NULL;
    }
    return edition;
}

/* Takes a change out of a copy, which then needs references of its own to the others. */
static void drop_change(struct edition *edition, const struct change *dropped)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < edition->change_count; i++) {
        if (edition->changes[i] != dropped) {
            edition->changes[i]->users++;
            edition->changes[count++] = edition->changes[i];
        }
    }
    edition->change_count = count;
    edition->borrowed_count = 0;
}

/* The edition with one such put, made by copying arrays: no other limit is indexed again. A limit of the file keeps its
 * place, and any other goes last, as in merge. NULL: it must be built anew. */
static struct edition *edition_with_put(const struct edition *from, struct change *change)
{
    const struct change *earlier = change_of(from, name_of(change));
    const struct hr_limit *in_file = hr_name_index_find(&from->base->names, name_of(change));
    if (earlier != NULL && earlier->file == NULL) {
        return NULL;
    }
    const struct hr_limit *old = earlier != NULL ? earlier->file->limits : in_file;
    const uint32_t count = from->set.limit_count;
    uint32_t at = old == NULL ? count : 0;
    while (at < count && from->limits[at].name.at != old->name.at) {
        at++;
    }
    struct edition *edition =
        edition_copy(from, from->memory_bytes + (old == NULL ? hr_limit_set_bytes(change->file->limits, 1) : 0));
    if (edition == NULL) {
        return NULL;
    }
    if (earlier != NULL) {
        drop_change(edition, earlier);
    }
    change->users++;
    edition->changes[edition->change_count++] = change;
    edition->overruled_count += earlier == NULL && in_file != NULL;
    hr_name_index_add(&edition->changed, name_of(change), change);
    const uint32_t to = earlier != NULL && in_file == NULL ? count - 1 : at;
    memmove(edition->limits + at, edition->limits + at + 1, (to - at) * sizeof(*edition->limits));
    memmove(edition->packed + at, edition->packed + at + 1, (to - at) * sizeof(*edition->packed));
    edition->limits[to] = change->file->limits[0];
    edition->packed[to] = *change->packed;
    struct hr_limit_set *set = &edition->set;
    if (old == NULL ? !hr_limit_set_extend(set, &from->set, edition->limits, edition->memory, edition->memory_bytes)
                    : !hr_limit_set_replace(set, &from->set, edition->limits, at, to != at, edition->memory)) {
        edition_free(edition);
        return NULL;
    }
    set->policy = from->set.policy;
    set->packed = edition->packed;
    set->deleted = edition->deleted;
    set->deleted_count = from->set.deleted_count;
    set->previous = from->limits;
    set->previous_count = count;
    return edition;
}

static const struct hr_limit_set *prepare(struct hr_catalog *catalog, struct edition *edition)
{
    edition_free(catalog->prepared);
    catalog->prepared = edition;
    return edition == NULL ? NULL : &edition->set;
}

/* --- the outside --- */

static struct hr_limits_file *read_file(const char *path, struct hr_problem *problem)
{
    return path == NULL ? hr_limits_file_parse(HR_SPAN("limits: []\n"), "no limits file", problem)
                        : hr_limits_file_load(path, problem);
}

struct hr_limits_file *hr_catalog_read_file(const struct hr_catalog *catalog, struct hr_problem *ret_problem)
{
    return read_file(catalog->path, ret_problem);
}

/* Takes the file, also on failure. */
static struct base *base_new(struct hr_limits_file *file, struct hr_problem *problem)
{
    struct base *base = malloc(sizeof(*base));
    struct hr_name_index names;
    struct hr_span *packed = pack_limits(file);
    if (base == NULL || packed == NULL || !hr_name_index_of_limits(&names, file->limits, file->limit_count)) {
        free(base);
        free(packed);
        hr_limits_file_free(file);
        out_of_memory(problem);
        return NULL;
    }
    *base = (struct base){file, names, packed, .users = 1};
    return base;
}

const struct hr_limit_set *hr_catalog_prepare_derived(struct hr_catalog *catalog, struct hr_limits_file *file,
                                                      struct hr_problem *ret_problem)
{
    struct edition from = *catalog->current;
    from.derived = base_new(file, ret_problem);
    if (from.derived == NULL) {
        return NULL;
    }
    const struct hr_limit_set *set = prepare(catalog, edition_new(from.base, &from, (struct changes){0}, ret_problem));
    release_base(from.derived); /* the edition holds it, if there is one */
    return set;
}

const struct hr_limit_set *hr_catalog_prepare_reload(struct hr_catalog *catalog, struct hr_limits_file *file,
                                                     struct hr_problem *ret_problem)
{
    struct base *base = base_new(file, ret_problem);
    if (base == NULL) {
        return NULL;
    }
    const struct hr_limit_set *set =
        prepare(catalog, edition_new(base, catalog->current, (struct changes){0}, ret_problem));
    release_base(base); /* the edition holds it, if there is one */
    return set;
}

struct hr_catalog *hr_catalog_new(const char *limits_path, struct hr_problem *ret_problem)
{
    struct hr_limits_file *file = read_file(limits_path, ret_problem);
    return file == NULL ? NULL : hr_catalog_new_with(limits_path, file, ret_problem);
}

struct hr_catalog *hr_catalog_new_with(const char *limits_path, struct hr_limits_file *file,
                                       struct hr_problem *ret_problem)
{
    struct hr_catalog *catalog = calloc(1, sizeof(*catalog));
    char *path = limits_path == NULL ? NULL : strdup(limits_path);
    if (catalog == NULL || (limits_path != NULL && path == NULL)) {
        free(catalog);
        free(path);
        hr_limits_file_free(file);
        out_of_memory(ret_problem);
        return NULL;
    }
    catalog->path = path;
    if (hr_catalog_prepare_reload(catalog, file, ret_problem) == NULL) {
        hr_catalog_free(catalog);
        return NULL;
    }
    hr_catalog_commit(catalog);
    return catalog;
}

void hr_catalog_unstage(struct hr_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->staged.count; i++) {
        release_change(catalog->staged.at[i]);
    }
    free(catalog->staged.at);
    catalog->staged = (struct changes){0};
}

void hr_catalog_free(struct hr_catalog *catalog)
{
    if (catalog == NULL) {
        return;
    }
    hr_catalog_unstage(catalog);
    edition_free(catalog->before);
    edition_free(catalog->current);
    edition_free(catalog->prepared);
    free(catalog->path);
    free(catalog);
}

const struct hr_limit_set *hr_catalog_set(const struct hr_catalog *catalog)
{
    return &catalog->current->set;
}

const struct hr_limits_file *hr_catalog_file(const struct hr_catalog *catalog)
{
    return catalog->current->base->file;
}

const struct hr_limit *hr_catalog_find(const struct hr_catalog *catalog, struct hr_span name)
{
    const struct edition *edition = catalog->current;
    const struct change *change = change_of(edition, name);
    if (change != NULL) {
        return change->file == NULL ? NULL : change->file->limits;
    }
    const struct hr_limit *limit = hr_name_index_find(&edition->base->names, name);
    return limit != NULL || edition->derived == NULL ? limit : hr_name_index_find(&edition->derived->names, name);
}

enum hr_overruled hr_catalog_overruled(const struct hr_catalog *catalog, struct hr_span name)
{
    const struct change *change = change_of(catalog->current, name);
    return change == NULL ? HR_NOT_OVERRULED : change->file != NULL ? HR_OVERRULED_BY_PUT : HR_OVERRULED_BY_DELETE;
}

bool hr_catalog_is_in_file(const struct hr_catalog *catalog, struct hr_span name)
{
    return is_in_base(catalog->current, name);
}

uint32_t hr_catalog_overruled_count(const struct hr_catalog *catalog)
{
    return catalog->current->overruled_count;
}

void hr_catalog_commit(struct hr_catalog *catalog)
{
    edition_free(catalog->before);
    if (catalog->prepared->borrowed_count > 0) { /* the references pass to the edition that lasts longer */
        hr_assert(catalog->current != NULL);
        catalog->current->borrowed_count = catalog->prepared->borrowed_count;
        catalog->prepared->borrowed_count = 0;
    }
    catalog->before = catalog->current;
    catalog->current = catalog->prepared;
    catalog->prepared = NULL;
}

static struct change *change_of_record(const struct hr_limit_record *record, const struct base *base,
                                       struct hr_problem *problem)
{
    bool is_revert = hr_span_equal(record->json, HR_LIMIT_REVERTED);
    if (record->json.bytes > 0 && !is_revert) {
        return put_new(record->version.time, record->json, base, problem);
    }
    if (!hr_limit_name_is_valid(record->name)) {
        (void)hr_problem_set(problem, "the store", "a limit in the store has no valid name");
        return NULL;
    }
    struct change *change = change_new(record->version.time, record->name, NULL, problem);
    if (change != NULL) {
        change->is_revert = is_revert && !hr_defect(REVERT_DELETES);
    }
    return change;
}

bool hr_catalog_stage(struct hr_catalog *catalog, const struct hr_limit_record *record, struct hr_problem *ret_problem)
{
    struct change **staged = realloc(catalog->staged.at, ((size_t)catalog->staged.count + 1) * sizeof(*staged));
    if (staged == NULL) {
        out_of_memory(ret_problem);
        return false;
    }
    catalog->staged.at = staged;
    struct change *change = change_of_record(record, catalog->current->base, ret_problem);
    if (change == NULL) {
        return false;
    }
    staged[catalog->staged.count++] = change;
    return true;
}

static int by_ordinal(const void *a, const void *b)
{
    const struct change *const *left = a, *const *right = b;
    return ((*left)->ordinal > (*right)->ordinal) - ((*left)->ordinal < (*right)->ordinal);
}

const struct hr_limit_set *hr_catalog_prepare_staged(struct hr_catalog *catalog, struct hr_problem *ret_problem)
{
    const struct edition *from = catalog->current;
    if (catalog->staged.count > 0) {
        qsort(catalog->staged.at, catalog->staged.count, sizeof(struct change *), by_ordinal);
    }
    struct change **staged = catalog->staged.at;
    struct edition *edition =
        catalog->staged.count == 1 && is_last_put(from, *staged) ? edition_with_put(from, *staged) : NULL;
    const struct hr_limit_set *set =
        prepare(catalog, edition != NULL ? edition : edition_new(from->base, from, catalog->staged, ret_problem));
    hr_catalog_unstage(catalog); /* the edition holds them, if there is one */
    return set;
}

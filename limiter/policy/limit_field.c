#include "limiter/policy/limit_field.h"

#include "base/assert.h"

static_assert(HR_LIMIT_FIELDS <= 64, "a set of fields is a uint64_t");

/* The offset of a member. One of another type does not compile; an enum has the type uint32_t. */
#define MEMBER(member) (((struct hr_limit *)NULL)->member)
#define BOOL_AT(member) _Generic(MEMBER(member), bool: offsetof(struct hr_limit, member))
#define U32_AT(member) _Generic(MEMBER(member), uint32_t: offsetof(struct hr_limit, member))
#define U64_AT(member) _Generic(MEMBER(member), uint64_t: offsetof(struct hr_limit, member))

#define CUSTOM .type = HR_TYPE_CUSTOM
#define BOOL(member) .type = HR_TYPE_BOOL, .offset = BOOL_AT(member)
#define PERCENT(member) .type = HR_TYPE_PERCENT, .offset = U32_AT(member)
#define DURATION(member) .type = HR_TYPE_DURATION, .offset = U64_AT(member)
#define CHOICE(member, ...)                                                                          \
    .type = HR_TYPE_CHOICE, .offset = U32_AT(member), .choices = (const char *const[]){__VA_ARGS__}, \
    .choice_count = sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *)

const struct hr_limit_field_spec hr_limit_fields[HR_LIMIT_FIELDS] = {
#define X(value, key, is_set, ...) [value] = {.name = (key), __VA_ARGS__},
    HR_LIMIT_FIELD_LIST(X)
#undef X
};

uint64_t hr_limit_fields_of(const struct hr_limit *limit)
{
    uint64_t fields = 0;
#define X(value, key, is_set, ...) fields |= (uint64_t)(is_set) << (value);
    HR_LIMIT_FIELD_LIST(X)
#undef X
    return fields;
}

/* `throttle` calls this for each request. The compiler drops the terms of the fast fields. */
const char *hr_limit_field_not_fast(const struct hr_limit *limit)
{
#define X(value, key, is_set, ...) (!hr_limit_fields[value].is_fast && (is_set)) ? (key):
    return HR_LIMIT_FIELD_LIST(X) NULL;
#undef X
}

const char *hr_limit_field_not_hot(const struct hr_limit *limit)
{
#define X(value, key, is_set, ...) \
    (!hr_limit_fields[value].is_fast && !hr_limit_fields[value].is_hot && (is_set)) ? (key):
    return HR_LIMIT_FIELD_LIST(X) NULL;
#undef X
}

uint64_t hr_limit_field_value(const struct hr_limit *limit, enum hr_limit_field field)
{
    const struct hr_limit_field_spec *spec = &hr_limit_fields[field];
    const void *member = (const char *)limit + spec->offset;
    hr_assert(spec->type != HR_TYPE_CUSTOM);
    if (spec->type == HR_TYPE_BOOL) {
        return *(const bool *)member;
    }
    return spec->type == HR_TYPE_DURATION ? *(const uint64_t *)member : *(const uint32_t *)member;
}

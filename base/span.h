/* Span: borrowed bytes with a length. Not NUL-terminated; the owner must outlive it. */
#ifndef HR_BASE_SPAN_H
#define HR_BASE_SPAN_H

#include <stddef.h>
#include <string.h>

struct hr_span {
    const char *at;
    size_t bytes;
};

/* A span over a string literal. */
#define HR_SPAN(literal) ((struct hr_span){(literal), sizeof(literal) - 1})

/* A constant's value as a string literal. */
#define HR_LITERAL(constant) HR_LITERAL_OF(constant)
#define HR_LITERAL_OF(value) #value

/* True if the text equals the literal. The caller has checked its length. Compiles to inline comparisons. */
#define HR_SPAN_IS(text, literal) (memcmp((text).at, (literal), sizeof(literal) - 1) == 0)

static inline struct hr_span hr_span_of(const char *text)
{
    return (struct hr_span){text, strlen(text)};
}

static inline bool hr_span_equal(struct hr_span a, struct hr_span b)
{
    return a.bytes == b.bytes && (a.bytes == 0 || memcmp(a.at, b.at, a.bytes) == 0);
}

#endif

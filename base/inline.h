/* Inlining hints for the hot path. It consists of small functions in many files, and a call costs about as much as such
 * a function's body. Use bench/count.sh to check that a hint helps. */
#ifndef HR_BASE_INLINE_H
#define HR_BASE_INLINE_H

/* Inlines everything that this function calls. */
#define HR_FLAT __attribute__((flatten))

/* For a function that looks long, but folds to a few instructions once its constant arguments are known. */
#define HR_FOLDED __attribute__((always_inline))

/* Exempts a long or rarely needed function from HR_FLAT. */
#define HR_APART __attribute__((noinline))

#endif

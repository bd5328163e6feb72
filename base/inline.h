/* Hot: what a compiler cannot know of the few loops that every request runs through. Their steps are small functions of
 * many files, and to call one costs about as much as it does. bench/count.sh tells whether a mark is worth its place.
 */
#ifndef HR_BASE_INLINE_H
#define HR_BASE_INLINE_H

/* All that this function calls becomes a part of it, */
#define HR_FLAT __attribute__((flatten))

/* ... but for what is long, and not what most requests need. */
#define HR_APART __attribute__((noinline))

#endif

/* Known failures: wrong results that the product still has. A run reports them by name, and does not fail for them. The
 * checkers attribute a wrong result to one only if its cause has occurred, and only up to the units that the cause can
 * explain. To remove a failure, delete its row and the places that name it. chaos/scripts/known.sh shows each. */
#ifndef HR_CHAOS_CHECK_KNOWN_FAILURES_H
#define HR_CHAOS_CHECK_KNOWN_FAILURES_H

/* HR_KNOWN_ before it in C, name, what goes wrong */
#define HR_KNOWN_LIST(X)                                                                                            \
    X(SHARE_FORFEITED, "share-forfeited", "a region whose nodes return one by one loses its share of a strict cap") \
    X(OTHER_FILE_SERVES, "other-file-serves", "a node with another limits file admits what the region's file denies")

enum hr_known_failure {
#define X(known, name, text) HR_KNOWN_##known,
    HR_KNOWN_LIST(X)
#undef X
        HR_KNOWN_COUNT,
};

#endif

/* Backlog: what a node's journal (region/fallback/journal.h) may still do to counters. Heartbeats carry it. */
#ifndef HR_REGION_BACKLOG_H
#define HR_REGION_BACKLOG_H

/* Each includes the one before it. On the wire: never renumbered. */
enum hr_backlog {
    HR_BACKLOG_NONE,
    HR_BACKLOG_CHANGES,
    HR_BACKLOG_CHARGES, /* 0.2.0 also sends 3, which means the same */
};

#endif

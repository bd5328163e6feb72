/* What a seed draws for a cluster of several regions, beside its schedule: cuts between two whole regions, both ways or
 * one; steps of wall clocks by up to 40 days, mostly of one whole region; and a start shortly before a month's end.
 * These have their own generators, so they leave a seed's other lines as they are.
 *
 * Thread: any. Memory: the schedule's. */
#ifndef HR_CHAOS_SIM_PLAN_REGION_FAULTS_H
#define HR_CHAOS_SIM_PLAN_REGION_FAULTS_H

#include "chaos/sim/plan/schedule.h"

/* The word for them in a list of faults. */
#define HR_REGION_FAULTS_NAME "whole-regions"

/* The word for slow links between two regions, which are drawn only on request. */
#define HR_SLOW_LINKS_NAME "slow-links"

/* From this delay on, a link must get a detour as if it were cut. */
#define HR_SLOW_LINK_MS_MIN 600

/* True for the half of the seeds that have them although no list of faults names them. */
bool hr_region_faults_are_drawn(uint64_t seed);

/* Adds them for a wish of at least two regions. Of `wish->strikes` it reads only whether clocks may be stepped.
 * HR_E_MEMORY. */
HR_MUST enum hr_err hr_region_faults_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish);

/* Adds slow links, one at a time, for a wish of at least two regions. HR_E_MEMORY. */
HR_MUST enum hr_err hr_slow_links_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish);

/* A Unix time in whole seconds, such that a month ends in UTC while the clients of a run of this length are active. */
hr_ns hr_region_faults_start(uint64_t seed, hr_ns lasts_ns);

#endif

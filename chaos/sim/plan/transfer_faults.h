/* What a seed draws only on request: faults that strike inside a hand-over, merge or copy, with the stop or crash that
 * causes the transfer; and the actions `small-pools` and `downgrade`. All strike one region, after a calm stretch. They
 * have their own generators, so they leave a seed's other lines as they are.
 *
 * Thread: any. Memory: the schedule's. */
#ifndef HR_CHAOS_SIM_PLAN_TRANSFER_FAULTS_H
#define HR_CHAOS_SIM_PLAN_TRANSFER_FAULTS_H

#include "chaos/sim/plan/schedule.h"

/* The word for the faults in a list of faults. */
#define HR_TRANSFER_FAULTS_NAME "transfers"

/* The shortest run that has time for them. */
#define HR_TRANSFER_FAULTS_RUN_NS_MIN (50 * HR_NS_PER_S)

/* Adds the faults, for regions of at least two nodes. HR_E_MEMORY. */
HR_MUST enum hr_err hr_transfer_faults_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish);

/* Adds those of the two actions that `wish->strikes` names. HR_E_MEMORY; HR_E_TOO_MANY. */
HR_MUST enum hr_err hr_transfer_actions_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish);

#endif

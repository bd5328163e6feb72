/* Backs up and restores a region's counters. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_BACKUP_H
#define HR_CHAOS_SIM_FAULTS_SIM_BACKUP_H

#include "chaos/sim/state/sim_state.h"

/* Begin with HR_BACKUP_READ or HR_BACKUP_RESTORE, and take turns until one returns true. */
void hr_sim_backup_begin(struct hr_sim_backup *backup, enum hr_backup_op op);
bool hr_sim_backup_turn(struct hr_sim *sim, struct hr_sim_backup *backup, struct hr_sim_member *console);

#endif

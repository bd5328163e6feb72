/* Tells the ledger of calls and faults. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_LEDGER_H
#define HR_CHAOS_SIM_JUDGES_SIM_LEDGER_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_ledger_init(struct hr_sim *sim);
void hr_sim_ledger_deinit(struct hr_sim *sim);
void hr_sim_ledger_wipe(struct hr_sim *sim, uint32_t node);       /* just before its store is wiped */
void hr_sim_ledger_begin_boot(struct hr_sim *sim, uint32_t node); /* just after it has read its store */
void hr_sim_ledger_end_boot(struct hr_sim *sim, uint32_t node);   /* just before it stops or crashes */
enum hr_ledger_trouble hr_sim_trouble_of(enum hr_sim_fault_kind strike);
void hr_sim_ledger_watch(struct hr_sim *sim);
bool hr_sim_has_only_stops(const struct hr_sim *sim); /* nothing worse has happened anywhere lately */
struct hr_ledger_finding hr_sim_ledger_note(struct hr_sim *sim, enum hr_loose_event event,
                                            const struct hr_bounds_query *query);
void hr_sim_ledger_release(struct hr_sim *sim, enum hr_loose_event event, const struct hr_sim_query *ask);

#endif

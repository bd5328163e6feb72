/* The planted defects (defect.h). Only builds with HEADROOM_DEFECTS read this, so a new row recompiles no other. */
#ifndef HR_BASE_DEFECT_LIST_H
#define HR_BASE_DEFECT_LIST_H

/* identifier, name on the command line, description */
#define HR_DEFECT_LIST(X)                                                                                    \
    X(FREE_TOKENS, "free-tokens", "a bucket charges one token, whatever a request costs")                    \
    X(WINDOW_FORGETS, "window-forgets", "a sliding window forgets the previous window")                      \
    X(LOG_FORGETS, "log-forgets", "a sliding log drops an entry after half of its period")                   \
    X(QUOTA_REOPENS, "quota-reopens", "a clock that steps back reopens a spent period")                      \
    X(LIFETIME_RESTARTS, "lifetime-restarts", "a lifetime counter that arrives at a node starts again")      \
    X(FIRST_USE_ALIGNED, "first-use-aligned", "a first-use window that arrives falls back to the clock")     \
    X(NO_CLOCK_HOLD, "no-clock-hold", "a region follows a step of its clocks alone")                         \
    X(WALL_RATES, "wall-rates", "rates run on the wall clock")                                               \
    X(SLOT_STAYS, "slot-stays", "a slot lease does not end with its ttl")                                    \
    X(SLOT_TWICE, "slot-twice", "a slot lease holds one slot less than was granted")                         \
    X(ID_FORGETS, "id-forgets", "the answer to a request with an id is kept for one second")                 \
    X(SYNC_BELIEVED, "sync-believed", "a batch whose sync failed counts as stored")                          \
    X(MARK_EARLY, "mark-early", "reserved units are spent before they are stored")                           \
    X(RAISE_REPEATS, "raise-repeats", "a raise that adds no reserved units is repeated for ever")            \
    X(RESTORE_DRAINS, "restore-drains", "a restored counter drains for twice the elapsed time")              \
    X(DENIED_CHARGES, "denied-charges", "a denied request is charged")                                       \
    X(LEASE_ALONE, "lease-alone", "a node needs no majority for its ownership lease")                        \
    X(EVICTS_EARLY, "evicts-early", "a node is replaced before its ownership lease has ended")               \
    X(MAP_OLDER, "map-older", "an older partition map replaces a newer one")                                 \
    X(FOUNDS_ALONE, "founds-alone", "any node that meets nobody founds a region")                            \
    X(SERVES_ALONE, "serves-alone", "a restarted node answers before it has been part of a majority")        \
    X(ONE_KEY, "one-key", "a node accepts only the first of its authentication keys")                        \
    X(KEY_UNBOUND, "key-unbound", "nodes with one authentication key but different secrets meet")            \
    X(HANDOVER_LOSES, "handover-loses", "a handover carries no counters")                                    \
    X(NO_CUSTODY, "no-custody", "a node drops or overwrites counters without a receipt")                     \
    X(COPY_DROPPED, "copy-dropped", "a standby gets no copies")                                              \
    X(COPY_HALVED, "copy-halved", "a standby drops every second change")                                     \
    X(STORE_BELIEVED, "store-believed", "no node tells the others that its store is behind or fails")        \
    X(COPIES_CROWD, "copies-crowd", "standby copies use the memory that new customers need")                 \
    X(ARRIVAL_CROWDED, "arrival-crowded", "standby copies leave no room for a handover")                     \
    X(SHED_CLAIMED, "shed-claimed", "a copy that was dropped for lack of room still counts as complete")     \
    X(SHED_STAYS, "shed-stays", "a standby with room does not ask for the copies that it dropped")           \
    X(STANDBY_SPARED, "standby-spared", "an owner that is cut off goes on without its standby")              \
    X(HOLD_TWICE, "hold-twice", "a repeated prepare takes its hold again")                                   \
    X(COMMIT_GIVES, "commit-gives", "a committed hold is refunded")                                          \
    X(DEFERRED_UNASKED, "deferred-unasked", "a request waits for a deferred commit without asking for it")   \
    X(OUTCOME_LOST, "outcome-lost", "the outcome of a hold is not applied")                                  \
    X(SILENCE_WAITS, "silence-waits", "a call to a silent node never times out")                             \
    X(SHARE_FREE, "share-free", "a fallback decision charges nothing")                                       \
    X(FALLBACK_BLIND, "fallback-blind", "the fallback ignores what the standby's copy has spent")            \
    X(BUSY_IS_DEAD, "busy-is-dead", "a late owner and standby count as dead, so allowances start afresh")    \
    X(FALLBACK_WHOLE, "fallback-whole", "without a copy, a long limit is divided like a short one")          \
    X(CHARGE_LOST, "charge-lost", "an owner acknowledges a late charge without booking it")                  \
    X(CHARGE_TWICE, "charge-twice", "an owner books a repeated late charge again")                           \
    X(STANDBY_UNASKED, "standby-unasked", "a check with an id does not go to the silent owner's standby")    \
    X(CLAIM_FORGETS, "claim-forgets", "an owner does not store the answer of a claim")                       \
    X(CLAIM_TWICE, "claim-twice", "two claims on one id both win")                                           \
    X(DUPLICATE_KEPT, "duplicate-kept", "the second admission of an id is not refunded")                     \
    X(DENIAL_UNDOES, "denial-undoes", "a denial takes back the charge of a silent node")                     \
    X(LOAN_KEPT, "loan-kept", "a region keeps the idle loans of a strict quota")                             \
    X(UPGRADE_FORGETS, "upgrade-forgets", "a retry does not look where an older release had its id")         \
    X(CROSS_FORGETS, "cross-forgets", "the answer to a cross-shard request with an id is not remembered")    \
    X(REORDER_FORGETS, "reorder-forgets", "a retry does not look where the earlier order of limits led")     \
    X(CRASH_UNMARKED, "crash-unmarked", "a crash marks no figure as an estimate")                            \
    X(STOP_MARKS, "stop-marks", "a clean stop counts as a crash")                                            \
    X(LEASE_LOST, "lease-lost", "an owner does not adopt the fallback's leases")                             \
    X(RELEASE_UNDONE, "release-undone", "an owner adopts a lease that is already released")                  \
    X(BLOCK_FREE, "block-free", "a request takes one unit from a hot block, whatever it costs")              \
    X(BLOCK_REFILLS, "block-refills", "a bucket refills units that are still outstanding")                   \
    X(BLOCK_OUTLIVES, "block-outlives", "a node goes on spending an expired hot block")                      \
    X(RETURN_LOST, "return-lost", "an owner keeps the charge for returned units")                            \
    X(RECALL_SKIPPED, "recall-skipped", "an owner answers without recalling outstanding units")              \
    X(BLOCK_MOVES, "block-moves", "a handover does not wait for outstanding hot blocks")                     \
    X(DENIAL_STAYS, "denial-stays", "a node goes on denying for a bucket that has refilled")                 \
    X(MAP_ENTRY_OLDER, "map-entry-older", "an older version of a replicated map entry replaces a newer one") \
    X(NEVER_REFUTES, "never-refutes", "a node does not refute a report of its death")                        \
    X(USAGE_TWICE, "usage-twice", "a loose cap books another region's usage twice")                          \
    X(USAGE_ECHOED, "usage-echoed", "a region reports imported usage as its own")                            \
    X(NO_RELAY, "no-relay", "no packet takes a detour around a dead link")                                   \
    X(SLOW_LINK_USED, "slow-link-used", "no packet takes a detour around a slow link")                       \
    X(USAGE_LOST, "usage-lost", "a handover drops unreported usage")                                         \
    X(OBSERVED_SHARES, "observed-shares", "on_partition: observed presumes as share does")                   \
    X(OBSERVED_EARLY, "observed-early", "on_partition: observed presumes for a bucket far from its limit")   \
    X(OBSERVED_WHOLE, "observed-whole", "on_partition: observed presumes nothing")                           \
    X(PRESUMED_REAL, "presumed-real", "a denial by presumed usage is not marked")                            \
    X(RETURN_UNSETTLED, "return-unsettled", "presumed usage stays until all regions are back")               \
    X(BACKUP_UNOWNED, "backup-unowned", "a backup reads a partition on a node that does not own it")         \
    X(RESTORE_NO_TOTALS, "restore-no-totals", "a restored loose counter lacks the regions' totals")          \
    X(RESTORE_TWICE, "restore-twice", "a restore adds strict usage that the region still has")               \
    X(RESTORE_UNFORFEITS, "restore-unforfeits", "a restore ends a forfeit without being asked to")           \
    X(RESTORE_UNSYNCED, "restore-unsynced", "a restore ends before it is stored")                            \
    X(PEERS_UNHEARD, "peers-unheard", "a new node takes a shard_by that its region does not have")           \
    X(START_UNGUARDED, "start-unguarded", "a start applies a limits file that a reload refuses")             \
    X(REVERT_DELETES, "revert-deletes", "a revert switches the file's limit off, as a delete does")          \
    X(REVERT_IGNORED, "revert-ignored", "a put or a delete stays in force after a revert")                   \
    X(COPY_STALE, "copy-stale", "a standby keeps the first copy of a bucket's debt")                         \
    X(TENANT_MERGES, "tenant-merges", "shard_by gives all keys of a tenant one counter")                     \
    X(CHARGE_SHORT, "charge-short", "a charge books one unit, whatever its cost")                            \
    X(REFUND_DOUBLES, "refund-doubles", "a refund gives its cost back twice")                                \
    X(REFUND_FIRST, "refund-first", "a refund reaches only the first counter of each owner")                 \
    X(RESET_KEEPS, "reset-keeps", "a reset leaves the counter as it is")                                     \
    X(RESET_BLOCKS, "reset-blocks", "a reset leaves the penalty as it is")                                   \
    X(REPORT_LOST, "report-lost", "a report is no strike")                                                   \
    X(BREAKER_ALONE, "breaker-alone", "a breaker counts only the reports of its own node")                   \
    X(GAUGE_HIGHEST, "gauge-highest", "of two values of a gauge the higher wins, not the later")             \
    X(OVERRIDE_RETURNS, "override-returns", "an earlier override replaces the record of its deletion")       \
    X(OVERRIDE_BY_CLOCK, "override-by-clock", "the clocks alone order the changes of an override")           \
    X(OVERRIDE_UNSEEN, "override-unseen", "a prepared check ignores a run-time override")                    \
    X(CAP_WHOLE, "cap-whole", "each region gets the whole of a global cap")                                  \
    X(CAP_PART, "cap-part", "a region gets an eighth of its base share")                                     \
    X(CAP_LENT, "cap-lent", "a region lends its reserve too")                                                \
    X(RECALL_UNACKED, "recall-unacked", "a lender reuses a recalled loan before the borrower has answered")  \
    X(LEASE_RECEIPT, "lease-receipt", "a loan lease runs from its receipt, not from the echoed stamp")       \
    X(NO_QUARANTINE, "no-quarantine", "a restarted lender has no quarantine")                                \
    X(LEASE_REVIVES, "lease-revives", "a late renewal revives a lapsed loan lease")                          \
    X(DEPTH_FULL, "depth-full", "borrowed depth arrives full of tokens")                                     \
    X(GRANT_OLDER, "grant-older", "an older grant overwrites a newer one")                                   \
    X(STALE_DROPPED, "stale-dropped", "a lender forgets the loans of a borrower's earlier boot")             \
    X(EPOCH_EARLY, "epoch-early", "a base share is raised before all regions have lowered theirs")           \
    X(QUARANTINE_SHORT, "quarantine-short", "a peer that has just restarted can end a quarantine")           \
    X(TRANSFER_TWICE, "transfer-twice", "every message credits transferred tokens again")                    \
    X(TRANSFER_UNBACKED, "transfer-unbacked", "no depth is reserved for tokens in flight")                   \
    X(UNITS_UNLOGGED, "units-unlogged", "units of a quota are sent before they are logged")                  \
    X(UNITS_ADDED, "units-added", "received units are added, not merged by maximum")                         \
    X(EPOCH_STUCK, "epoch-stuck", "an epoch that a region never followed is not given up")                   \
    X(DEBT_FORGIVEN, "debt-forgiven", "weights change before a region's excess usage is paid for")           \
    X(RETIRED_KEEPS, "retired-keeps", "a region of weight 0 keeps the units that it has borrowed")           \
    X(REMOVED_FORGOTTEN, "removed-forgotten", "units sent to a removed region can be spent again")           \
    X(LOST_LOAN_STAYS, "lost-loan-stays", "a region inherits a lost region's share on top of its loans")     \
    X(LOST_USAGE_RETURNS, "lost-usage-returns", "what a lost region has reported as spent is handed on")     \
    X(REQUEST_STARVES, "request-starves", "a denied request gets units only in proportion to its demand")    \
    X(NEW_LIMIT_GAINS, "new-limit-gains", "a new limit uses weights that are not adopted yet")               \
    X(GAIN_STARTS_FULL, "gain-starts-full", "a new node takes a gained burst for unspent")                   \
    X(GUARD_UNCHECKED, "guard-unchecked", "new weights hand on what a sliding window has spent")             \
    X(JOINS_ADOPTED, "joins-adopted", "a new node uses weights that are not adopted yet")                    \
    X(SKIPPED_IS_LOW, "skipped-is-low", "a node that skips new weights counts as having lowered to them")    \
    X(WEIGHTS_OUTRUN, "weights-outrun", "a later epoch with the old weights passes for the new ones")        \
    X(LONE_FORGETS, "lone-forgets", "a lone region's strict counters restart when it gets a second")         \
    X(LEDGER_DROPPED, "ledger-dropped", "strict counters restart when their region becomes the only one")    \
    X(DORMANT_DROPPED, "dormant-dropped", "a reload drops the counters of a limit that is gone")             \
    X(DORMANT_STAYS, "dormant-stays", "counters stay dormant when their limit is back")                      \
    X(DORMANT_REFUSED, "dormant-refused", "a node takes no counter whose limit it lacks")                    \
    X(DORMANT_SWEPT, "dormant-swept", "the ledger of strict caps drops entries whose limit is gone")         \
    X(REKEY_UNSYNCED, "rekey-unsynced", "loose usage that arrived under another key stays lost")             \
    X(REPORTS_UNORDERED, "reports-unordered", "reports of loose usage wait in one queue")                    \
    X(LONE_ABSORBS, "lone-absorbs", "a lone region takes the usage of a retired one for its own")            \
    X(RETURN_RECOUNTS, "return-recounts", "loose usage of a region that returns is booked again")            \
    X(GENERATION_NONE, "generation-none", "totals of a period that start again are merged by maximum")       \
    X(ORPHANS_UNSHARED, "orphans-unshared", "loose usage that no totals account for stays in its region")    \
    X(AGES_LOST, "ages-lost", "relearned units of a window or log count as new")                             \
    X(REFUND_STAYS, "refund-stays", "a refund of units that nobody spent pays for later usage")              \
    X(REFUNDS_EXCEED, "refunds-exceed", "two regions' refunds of the same units both count")                 \
    X(REFUNDS_PILE_UP, "refunds-pile-up", "the remainders of a stream of refunds pay for later usage")       \
    X(REFUND_DROPPED, "refund-dropped", "a refund that cannot be reported at once is forgotten")             \
    X(REFUND_EARLY, "refund-early", "a refund that overtakes its usage is booked without it")                \
    X(RELEASE_ONCE, "release-once", "a release for another region is not sent again")                        \
    X(STRIKES_STAY, "strikes-stay", "strikes of a partition stay on their side")                             \
    X(PENALTY_STAYS, "penalty-stays", "a reset clears a loose penalty in one region only")                   \
    X(RESET_LOCAL, "reset-local", "a reset does not clear the counters of other regions")                    \
    X(REFUND_LOCAL, "refund-local", "a region does not give back what another has refunded")                 \
    X(OVERRIDE_LOCAL, "override-local", "overrides are exchanged only within a region")                      \
    X(NEXT_PERIOD_LOST, "next-period-lost", "reports of a period that has not begun here are discarded")     \
    X(SIDES_ALONE, "sides-alone", "in a network partition each region counts alone")                         \
    X(LOAN_EMPTIES, "loan-empties", "a bucket lends until it is empty")                                      \
    X(DELAYS_BUNCH, "delays-bunch", "a bucket counts a delayed request as of its admission")                 \
    X(QUEUE_SHARED, "queue-shared", "delayed requests hold one bucket at the same time")                     \
    X(WEIGHT_SPLITS, "weight-splits", "loose caps take a change of weights for a partition")                 \
    X(AMOUNT_LOST, "amount-lost", "an owner ignores the amount that a coordinator sends")                    \
    X(REMEMBERS_TOO_LONG, "remembers-too-long", "clients may remember a denial beyond its wait")             \
    X(REMEMBERS_STRIKES, "remembers-strikes", "clients may remember denials that a limit counts")            \
    X(SHEDDING_STAYS, "shedding-stays", "a worker that has begun to refuse the heaviest keys never stops")   \
    X(WINDOW_LEAKS, "window-leaks", "a denied check keeps its place in the call window")                     \
    X(DETOUR_STAYS, "detour-stays", "packets take a detour for ever, although their link is back")           \
    X(RELAY_DROPS, "relay-drops", "a relay forwards probes, but no packets")                                 \
    X(STEP_STAYS_HELD, "step-stays-held", "a step of the clocks stays held after it was undone")             \
    X(STEP_HOLD_ENDS, "step-hold-ends", "a held step is followed after a second, without confirmation")      \
    X(RESET_REPEATS, "reset-repeats", "after a reset, each report clears the loose counter again")           \
    X(RESET_ONCE, "reset-once", "only the first reset of a loose counter reaches other regions")             \
    X(SILENCE_STAYS, "silence-stays", "loose caps never count a silent region as back")                      \
    X(REPORTS_STALL, "reports-stall", "acknowledged reports keep their places in the link's window")         \
    X(ROWS_OLDER, "rows-older", "rows of an earlier boot are accepted")                                      \
    X(PREVIOUS_UNSENT, "previous-unsent", "a closed period is not reported to other regions again")          \
    X(PREVIOUS_LOST, "previous-lost", "a period is lost if the record of its closing was not written")       \
    X(STORE_DOUBLED, "store-doubled", "a counter from the store has spent twice as much")                    \
    X(STORE_EMPTIED, "store-emptied", "a counter from the store has spent nothing")                          \
    X(STORE_AGED, "store-aged", "a counter from the store is a period older")                                \
    X(COPY_DOUBLED, "copy-doubled", "a counter in a standby's copy has spent twice as much")                 \
    X(COPY_EMPTIED, "copy-emptied", "a counter in a standby's copy has spent nothing")                       \
    X(COPY_AGED, "copy-aged", "a counter in a standby's copy is a period older")                             \
    X(HANDOVER_DOUBLED, "handover-doubled", "a counter in a handover has spent twice as much")               \
    X(HANDOVER_EMPTIED, "handover-emptied", "a counter in a handover has spent nothing")                     \
    X(HANDOVER_AGED, "handover-aged", "a counter in a handover is a period older")                           \
    X(RETURNING_DOUBLED, "returning-doubled", "a counter from a returning owner has spent twice as much")    \
    X(RETURNING_EMPTIED, "returning-emptied", "a counter from a returning owner has spent nothing")          \
    X(RETURNING_AGED, "returning-aged", "a counter from a returning owner is a period older")                \
    X(BACKUP_DOUBLED, "backup-doubled", "a counter from a backup has spent twice as much")                   \
    X(BACKUP_EMPTIED, "backup-emptied", "a counter from a backup has spent nothing")                         \
    X(BACKUP_AGED, "backup-aged", "a counter from a backup is a period older")

enum hr_defect {
    HR_DEFECT_NONE,
#define X(defect, name, text) HR_DEFECT_##defect,
    HR_DEFECT_LIST(X)
#undef X
        HR_DEFECT_COUNT,
};

#endif

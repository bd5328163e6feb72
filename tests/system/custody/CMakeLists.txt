# A stored count is never lost while its disk survives: real nodes, with faults inside their transfers.
headroom_divide(faults Join)
headroom_scripts(custody region)
headroom_label(slow custody/refused_deletes)
# A node that is starved for 300 ms of its stop may rightly lack the last changes.
headroom_label(quiet custody/region_stop)
headroom_test(custody/random_faults random_faults.py "${PROJECT_BINARY_DIR}" --runs 40 LABELS long)
headroom_import_region()

# A stored count is never lost while its disk survives: real nodes, with faults inside their transfers.
headroom_divide(faults Join)
headroom_scripts(custody region)
headroom_label(slow custody/refused_deletes)
headroom_test(custody/random_faults random_faults.py "${PROJECT_BINARY_DIR}" --runs 40 LABELS long)
headroom_import_region()

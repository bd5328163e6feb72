# Real nodes that die: killed under load and started again, on a disk that is full, and in a storm of everything.
foreach(durability IN ITEMS reserved periodic)
  headroom_test(crash/kill9_${durability} kill9.py "${PROJECT_BINARY_DIR}" --durability ${durability} --rounds 50
                LABELS crash)
endforeach()
foreach(name IN ITEMS damaged_record disk_full idle_crash idle_region limits_kept storm unwritable)
  headroom_test(crash/${name} ${name}.py "${PROJECT_BINARY_DIR}" LABELS crash)
endforeach()
set_tests_properties(crash/disk_full PROPERTIES SKIP_REGULAR_EXPRESSION "^skipped: ")
headroom_test(crash/failing_store failing_store.py "${PROJECT_BINARY_DIR}" WITHOUT NewerCopy LABELS crash)
headroom_test(crash/failing_store_newer_copy failing_store.py "${PROJECT_BINARY_DIR}" NewerCopy LABELS crash)
headroom_scripts(crash crash)
headroom_import_region()

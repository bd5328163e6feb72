# What the tests of this folder share: the suite that every store must pass.
add_library(storage_suite STATIC suite.c)
target_link_libraries(storage_suite PUBLIC headroom_options hr_storage_drivers temp_dir)

headroom_tests(unit/storage USES storage_suite)
headroom_label(heavy unit/storage/lmdb/torture_lmdb)
set_tests_properties(unit/storage/lmdb/damage_lmdb PROPERTIES COST 100)

# Each of these goes through the torture test's own function first.
foreach(function IN ITEMS env_create env_set_mapsize env_open dbi_open txn_begin txn_commit get put del cursor_open
                          cursor_get)
  target_link_options(unit_storage_lmdb_torture_lmdb PRIVATE "-Wl,--wrap=mdb_${function}")
endforeach()

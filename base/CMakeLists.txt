headroom_layer(base PURE
  SOURCES err.c hash_sodium.c hash_xxhash.c histogram.c id_index.c json_string.c ring.c utf8.c
    $<$<BOOL:${HEADROOM_DEFECTS}>:defect.c>
  USES sodium)
# The header that it includes whole has parts that use the heap; unused, they fall away when it is optimized.
set_source_files_properties(hash_xxhash.c PROPERTIES COMPILE_OPTIONS -O2)

# Clusters exactly as `headroom init` writes them replace only the connections that they must.
function(add_handshakes_test name case labels)
  headroom_test(handshakes/${name} test_handshakes.py $<TARGET_FILE:headroom> "${PROJECT_SOURCE_DIR}" ${case}
                LABELS ${labels})
  set_tests_properties(handshakes/${name} PROPERTIES ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../cli")
endfunction()
add_handshakes_test(swapped_addresses "-k;two_regions" "region;slow")
add_handshakes_test(swapped_in_region "-k;two_nodes_of_a_region" "region;quiet")

# These bound processor time, of which a sanitizer takes a multiple.
if(NOT HEADROOM_SANITIZE)
  add_handshakes_test(pause Pause "region;quiet")
  add_handshakes_test(cold_start ColdStart "region;quiet;slow")
  add_handshakes_test(nine_nodes NineNodes "region;quiet;slow")
endif()

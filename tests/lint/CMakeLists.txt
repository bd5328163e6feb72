# The rules on the source itself, and tests of the checks.
headroom_test(lint/planted test_lint.sh LABELS lint)
foreach(subject IN ITEMS layers banned ages json)
  headroom_test(lint/${subject} check_${subject}.sh "${PROJECT_SOURCE_DIR}" LABELS lint)
endforeach()
headroom_test(lint/json_planted test_json.sh LABELS lint)
headroom_test(lint/selections check_selections.sh "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}" LABELS lint)
headroom_test(lint/selections_planted test_selections.sh LABELS lint)
headroom_test(lint/cycles check_cycles.py "${PROJECT_BINARY_DIR}" LABELS lint)
headroom_test(lint/links check_links.py "${PROJECT_SOURCE_DIR}" LABELS lint)
headroom_test(lint/job_states check_job_states.py "${PROJECT_SOURCE_DIR}" LABELS lint)
headroom_scripts(lint lint ARGUMENTS --verbose EXCEPT site) # which needs MkDocs: see .ci/run
if(NOT HEADROOM_SANITIZE) # a sanitizer's own calls hide in the symbols
  headroom_test(lint/purity check_purity.sh "${PROJECT_BINARY_DIR}" LABELS lint)
endif()

# A real node with several workers.
headroom_test(workers/2 workers.py "${PROJECT_BINARY_DIR}" --workers 2 LABELS workers)
headroom_test(workers/4 workers.py "${PROJECT_BINARY_DIR}" --workers 4 LABELS workers slow)
headroom_test(workers/kill9 ../crash/kill9.py "${PROJECT_BINARY_DIR}" --durability reserved --rounds 20 --workers 2
              LABELS workers)
headroom_test(workers/caps caps.py "${PROJECT_BINARY_DIR}" LABELS workers)
headroom_scripts(workers workers)

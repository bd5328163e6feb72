# Recorded requests with their right answers, through `headroom replay`.
headroom_test(cases/replay check.py $<TARGET_FILE:headroom> "${CMAKE_CURRENT_SOURCE_DIR}")

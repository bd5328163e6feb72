# The policy language on real nodes: alone, with several workers, in a region and over regions.
headroom_scripts(policy region)
headroom_label(slow policy/allowance policy/lifted_bans policy/metrics)

headroom_test(policy/signals_strict test_signals.py "${PROJECT_BINARY_DIR}" --strict LABELS long)

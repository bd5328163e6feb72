# The engine against an independent model, over random and adversarial streams. The full run, about three minutes:
#   python3 tests/model/run.py BUILD/tests/model/stream --decisions 1000000

add_executable(model_stream stream.c)
target_link_libraries(model_stream PRIVATE headroom_options hr_limiter hr_command)
set_target_properties(model_stream PROPERTIES OUTPUT_NAME stream)

headroom_test(model/selftest selftest.py)
headroom_test(model/quick run.py $<TARGET_FILE:model_stream> --seed 1 --decisions 60000)
# The clock steps back after a release that finds no lease.
headroom_test(model/idle_release run.py $<TARGET_FILE:model_stream> --seed 4291600775 --episode 40)
# A quota in shadow is in debt, and a check costs 0.
headroom_test(model/shadow_debt run.py $<TARGET_FILE:model_stream> --seed 2 --episode 19)
# The same after a reload in the next period, from which the wall clock steps back.
headroom_test(model/shadow_debt_reloaded run.py $<TARGET_FILE:model_stream> --seed 150743511 --episode 17)
# A dormant quota returns with another calendar, after its period has ended.
headroom_test(model/dormant_quota run.py $<TARGET_FILE:model_stream> --seed 3448099732 --episode 204)
# A limit is lowered and then raised, and a bucket that has kept its first rate gets a peek.
headroom_test(model/raised_again run.py $<TARGET_FILE:model_stream> --seed 3621069190 --episode 176)

# The policy language, through `headroom replay`. Without options it takes a new seed and a thousand episodes.
headroom_test(model/policy run_policy.py $<TARGET_FILE:headroom> --seed 1 --episodes 60)

# borrow_from and max_wait_ms, in the same way.
headroom_test(model/sharing run_sharing.py $<TARGET_FILE:headroom> --seed 1 --episodes 40)

# The zones of zoneinfo against Python's.
add_executable(model_zone_answers zone_answers.c)
target_link_libraries(model_zone_answers PRIVATE headroom_options hr_limiter)
headroom_test(model/zone zone_oracle.py $<TARGET_FILE:model_zone_answers>)

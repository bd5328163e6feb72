# Reads ctest's LastTest.log, and prints each skipped test or case with its reason. ctest itself shows no reason, and
# does not know of a case that is skipped in a test that passes.
/^[0-9]+\/[0-9]+ Test: / { test = $3; within = "" }
/^\[ RUN +\] / { within = ", " $4 }
/^\[ +(OK|SKIPPED|FAILED) +\] / { within = "" }
sub(/^skipped: /, "") || sub(/ \.\.\. skipped /, ": ") { print "skipped " test within ": " $0 }
/^(OK|FAILED) \(.*skipped=/ { sub(/.*skipped=/, ""); print "skipped " test ": " ($0 + 0) " of its cases" }

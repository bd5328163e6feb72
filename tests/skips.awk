# awk -v list=FILE -f skips.awk REPORT: prints each skip in ctest's JUnit report as "skipped TEST[, CASE]: REASON".
# With a list (see skips.txt), it exits 1 if the list lacks one of them, and prints the lines to add.
#
# ctest shows no reasons, and does not know of a skipped case in a test that passes. So this reads the tests' output:
# lines "skipped: REASON", cmocka's lines, and unittest's. A skip that gives no reason is reported too.

function unescape(text) {
    gsub(/&lt;/, "<", text)
    gsub(/&gt;/, ">", text)
    gsub(/&quot;/, "\"", text)
    gsub(/&amp;/, "\\&", text)
    return text
}

# In a line of the list, * stands for any text, and no other character is special.
function to_regex(line) {
    gsub(/[][\\^$.|?+(){}]/, "\\\\&", line)
    gsub(/[*]/, ".*", line)
    return "^" line "$"
}

function is_listed(skip,    regex) {
    for (regex in listed) {
        if (skip ~ regex) {
            return 1
        }
    }
    return 0
}

function report(case_name, reason,    skip) {
    skip = test (case_name == "" ? "" : ", " case_name) ": " reason
    if (skip in reported) {
        return
    }
    reported[skip] = 1
    print "skipped " skip
    if (list != "" && !is_listed(skip)) {
        unlisted = unlisted skip "\n"
    }
}

BEGIN {
    while (list != "" && (getline line <list) > 0) {
        if (line !~ /^(#|$)/) {
            listed[to_regex(line)] = 1
        }
    }
}

/^\t<testcase / {
    split($0, quoted, "\"")
    test = unescape(quoted[2])
    cmocka_case = unittest_case = ""
    last_line = "no reason given"
    is_skipped = has_reason = unittest_reasons = 0
    if (/ status="disabled"/) {
        report("", "disabled")
    }
    next
}

# ctest also writes <skipped> for a program that is missing, but fails by itself then.
/^\t\t<skipped message="SKIP_/ {
    is_skipped = 1
    next
}

# A test's properties are not its output.
/^\t\t+<\/?propert(y|ies)/ {
    next
}

/^\t<\/testcase>/ {
    if (is_skipped && !has_reason) {
        report("", last_line)
    }
    next
}

{
    gsub(/^\t\t<system-out>|<\/system-out>$/, "")
    $0 = unescape($0)
    if (NF > 0 && !/^CPU seconds: /) {
        last_line = $0
    }
}

/^skipped: / {
    report(cmocka_case, substr($0, length("skipped: ") + 1))
    has_reason = 1
}

/^\[ RUN +\] / {
    cmocka_case = $4
    has_reason = 0
}

/^\[ +(OK|SKIPPED|FAILED) +\] / {
    if ($2 == "SKIPPED" && cmocka_case != "" && !has_reason) {
        report(cmocka_case, "no reason given")
    }
    cmocka_case = ""
}

# unittest with verbosity=2 prints "CASE (MODULE.CLASS.CASE) ... skipped 'REASON'". A docstring, or what the case
# prints, puts the end on a later line.
/^ *(test[A-Za-z0-9_]*|setUpClass|setUpModule) \([A-Za-z0-9_.]+\)/ {
    unittest_case = $1
}

match($0, /(^|\.\.\. )skipped ('.*'|".*")$/) {
    reason = substr($0, RSTART, RLENGTH - 1)
    sub(/^(\.\.\. )?skipped ./, "", reason)
    report(unittest_case, reason)
    unittest_reasons++
}

/^(OK|FAILED) \(.*skipped=/ {
    sub(/.*skipped=/, "")
    if ($0 + 0 > unittest_reasons) {
        report("", ($0 - unittest_reasons) " of its cases; unittest.main(verbosity=2) names them")
    }
    unittest_reasons = 0
}

END {
    if (unlisted != "") {
        printf "FAIL: a skip is not listed. Make the test run, or add these lines to %s:\n%s", list, unlisted
        exit 1
    }
}

# Summarizes the output of cargo-nextest or `cargo test`: each skipped test, their number, and "N passed, N failed".
#
# A test without a prerequisite writes "SKIPPED name: reason" (harness::tier::skip), and the runner counts it as passed.
# `status` is the exit status of the run. If it is not zero although no test failed (a linter failed, or a test binary
# did not build), that counts as one failure.

# The line may begin with part of another test's result.
match($0, /SKIPPED [^ ]+: .*/) {
    line = substr($0, RSTART)
    split(line, words, " ")
    if (!seen[words[2]]++) {
        unavailable++
        print line
    }
}
# nextest indents the output of failed tests, so their "test result" lines do not match.
/^test result: |^ +Summary \[/ {
    for (i = 2; i <= NF; i++) {
        if ($i ~ /^passed/) passed += $(i - 1)
        if ($i ~ /^(failed|timed|exec)/) failed += $(i - 1)
        if ($i ~ /^(ignored|filtered|skipped)/) unselected += $(i - 1)
    }
}
END {
    if (status != 0 && failed == 0) failed = 1
    printf "%d skipped (%d slow, long or not selected, %d without a prerequisite)\n", unselected + unavailable, unselected, unavailable
    printf "%d passed, %d failed\n", (passed > unavailable ? passed - unavailable : 0), failed
}

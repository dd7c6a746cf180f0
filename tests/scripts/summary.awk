# Summarizes the output of cargo-nextest or `cargo test`: each skipped test, the start of each failure's message, the
# number of skipped tests, and "N passed, N failed".
#
# A test without a prerequisite writes "SKIPPED name: reason" (harness::tier::skip), and the runner counts it as passed.
# `status` is the exit status of the run. If it is not zero although no test failed (a linter failed, or a test binary
# did not build), that counts as one failure.

BEGIN {
    # For all messages together, so that they survive in a log of which only the end is kept.
    MESSAGE_LINES = 24
    MESSAGES_MAX = 6
    WIDTH = 300
}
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
/^ +Summary \[/ { is_final = 1 }
is_final && /^ +(FAIL|TIMEOUT|SIG|ABORT)[^[]* \[/ { failures[++count] = $0; in_message = 0 }
/^---- .* stdout ----$/ { failures[++count] = "FAIL " $2; in_message = 0 }
/^ *(thread .* panicked at |Error: )/ { in_message = 1 }
/^ *([Ss]tack backtrace:|note: run with `RUST_BACKTRACE|failures:$|error: test run failed)/ { in_message = 0 }
in_message && NF { messages[count, ++lengths[count]] = $0 }
/^warning: .* not run/ { not_run = $0 }
END {
    if (count > MESSAGES_MAX) count = MESSAGES_MAX
    for (n = 1; n <= count; n++) {
        sub(/^ +/, "", failures[n])
        print failures[n]
        for (i = 1; i <= lengths[n] && i < MESSAGE_LINES / count; i++) print substr(messages[n, i], 1, WIDTH)
    }
    if (not_run) print not_run
    if (status != 0 && failed == 0) failed = 1
    printf "%d skipped (%d slow, long or not selected, %d without a prerequisite)\n", unselected + unavailable, unselected, unavailable
    printf "%d passed, %d failed\n", (passed > unavailable ? passed - unavailable : 0), failed
}

# Summarizes the output of `cargo test`: each skipped test, the number of skipped tests, and "N passed, N failed".
#
# A test is skipped if it is ignored, or if it printed "SKIPPED name: reason" (harness::tier::skip). Cargo counts the
# latter as passed. `status` is the exit status of the run. If it is not zero although no test failed (a linter failed,
# or a test binary crashed, hung or did not build), that counts as one failure.

# The line may begin with part of another test's result.
match($0, /SKIPPED [^ ]+: .*/) {
    line = substr($0, RSTART)
    split(line, words, " ")
    if (!((binaries + 0, words[2]) in seen)) {
        seen[binaries + 0, words[2]]
        pending++
        print line
    }
}
/^test result: / {
    for (i = 2; i <= NF; i++) {
        if ($i ~ /^passed/) passed += $(i - 1)
        if ($i ~ /^failed/) failed += $(i - 1)
        if ($i ~ /^ignored/) ignored += $(i - 1)
    }
    passed -= pending
}
# A binary that crashed printed no result, so its skipped tests were never counted as passed.
/^test result: |^ +(Running|Doc-tests) / {
    unavailable += pending
    pending = 0
    binaries++
}
END {
    unavailable += pending
    if (status != 0 && failed == 0) failed = 1
    printf "%d skipped (%d only in make test-long, %d without a prerequisite)\n", ignored + unavailable, ignored, unavailable
    printf "%d passed, %d failed\n", passed, failed
}

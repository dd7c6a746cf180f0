# Adds up cargo's `test result:` lines to "N passed, N failed". `status` is cargo's exit status. If
# it is not zero but no test failed (a test binary crashed, hung or did not build), this counts as
# one failure.
/^test result: / {
    for (i = 2; i <= NF; i++) {
        if ($i ~ /^passed/) passed += $(i - 1)
        if ($i ~ /^failed/) failed += $(i - 1)
    }
}
END {
    if (status != 0 && failed == 0) failed = 1
    printf "%d passed, %d failed\n", passed, failed
}

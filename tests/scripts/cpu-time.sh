#!/usr/bin/env bash
# The target runner of test.sh. Runs one test, and appends a line to $YIN_CPU_LOG: user and system time in seconds,
# test binary, and test name. The times include the processes that the test has waited for.
[ -n "${NEXTEST_TEST_NAME:-}" ] || exec "$@"
TIMEFORMAT="%U %S $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$YIN_CPU_LOG"

#!/usr/bin/env bash
# Runs `go build`, `go install` or `go run` for a program that only tests use:
#
#   tests/scripts/go.sh install MODULE@VERSION
#
# Tests need neither optimization nor debug information, so both are disabled. All callers get the same
# flags, so Go compiles their common packages once.
set -euo pipefail

"$(dirname "${BASH_SOURCE[0]}")/../../deploy/toolchains.sh" go
CGO_ENABLED=0 GOGC=400 exec go "$1" -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' "${@:2}"

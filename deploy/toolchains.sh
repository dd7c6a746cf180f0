#!/usr/bin/env bash
# Checks the versions of toolchains that are too old in Debian. Names each one that is missing or older, and then fails.
#
#   deploy/toolchains.sh [node] [python] [go] [java] [maven]
set -euo pipefail

status=0

# check NAME MAJOR[.MINOR] URL COMMAND...: the first version that the command prints is at least that.
check() {
    local name=$1 wanted=$2 url=$3 found="no working $4" major minor
    IFS=. read -r major minor <<<"$wanted"
    if [[ $("${@:4}" 2>/dev/null) =~ ([0-9]+)(\.([0-9]+))? ]]; then
        ((BASH_REMATCH[1] * 1000 + ${BASH_REMATCH[3]:-0} < major * 1000 + ${minor:-0})) || return 0
        found=${BASH_REMATCH[0]}
    fi
    echo "toolchains: $name $wanted or later is needed, but PATH has $found. Install it from $url" >&2
    status=1
}

for toolchain; do
    case $toolchain in
        node) check Node.js 26 https://nodejs.org node --version ;;
        python) check Python 3.15 https://www.python.org python3 --version ;;
        go) check Go 1.27 https://go.dev go version ;;
        java) check JDK 25 https://adoptium.net javac --version ;;
        maven) check Maven 3.10 https://maven.apache.org mvn --batch-mode --version ;;
        *)
            echo "usage: deploy/toolchains.sh [node] [python] [go] [java] [maven]" >&2
            exit 2
            ;;
    esac
done
exit "$status"

# Source this file with bash.
# shellcheck shell=bash

# eventually WHAT CONDITION: evaluates the condition until it holds, for at most three minutes.
eventually() {
    local end=$((SECONDS + 180))
    until eval "$2" &>"output-$BASHPID"; do
        if [ "$SECONDS" -ge "$end" ]; then
            echo "FAILED: $1" >&2
            cat "output-$BASHPID" >&2
            exit 1
        fi
        sleep 1
    done
    echo "  $1"
}

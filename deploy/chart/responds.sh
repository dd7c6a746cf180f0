# The beginning of place.sh and ready.sh. The image has no HTTP client.
# shellcheck shell=bash

# responds ADDRESS PATH: whether the status is 200.
responds() {
    # shellcheck disable=SC2016  # the inner shell expands them
    timeout 3 bash -c 'exec 3<>"/dev/tcp/$1/8080" && printf "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n" "$2" >&3 &&
        read -r _ status _ <&3 && [ "$status" = 200 ]' - "$@" 2>/dev/null
}

# ready_pods SERVICE: prints the addresses of the pods of this headless Service that have a quorum.
ready_pods() {
    local address kind
    timeout 3 getent ahosts "$1" | while read -r address kind _; do
        [ "$kind" = STREAM ] && responds "$address" /readyz && echo "$address" &
    done
}

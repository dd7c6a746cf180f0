# The beginning of place.sh and ready.sh. The image has no HTTP client.
# shellcheck shell=bash

# responds HOST:PORT PATH: whether the status is 200.
responds() {
    # shellcheck disable=SC2016  # the inner shell expands them
    timeout 3 bash -c 'exec 3<>"/dev/tcp/${1/://}" && printf "GET %s HTTP/1.0\r\nHost: %s\r\n\r\n" "$2" "$1" >&3 &&
        read -r _ status _ <&3 && [ "$status" = 200 ]' - "$@" 2>/dev/null
}

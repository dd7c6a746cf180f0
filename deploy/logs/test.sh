#!/usr/bin/env bash
# Tests deploy/logs/rsyslog.conf with the real rsyslogd: each line of a node's log arrives once, as it is, also
# those that were written before rsyslog started or while it was away.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"

config=$YIN_ROOT/deploy/logs/rsyslog.conf
tools=$YIN_CACHE/tools/rsyslog
work=$(mktemp -d)
started=()
finish() {
    for process in "${started[@]}"; do
        kill "$process" 2>/dev/null || true
        wait "$process" 2>/dev/null || true
    done
    rm -rf "$work"
}
trap finish EXIT

# Debian's packages are unpacked, not installed, since that would start a service.
if [ ! -e "$tools/done" ]; then
    if ! command -v apt-get >/dev/null; then
        echo "SKIPPED logs: needs apt-get to download rsyslog"
        exit 0
    fi
    echo "logs: fetching rsyslog"
    rm -rf "$tools"
    mkdir -p "$tools" "$work/packages"
    cd "$work/packages"
    packages=(rsyslog libestr0 libfastjson4 liblognorm5)
    if ! apt-get -q download "${packages[@]}" >"$work/apt" 2>&1; then
        as_root=()
        [ "$(id -u)" -eq 0 ] || as_root=(sudo)
        "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 -q update >"$work/apt" 2>&1
        apt-get -q download "${packages[@]}" >"$work/apt" 2>&1 || {
            cat "$work/apt" >&2
            exit 1
        }
    fi
    for package in *.deb; do
        dpkg-deb -x "$package" "$tools"
    done
    touch "$tools/done"
fi
modules=$(dirname "$(find "$tools" -name imfile.so)")
rsyslogd() {
    LD_LIBRARY_PATH=$(dirname "$modules") exec "$tools/usr/sbin/rsyslogd" -M "$modules" "$@"
}

# A log server that writes what it gets to a file, and its port to another.
cat >"$work/server.py" <<'PYTHON'
import os, socketserver, sys

class Lines(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            with open(sys.argv[1] + "/received", "ab") as received:
                received.write(line)

with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Lines) as server:
    server.daemon_threads = True
    with open(sys.argv[1] + "/port.new", "w") as port:
        port.write(str(server.server_address[1]))
    os.rename(sys.argv[1] + "/port.new", sys.argv[1] + "/port")
    server.serve_forever()
PYTHON
python3 "$work/server.py" "$work" &
started+=($!)

# await WHAT COMMAND...: waits until the command succeeds.
await() {
    local what=$1 tries=0
    shift
    until "$@"; do
        tries=$((tries + 1))
        if [ "$tries" -gt 600 ]; then
            echo "logs: timed out after 60 s waiting for $what" >&2
            cat "$work/rsyslog.log" >&2
            exit 1
        fi
        sleep 0.1
    done
}

await "the port of the log server" test -e "$work/port"
mkdir "$work/logs" "$work/spool"
{
    echo "global(workDirectory=\"$work/spool\")"
    sed "s|/var/lib/yin/logs|$work/logs|; s|logs.example|127.0.0.1|; s|6514|$(cat "$work/port")|" "$config"
} >"$work/rsyslog.conf"
sed 's/type="imfile"/type="imfiles"/' "$work/rsyslog.conf" >"$work/broken.conf"
if (rsyslogd -N 1 -f "$work/broken.conf") >"$work/output" 2>&1; then
    echo "logs: rsyslogd accepted a broken file, so its check proves nothing" >&2
    exit 1
fi
(rsyslogd -N 1 -f "$work/rsyslog.conf") >"$work/output" 2>&1 || {
    cat "$work/output" >&2
    exit 1
}

# rsyslog tells a new file from a deleted one with the same inode by its first 512 bytes. So these lines are long.
padding=$(printf 'x%.0s' {1..600})
line() {
    printf '{"timestamp":"2026-12-22T07:01:%02d.000000Z","level":"INFO","node":1,"message":"\\"%s\\""}\n' \
        "$1" "$padding"
}
start() {
    (rsyslogd -n -i "$work/pid" -f "$work/rsyslog.conf") >>"$work/rsyslog.log" 2>&1 &
    forwarder=$!
    started+=("$forwarder")
}
received() {
    [ -e "$work/received" ] && [ "$(wc -l <"$work/received")" -ge "$1" ]
}

{ line 1; line 2; } >"$work/logs/00000001.jsonl"
start
await "the lines from before the start" received 2
line 3 >>"$work/logs/00000001.jsonl"
line 4 >"$work/logs/00000002.jsonl"
await "the lines of the next file" received 4
kill "$forwarder"
wait "$forwarder" || true
line 5 >>"$work/logs/00000002.jsonl"
rm "$work/logs/00000001.jsonl"
line 6 >"$work/logs/00000003.jsonl"
start
await "the lines that were written meanwhile" received 6
for number in 1 2 3 4 5 6; do line "$number"; done >"$work/expected"
sort "$work/received" | diff "$work/expected" -
echo "logs: rsyslog forwards each line once"

#!/usr/bin/env bash
# Installs a node as a systemd service on this machine, and upgrades it. Run it as root.
#
#   deploy/server.sh YIN                                    upgrades the node to this binary (make release)
#   deploy/server.sh YIN --found                            first start of the first machine: bootstraps a cluster
#   YIN_TOKEN=TOKEN deploy/server.sh YIN --join HOST:PORT   first start of each other machine
#
# The first start needs /etc/yin/yin.toml and the files access-key and secret-key in /etc/yin/credentials. Without
# them, it puts an example there and ends. ffmpeg is installed with apt-get if it is missing.
set -euo pipefail

deploy=$(dirname "${BASH_SOURCE[0]}")
data=/var/lib/yin
# Exists while the installed build was never ready.
untried=/usr/local/bin/yin.untried
log_step() { echo "server: $*" >&2; }
fail() {
    log_step "$*"
    exit 1
}

[ -x "${1:-}" ] || fail "name the yin binary to install: $0 YIN [--found | --join HOST:PORT]"
# Without a folder in front, the shell would run an installed one instead.
binary=$(realpath "$1")
version=$("$binary" --version)

# ready: waits until the node can serve clients. A node that copies much data may take hours.
ready() {
    local process
    log_step "waiting until the node is ready. Its log: journalctl -u yin -f"
    process=$(systemctl show --property=MainPID --value yin)
    until yin status --ready --data "$data" >/dev/null 2>&1; do
        # systemd starts a node that fails again and again, so the unit itself never stays failed.
        if [ "$process" = 0 ] || [ "$(systemctl show --property=MainPID --value yin)" != "$process" ]; then
            journalctl -u yin -n 20 --no-pager >&2
            return 1
        fi
        sleep 1
    done
    rm -f "$untried"
    log_step "ready: $version"
}

# install_ffmpeg: a node works without ffmpeg, so a failure does not stop the installation.
install_ffmpeg() {
    local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -q)
    ! command -v ffmpeg >/dev/null || return 0
    log_step "installing ffmpeg"
    if ! { "${apt[@]}" update && "${apt[@]}" install -y --no-install-recommends ffmpeg; } >&2; then
        log_step "ffmpeg could not be installed, so this node will not transcode. Install it, and restart the node"
    fi
}

for key in access-key secret-key; do
    [ ! -L "/etc/yin/credentials/$key" ] || runuser -u yin -- test -r "/etc/yin/credentials/$key" ||
        fail "the user yin cannot read the link /etc/yin/credentials/$key: replace it by a file"
done

if [ $# -eq 1 ]; then
    [ -e "$data/identity.json" ] || fail "there is no node on this machine yet: add --found or --join HOST:PORT"
    # This script's unit would replace the one for `yin up`, and could not start.
    [ -e /etc/yin/credentials ] ||
        fail "this node was not installed with this script: upgrade it with \`make install\` or deploy/install.sh"
    install_ffmpeg
    # The old binary runs, so it is moved, not written. It may also be the one to install.
    install -m 0755 "$binary" /usr/local/bin/yin.new
    # However many builds fail, the way back must lead to the last one that worked.
    if ! cmp -s "$binary" /usr/local/bin/yin; then
        [ -e "$untried" ] || mv /usr/local/bin/yin /usr/local/bin/yin.old
        touch "$untried"
    fi
    mv /usr/local/bin/yin.new /usr/local/bin/yin
    unit=/etc/systemd/system/yin.service
    if [ -e "$unit" ] && ! cmp -s "$deploy/yin.service" "$unit"; then
        cp -p "$unit" "$unit.old"
        log_step "replaced the unit. If you had changed it, move your changes from $unit.old to $unit.d/own.conf"
    fi
    install -m 0644 "$deploy"/{yin,yin-credentials}.service /etc/systemd/system
    systemctl daemon-reload
    # This also drains the node, if http.drain_s is set.
    if ! systemctl restart yin || ! ready; then
        fail "the new build does not start (journalctl -u yin). To go back: $0 /usr/local/bin/yin.old"
    fi
    exit
fi

[ ! -e "$data/identity.json" ] || fail "this machine has a node already. To upgrade it: $0 $binary"
if [ ! -e /etc/yin/yin.toml ]; then
    install -D -m 0644 "$deploy/yin.toml" /etc/yin/yin.toml
    fail "edit /etc/yin/yin.toml (cluster.advertise and [s3]), then run this again"
fi
for key in access-key secret-key; do
    [ -s "/etc/yin/credentials/$key" ] || fail "write the bucket's $key to /etc/yin/credentials/$key (mode 0600)"
done

install_ffmpeg
install -m 0755 "$binary" /usr/local/bin/yin
install -D -m 0644 "$deploy/yin.sysusers" /usr/lib/sysusers.d/yin.conf
systemd-sysusers yin.conf
install -m 0644 "$deploy"/{yin,yin-credentials}.service /etc/systemd/system
install -d -o yin -g yin -m 0700 "$data"
case $2 in
    --found)
        log_step "this token admits 20 more machines within a day of the first start:"
        runuser -u yin -- yin init --data "$data" --uses 20 --ttl-hours 24
        ;;
    --join)
        [ -n "${3:-}" ] || fail "--join needs HOST:PORT of a node"
        [ -n "${YIN_TOKEN:-}" ] || fail "set YIN_TOKEN to a join token: \`yin token\` at a running node prints one"
        # Only for this start. Afterwards the node knows its cluster.
        install -o yin -g yin -m 0600 /dev/null /run/yin-join-token
        printf '%s' "$YIN_TOKEN" >/run/yin-join-token
        mkdir -p /run/systemd/system/yin.service.d
        printf '[Service]\nEnvironment=YIN_JOIN=%s YIN_TOKEN_FILE=/run/yin-join-token\n' "$3" \
            >/run/systemd/system/yin.service.d/join.conf
        ;;
    *) fail "unknown: $2" ;;
esac
systemctl daemon-reload
systemctl enable --now yin
ready
rm -f /run/systemd/system/yin.service.d/join.conf /run/yin-join-token
systemctl daemon-reload

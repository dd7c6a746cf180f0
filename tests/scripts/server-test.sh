#!/usr/bin/env bash
# Tries deploy/server.sh and the unit with a real systemd: first start, `kill -9`, an upgrade, certificates for
# HTTPS, a build that does not start, the way back, and a node that joins. Needs root.
#
#   tests/scripts/server-test.sh YIN
#
# systemd runs as the first process of its own namespaces. The root file system there is a copy in memory, so the
# machine's files stay as they are. /dev and the kernel's settings are shared with the machine.
# shellcheck disable=SC2016  # the shell inside reads the variables
set -euo pipefail

deploy=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../deploy" && pwd)
yin=$(realpath "$1")
box=$(mktemp -d)

cleanup() {
    [ -z "${init:-}" ] || kill -9 "$init" 2>/dev/null || true
    rm -rf "$box"
}
trap cleanup EXIT

boot() {
    mount -t tmpfs tmpfs "$box"
    mkdir "$box"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=/,upperdir=$box/upper,workdir=$box/work" "$box/root"
    cd "$box/root"
    mount -t proc proc proc
    mount -t sysfs sysfs sys
    mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
    mkdir sys/fs/cgroup/systemd
    mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd
    mount --rbind /dev dev
    mount -t tmpfs -o mode=755 tmpfs run
    mount -t tmpfs tmpfs tmp
    # Only what this test starts, and nothing of an installed yin.
    rm -rf etc/systemd/system/*.wants etc/systemd/system/yin.service* etc/yin var/lib/yin
    mkdir -p opt/test etc/yin/credentials
    cp -r "$deploy" opt/test/deploy
    cp "$yin" opt/test/yin
    ip link set lo up
    # Not chroot: there, systemd can make no user namespaces.
    mkdir -p old
    pivot_root . old
    umount -l /old
    exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin container=other /lib/systemd/systemd --unit=basic.target
}

inside() {
    (cd / && exec timeout 120 nsenter --target "$init" --mount --pid --uts --ipc --net --cgroup \
        --root="/proc/$init/root" --wd="/proc/$init/root" "$@")
}

# until_true WHAT COMMAND...: waits for it, at most a minute.
until_true() {
    local what=$1 tries=300
    shift
    until "$@" >/dev/null 2>&1; do
        tries=$((tries - 1))
        if [ "$tries" -eq 0 ]; then
            echo "server-test: timed out after 60 s: $what" >&2
            inside journalctl -n 30 --no-pager >&2 || true
            exit 1
        fi
        sleep 0.2
    done
    echo "server-test: $what"
}

export -f boot
export box deploy yin
unshare --mount --pid --uts --ipc --net --cgroup --fork bash -euc boot >"$box.log" 2>&1 &
outer=$!
has_booted() {
    init=$(pgrep -P "$outer") && [ "$(cat "/proc/$init/comm")" = systemd ] && inside systemctl is-system-running
}
until_true "systemd runs" has_booted
rm -f "$box.log"

server() { inside /opt/test/deploy/server.sh "$@"; }
must_reject() {
    local reason=$1 output
    shift
    if output=$("$@" 2>&1) || ! grep -q "$reason" <<<"$output"; then
        echo "server-test: expected the error \"$reason\", got: $output" >&2
        exit 1
    fi
    echo "server-test: rejected as expected: $reason"
}
# As in docs/guides/upgrade.md, the binary is named without a folder.
must_reject "no node on this machine yet" inside env -C /opt/test deploy/server.sh yin
must_reject "edit /etc/yin/yin.toml" server /opt/test/yin --found
must_reject "write the bucket's access-key" server /opt/test/yin --found

inside bash -euc '
cat >/etc/yin/yin.toml <<EOF
data = "/var/lib/yin"
[s3]
endpoint = "http://127.0.0.1:9000"
path_style = true
EOF
echo yin >/etc/yin/credentials/access-key
echo a-long-secret >/etc/yin/credentials/secret-key
chmod 0600 /etc/yin/credentials/*
systemd-run --quiet --unit=s3 --setenv=YIN_S3_ACCESS_KEY=yin --setenv=YIN_S3_SECRET_KEY=a-long-secret \
    /opt/test/yin dev s3 --dir /opt/s3 --bucket yin
mkdir -p /etc/systemd/system/yin.service.d
# A build for tests may need a library from the home folder, which the unit hides.
library=$(ldd /opt/test/yin | sed -n "s|^[[:space:]]*\(/.*/librocksdb[^ ]*\).*|\1|p")
if [ -n "$library" ]; then
    folder=$(dirname "$library")
    while [ "$folder" != / ]; do chmod o+x "$folder" && folder=$(dirname "$folder"); done
    printf "[Service]\nProtectHome=tmpfs\nBindReadOnlyPaths=%s\n" "$(dirname "$library")" \
        >/etc/systemd/system/yin.service.d/library.conf
fi
'

server /opt/test/yin --found | grep -q '^YINJOIN-'
ready() { inside yin status --ready --data /var/lib/yin; }
until_true "the first node is ready" ready
must_reject "has a node already" server /opt/test/yin --found

# The store gets other keys, and a program replaces the files with ones that only root may read.
inside bash -euc '
systemctl stop s3
systemd-run --quiet --unit=s3 --setenv=YIN_S3_ACCESS_KEY=yin --setenv=YIN_S3_SECRET_KEY=a-later-secret \
    /opt/test/yin dev s3 --dir /opt/s3 --bucket yin
echo a-later-secret | install -m 0600 /dev/stdin /etc/yin/secret-key
mv /etc/yin/secret-key /etc/yin/credentials/secret-key
'
until_true "the node uses the rotated key" inside yin backup --data /var/lib/yin --to s3://yin/rotated

process() { inside systemctl show --property=MainPID --value yin; }
before=$(process)
inside kill -9 "$before"
restarted() { [ "$(process)" != "$before" ] && ready; }
until_true "after kill -9 it is ready again" restarted

before=$(process)
inside sed -i 's/^LimitCORE=.*/LimitCORE=1/' /etc/systemd/system/yin.service
server /opt/test/yin
until_true "it was upgraded" restarted
inside grep -q LimitCORE=1 /etc/systemd/system/yin.service.old || {
    echo "server-test: the operator's unit was removed" >&2
    exit 1
}

# renew_certificate: does what the certbot hook in docs/guides/https.md does.
renew_certificate() {
    inside bash -euc '
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj /CN=yin.example \
        -addext subjectAltName=DNS:yin.example -keyout /tmp/privkey.pem -out /tmp/fullchain.pem 2>/dev/null
    install -D -o yin -m 0400 -t /etc/yin/https /tmp/fullchain.pem /tmp/privkey.pem
    '
}
# Only accepts the newest certificate.
requests_over_https() {
    inside curl --silent --fail --cacert /etc/yin/https/fullchain.pem --noproxy '*' \
        --resolve yin.example:8080:127.0.0.1 https://yin.example:8080/readyz
}
renew_certificate
inside bash -euc '
cat >>/etc/yin/yin.toml <<EOF
[https]
certificate_file = "/etc/yin/https/fullchain.pem"
key_file = "/etc/yin/https/privkey.pem"
EOF
systemctl restart yin
'
until_true "it serves HTTPS" requests_over_https
before=$(process)
renew_certificate
until_true "clients get a renewed certificate" requests_over_https
[ "$(process)" = "$before" ] || {
    echo "server-test: the node was restarted for its certificate" >&2
    exit 1
}

inside bash -c 'printf "#!/bin/sh\n[ \"\$1\" = --version ]\n" >/opt/test/broken && chmod +x /opt/test/broken'
must_reject "To go back" server /opt/test/broken
must_reject "To go back" server /opt/test/broken
# This one tells systemd that it has started, and fails before it is ready.
inside tee /opt/test/crashing >/dev/null <<'EOF'
#!/usr/bin/python3
import os, socket, sys, time
if sys.argv[1] == "serve":
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
    time.sleep(2)
sys.exit(sys.argv[1] != "--version")
EOF
inside chmod +x /opt/test/crashing
must_reject "To go back" server /opt/test/crashing
server /usr/local/bin/yin.old
until_true "the old build runs again" ready

# The node becomes another one of this machine, and a new one joins it.
inside bash -euc '
systemctl stop yin
mv /var/lib/yin /opt/first
systemd-run --quiet --unit=first --uid=yin --setenv=YIN_S3_ACCESS_KEY=yin --setenv=YIN_S3_SECRET_KEY=a-long-secret \
    /opt/test/yin serve --data /opt/first --http-listen 127.0.0.1:8081 --cluster-listen 127.0.0.1:7002 \
    --s3-endpoint http://127.0.0.1:9000 --s3-path-style
'
until_true "the first node runs elsewhere" inside yin status --ready --data /opt/first
must_reject "set YIN_TOKEN" server /opt/test/yin --join 127.0.0.1:7002
YIN_TOKEN=$(inside yin token --data /opt/first 2>/dev/null)
export YIN_TOKEN
server /opt/test/yin --join 127.0.0.1:7002
until_true "a second node joined" ready
inside systemctl restart yin
until_true "it starts again without the token" ready
echo "server-test: passed"

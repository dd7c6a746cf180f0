#!/usr/bin/env bash
# Tests the Debian package and its unit in an empty Debian root with a real systemd: the installation, a phone's video,
# a crash, an upgrade, a purge, and a node with a bucket. Needs root and mmdebstrap.
#
#   tests/scripts/package-test.sh DEB [SUITE]    trixie (Debian 13) by default
#
# systemd is the first process of new namespaces, in cgroups of its own. It has no network, and cannot change the
# kernel's settings.
# shellcheck disable=SC2016  # conditions are evaluated later
set -euo pipefail

scripts=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
source "$scripts/phone-video.sh"

# expect WHAT CONDITION: waits for it, at most a minute.
expect() {
    local end=$((SECONDS + 60))
    until eval "$2" &>/tmp/output; do
        if [ "$SECONDS" -ge "$end" ]; then
            echo "package-test: FAILED: $1"
            cat /tmp/output
            journalctl --no-pager --lines 20 --unit yin
            exit 1
        fi
        sleep 0.5
    done
    echo "package-test: $1"
}
apt() { apt-get --quiet --yes --no-install-recommends "$@" &>>/opt/apt.log; }
process() { systemctl show --property=MainPID --value yin; }
is_ready() { yin status --ready --data /var/lib/yin; }

test_site() {
    local url=http://127.0.0.1 invite token video before
    install -D /bin/true /usr/local/bin/yin
    expect "it is not installed where it would be hidden" '! apt install /opt/yin.deb && grep "would hide" /opt/apt.log'
    rm /usr/local/bin/yin
    printf '[Service]\nExecStart=/opt/yin/bin/yin up\n' >/etc/systemd/system/yin.service
    expect "nor beside a unit for another prefix" '! apt install /opt/yin.deb && grep "hide.*: /etc/systemd" /opt/apt.log'
    rm /etc/systemd/system/yin.service
    apt install /opt/yin.deb
    expect "it brings ffmpeg, its user and completions" 'command -v ffmpeg && id yin &&
        grep -q _yin /usr/share/{bash-completion/completions/yin,zsh/vendor-completions/_yin}'
    expect "it starts nothing" '[ "$(systemctl is-enabled yin) $(process)" = "disabled 0" ] && [ ! -e /var/lib/yin ]'

    echo YIN_HTTP_LISTEN=127.0.0.1:80 >/etc/default/yin
    systemctl enable --now yin
    expect "the log has the admin's link" 'invite=$(journalctl --unit yin | grep -m 1 -oP "invite=\K[0-9A-F]+")'
    token=$("${curl[@]}" --json "{\"name\": \"ada\", \"password\": \"a long password 7\", \"invite\": \"$invite\"}" \
        "$url/v1/users" | field token)
    video=$(set -e && upload_phone_video "$url" "$token")
    check_phone_video "$url" "$token" "$video"

    before=$(process)
    kill -9 "$before"
    expect "it is restarted after a crash" '[ "$(process)" != "$before" ] && is_ready'

    before=$(process)
    apt install /opt/later.deb
    expect "an upgrade restarts the site" '[ "$(process)" != "$before" ] && is_ready && systemctl is-enabled yin'
    check_phone_video "$url" "$token" "$video"
    check_phone_video "$url" "$token" "$(set -e && upload_phone_video "$url" "$token")"

    apt remove yin
    expect "a removal stops it" '[ "$(process)" = 0 ]'
    apt purge yin
    apt install /opt/yin.deb
    systemctl enable --now yin
    expect "the site and its settings survive a purge" is_ready
    check_phone_video "$url" "$token" "$video"
    systemctl stop yin
    apt install /opt/later.deb
    expect "an upgrade does not start a stopped site" '[ "$(process)" = 0 ]'
}

# start_bucket SECRET_KEY
start_bucket() {
    systemd-run --quiet --unit=s3 --setenv=YIN_S3_ACCESS_KEY=yin --setenv=YIN_S3_SECRET_KEY="$1" yin dev s3 --dir /opt/s3
    echo "$1" | install -D -g yin -m 0640 /dev/stdin /etc/yin/credentials/secret-key
}

# A node of `yin init` and `yin serve` moves to the unit, and follows a rotated key.
test_node_with_bucket() {
    find /var/lib/yin -mindepth 1 -delete
    start_bucket a-long-secret
    echo yin | install -g yin -m 0640 /dev/stdin /etc/yin/credentials/access-key
    printf '[s3]\nendpoint = "http://127.0.0.1:9000"\npath_style = true\n' >/etc/yin/yin.toml
    printf '%s\n' YIN_CONFIG=/etc/yin/yin.toml YIN_S3_ACCESS_KEY_FILE=/etc/yin/credentials/access-key \
        YIN_S3_SECRET_KEY_FILE=/etc/yin/credentials/secret-key >/etc/default/yin
    runuser --user yin -- yin init --data /var/lib/yin &>/dev/null
    systemd-run --quiet --unit=by-hand --uid=yin --property=EnvironmentFile=/etc/default/yin yin serve --data /var/lib/yin
    expect "a node runs by hand" is_ready
    systemctl stop by-hand
    systemctl start yin
    expect "the unit takes it over" is_ready
    systemctl stop s3
    start_bucket a-later-secret
    expect "it uses a rotated key" 'yin backup --data /var/lib/yin --to s3://yin/rotated'
}

# boot ROOT: runs in the new namespaces.
boot() {
    mount --bind "$1" "$1"
    cd "$1"
    mount --types proc proc proc
    mount --bind --read-only proc/sys proc/sys
    mount --types sysfs --read-only sysfs sys
    mount --types cgroup2 cgroup2 sys/fs/cgroup
    mount --types tmpfs --options mode=755 tmpfs dev
    cp --archive /dev/{full,null,random,tty,urandom,zero} dev
    # Not chroot, in which systemd cannot restrict a service.
    pivot_root . mnt
    umount --lazy /mnt
    exec env -i container=other /usr/lib/systemd/systemd --unit=package-test.service
}

if [ "${1:-}" = --inside ]; then
    test_site
    test_node_with_bucket
    echo "package-test: passed on Debian $(cat /etc/debian_version)"
    exit
fi

root=$(mktemp -d /var/tmp/yin-package-XXXXXX)
trap 'echo "package-test: failed; inspect $root, and then delete it" >&2' ERR
chmod 755 "$root"
unshare --mount mmdebstrap --quiet --variant=minbase --include=curl,dbus,systemd "${2:-trixie}" "$root"
cp -L /etc/hosts /etc/resolv.conf "$root/etc"
cp "$scripts"/{package-test,phone-video}.sh "$root/opt"
cp "${1:?usage: tests/scripts/package-test.sh DEB [SUITE]}" "$root/opt/yin.deb"
dpkg-deb --raw-extract "$1" "$root/opt/later"
sed -i 's/^Version: .*/&+later/' "$root/opt/later/DEBIAN/control"
dpkg-deb --build -Znone "$root/opt/later" "$root/opt/later.deb" >/dev/null
chroot "$root" sh -ec 'apt-get -qq update; apt-get -qq --download-only --no-install-recommends install /opt/yin.deb'
cat >"$root/etc/systemd/system/package-test.service" <<END
[Unit]
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Environment=DEBIAN_FRONTEND=noninteractive
ExecStart=/opt/package-test.sh --inside
StandardOutput=file:/opt/test.log
END
"$scripts/own-cgroups.sh" timeout --signal KILL 1800 unshare --mount --pid --uts --ipc --net --cgroup --kill-child \
    bash -euc "$(declare -f boot); boot \"\$0\"" "$root" </dev/null >"$root/opt/systemd.log" || true
cat "$root/opt/test.log"
grep -q '^package-test: passed' "$root/opt/test.log"
rm -rf --one-file-system "$root"

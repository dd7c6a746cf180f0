#!/usr/bin/env bash
# Follows the README in an empty Debian root, as an ordinary user with sudo. Tests the last commit. Needs root,
# mmdebstrap, rustup, Node.js, Go and 20 GB in /var/tmp; the demo's ports must be free.
#
#   tests/scripts/fresh-debian.sh PART [SUITE]    trixie (Debian 13) by default; bookworm is Debian 12
#
# The parts:
#   quick_start   `make demo`, where a phone's HEVC video must play at another node than its own, and `make test`
#   public_site   `make install`; then, without the clone and the cache, `yin up` under hosted-site.sh
#   cargo_install `cargo install --git`, outside the clone; then likewise
#
# The root has only git, make, sudo, CA certificates and libatomic, for Node.js. From this machine, it gets the Rust
# toolchain, Node.js, the name servers and the local CAs.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source tests/scripts/phone-video.sh

# Runs inside the root.
quick_start() {
    local TIMEFORMAT='fresh-debian: make demo took %0R s (CPU time: %0U s user, %0S s system)'
    time make demo DETACH=1
    local token video
    token=$("${curl[@]}" -d '{"name": "mei", "password": "yin-demo"}' localhost:8080/v1/sessions | field token)
    video=$(set -e && upload_phone_video localhost:8080 "$token")
    check_phone_video localhost:8082 "$token" "$video"
    make stop
    TIMEFORMAT=${TIMEFORMAT/demo/test}
    time make test
    echo "fresh-debian: passed on Debian $(cat /etc/debian_version)"
}

# Runs inside the root.
public_site() {
    local TIMEFORMAT='fresh-debian: make install took %0R s (CPU time: %0U s user, %0S s system)'
    time make install
    host_site yin
}

# Runs inside the root, with the packages that docs/guides/install.md names.
cargo_install() {
    local TIMEFORMAT='fresh-debian: cargo install took %0R s (CPU time: %0U s user, %0S s system)'
    sudo apt-get update -q
    sudo DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends g++ libclang-dev ffmpeg
    time (cd && cargo install --locked --git "file://$HOME/yin" --root ~/installed yin)
    sudo apt-get install -y -q --no-install-recommends curl
    host_site ~/installed/bin/yin
}

# host_site YIN
host_site() {
    sudo apt-get install -y -q --no-install-recommends iproute2 mount
    sudo cp tests/scripts/{hosted-site,phone-video}.sh /opt
    cd /
    rm -rf ~/yin ~/.cache ~/.cargo
    sudo /opt/hosted-site.sh /opt/pebble "$1" up --data /var/lib/yin --domain videos.example.org
    echo "fresh-debian: passed on Debian $(cat /etc/debian_version)"
}

# enter ROOT TOOLCHAIN PART: runs in new mount and PID namespaces, whose end removes all mounts and processes.
enter() {
    mount --bind "$1" "$1"
    mount --bind --read-only --mkdir "$2" "$1/opt/rust"
    mount --rbind /dev "$1/dev"
    mount --rbind /sys "$1/sys"
    mount --types proc proc "$1/proc"
    env -i PATH=/usr/sbin:/usr/bin chroot "$1" runuser --user newcomer -- \
        env PATH=/opt/rust/bin:/opt/node/bin:/usr/bin LANG=C.UTF-8 \
        NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt \
        /home/newcomer/yin/tests/scripts/fresh-debian.sh --inside "$3" </dev/null
}

if [ "${1:-}" = --inside ]; then
    case $2 in
        quick_start) quick_start ;;
        public_site) public_site ;;
        cargo_install) cargo_install ;;
    esac
    exit
fi
if [[ ! ${1:-} =~ ^(quick_start|public_site|cargo_install)$ ]]; then
    echo "usage: tests/scripts/fresh-debian.sh quick_start|public_site|cargo_install [SUITE]" >&2
    exit 2
fi
if [ "$(id -u)" -ne 0 ] || ! command -v mmdebstrap >/dev/null; then
    echo "fresh-debian: install mmdebstrap, and run this as root" >&2
    exit 2
fi

deploy/toolchains.sh node go

root=$(mktemp -d /var/tmp/yin-debian-XXXXXX)
trap 'echo "fresh-debian: failed; inspect $root, and then delete it" >&2' ERR
chmod 755 "$root"
unshare --mount mmdebstrap --variant=minbase --include=ca-certificates,git,libatomic1,make,sudo \
    "${2:-trixie}" "$root"
cp -L /etc/hosts /etc/resolv.conf "$root/etc"
cp -rL /usr/local/share/ca-certificates "$root/usr/local/share"
cp "$(tests/scripts/pebble.sh)" "$root/opt"
# Copies, because Node.js may share its prefix with other programs.
install -D "$(node --print process.execPath)" "$root/opt/node/bin/node"
cp -r "$(dirname "$(realpath "$(command -v npm)")")/.." "$root/opt/node/npm"
ln -s ../npm/bin/npm-cli.js "$root/opt/node/bin/npm"
echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/newcomer"
git clone --quiet --no-hardlinks . "$root/home/newcomer/yin"
chroot "$root" sh -ec 'update-ca-certificates; useradd newcomer; chown -R newcomer: /home/newcomer'
unshare --mount --pid --kill-child bash -euc "$(declare -f enter); enter \"\$@\"" - \
    "$root" "$(rustc --print sysroot)" "$1"
rm -rf --one-file-system "$root"

#!/usr/bin/env bash
# Follows the README's quick start in an empty Debian root, as an ordinary user with sudo: `make demo`, in which a
# phone's HEVC video must play at another node than it was uploaded to, and then `make test`. Tests the last commit.
# Needs root, mmdebstrap, rustup and 20 GB in /var/tmp; the demo's ports must be free.
#
#   tests/scripts/fresh-debian.sh [SUITE]    trixie (Debian 13) by default; bookworm is Debian 12
#
# The root has only git, make, sudo and CA certificates. From this machine, it gets the Rust toolchain, the name
# servers and the local CAs.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# Runs inside the root.
quick_start() {
    local TIMEFORMAT='fresh-debian: make demo took %0R s (CPU time: %0U s user, %0S s system)'
    time make demo DETACH=1
    check_phone_video
    make stop
    TIMEFORMAT=${TIMEFORMAT/demo/test}
    time make test
    echo "fresh-debian: passed on Debian $(cat /etc/debian_version)"
}

# field NAME: prints the first string with that name in the JSON on standard input.
field() { grep -o "\"$1\":\"[^\"]*" | sed -n '1s/.*"//p'; }

check_phone_video() {
    local curl=(curl --silent --show-error --fail-with-body --max-time 60) token id video played
    # As an iPhone records: QuickTime, 10-bit HEVC with HLG, stored on its side.
    ffmpeg -v error -f lavfi -i testsrc2=s=1920x1080:r=30:d=2 -f lavfi -i sine=d=2 -pix_fmt yuv420p10le \
        -vf setparams=color_primaries=bt2020:color_trc=arib-std-b67:colorspace=bt2020nc \
        -c:v libx265 -preset ultrafast -x265-params log-level=error -tag:v hvc1 /tmp/flat.mov
    # The first form needs ffmpeg 6.
    ffmpeg -v quiet -display_rotation 270 -i /tmp/flat.mov -c copy /tmp/phone.mov ||
        ffmpeg -v error -i /tmp/flat.mov -metadata:s:v rotate=270 -c copy /tmp/phone.mov
    token=$("${curl[@]}" -d '{"name": "mei", "password": "yin-demo"}' localhost:8080/v1/sessions | field token)
    curl+=(--header "Authorization: Bearer $token")
    id=$("${curl[@]}" -F title=Phone -F file=@/tmp/phone.mov localhost:8080/v1/videos | field id)
    for _ in {1..300}; do
        video=$("${curl[@]}" "localhost:8082/v1/videos/$id")
        [ "$(field status <<<"$video")" = processing ] || break
        sleep 1
    done
    played=$(ffprobe -v error -select_streams v -count_frames -of csv=p=0 \
        -show_entries stream=codec_name,width,height,pix_fmt,nb_read_frames \
        "http://localhost:8082/$(field play_url <<<"$video" | cut -d / -f 4-)")
    echo "fresh-debian: node 3 plays the upload of node 1 as $played"
    if [[ ! $played =~ ^h264,([0-9]+),([0-9]+),yuv420p,60,?$ ]] || ((BASH_REMATCH[1] >= BASH_REMATCH[2])); then
        echo "fresh-debian: expected 60 upright frames of 8-bit H.264: $video" >&2
        return 1
    fi
}

# enter ROOT TOOLCHAIN: runs in new mount and PID namespaces, whose end removes all mounts and processes.
enter() {
    mount --bind "$1" "$1"
    mount --bind --read-only --mkdir "$2" "$1/opt/rust"
    mount --rbind /dev "$1/dev"
    mount --rbind /sys "$1/sys"
    mount --types proc proc "$1/proc"
    env -i PATH=/usr/sbin:/usr/bin chroot "$1" runuser --user newcomer -- \
        env PATH=/opt/rust/bin:/usr/bin LANG=C.UTF-8 NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt \
        /home/newcomer/yin/tests/scripts/fresh-debian.sh --inside </dev/null
}

if [ "${1:-}" = --inside ]; then
    quick_start
    exit
fi
if [ "$(id -u)" -ne 0 ] || ! command -v mmdebstrap >/dev/null; then
    echo "fresh-debian: install mmdebstrap, and run this as root" >&2
    exit 2
fi

root=$(mktemp -d /var/tmp/yin-debian-XXXXXX)
trap 'echo "fresh-debian: failed; inspect $root, and then delete it" >&2' ERR
chmod 755 "$root"
unshare --mount mmdebstrap --variant=minbase --include=ca-certificates,git,make,sudo "${1:-trixie}" "$root"
cp -L /etc/hosts /etc/resolv.conf "$root/etc"
cp -rL /usr/local/share/ca-certificates "$root/usr/local/share"
echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/newcomer"
git clone --quiet --no-hardlinks . "$root/home/newcomer/yin"
chroot "$root" sh -ec 'update-ca-certificates; useradd newcomer; chown -R newcomer: /home/newcomer'
unshare --mount --pid --kill-child bash -euc "$(declare -f enter); enter \"\$@\"" - "$root" "$(rustc --print sysroot)"
rm -rf --one-file-system "$root"

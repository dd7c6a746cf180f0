#!/usr/bin/env bash
# Installs missing system packages with apt-get, as root or with sudo.
#
#   deploy/install-deps.sh          to build and run
#   deploy/install-deps.sh --maven  also Maven, which downloads RocksDB (deploy/rocksdb.sh)
#   deploy/install-deps.sh --demo   also for `make demo`; likewise --install, --deb, --check, --tests, --long and --ci
#
# Fails if a required package cannot be installed. For an optional one, it prints what is skipped without it. This
# does not install Rust: get it from https://rustup.rs. rust-toolchain.toml has the version. Nor does it install the
# toolchains of the tests, which are too old in Debian: toolchains.sh says which are missing.
set -euo pipefail

tier=${1:---build}
if [[ ! $tier =~ ^--(build|maven|demo|install|deb|check|tests|long|ci)$ ]]; then
    echo "usage: deploy/install-deps.sh [--maven | --demo | --install | --deb | --check | --tests | --long | --ci]" >&2
    exit 2
fi
log() { echo "install-deps: $*" >&2; }
has() { command -v "$1" >/dev/null; }

if ! has cargo; then
    log "cargo is missing: install Rust from https://rustup.rs and try again"
    exit 1
fi

toolchains=${BASH_SOURCE[0]%/*}/toolchains.sh
case $tier in
    --check) "$toolchains" node ;;
    --tests) "$toolchains" node || log "warning: without Node.js, the browser and federation tests are skipped" ;;
    --ci) "$toolchains" node python go ;;
    --long) "$toolchains" node python go java maven ;;
esac

# is_present PACKAGE[:PROGRAM]: a program counts wherever it came from. Without dpkg, only programs can be checked.
is_present() {
    if [[ $1 == *:* ]]; then
        has "${1#*:}"
    elif has dpkg-query; then
        [ "$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
    fi
}

required=()
# For each missing optional package, the consequence.
declare -A optional=()
need() {
    local package
    for package; do is_present "$package" || required+=("${package%:*}"); done
}
# want CONSEQUENCE PACKAGE...: CI may skip nothing, so it requires them.
want() {
    local package
    if [ "$tier" = --ci ]; then
        need "${@:2}"
    else
        for package in "${@:2}"; do is_present "$package" || optional[${package%:*}]=$1; done
    fi
}

need ca-certificates curl:curl g++:c++ make:make
# bindgen accepts any version of libclang.
[ -n "${LIBCLANG_PATH:-}" ] || compgen -G '/usr/lib/llvm-*/lib/libclang.so' >/dev/null || need libclang-dev
case $tier in
    # Any version can download RocksDB.
    --maven) need maven:mvn ;;
    --install) need patchelf:patchelf ;&
    --demo) want "uploads are not transcoded, so HEVC videos do not play in every browser" ffmpeg:ffmpeg ;;
    --deb) need dpkg-dev:dpkg-shlibdeps ;;
    --ci) need shellcheck:shellcheck systemd:systemd-analyze ;;
    --long)
        need openssl patchelf iproute2 mariadb-server redis-server tini
        need aardvark-dns buildah conntrack debian-archive-keyring debootstrap iptables mmdebstrap netavark nftables podman runc
        need gstreamer1.0-{tools,libav,plugins-good,plugins-bad} vlc-bin vlc-plugin-base
        want "the playback test with mpv is skipped" mpv:mpv
        want "the browser tests in Firefox are skipped" firefox-esr:firefox
        ;;
esac
if [[ $tier =~ ^--(check|tests|long|ci)$ ]]; then
    need git:git python3:python3
    want "the transcoding and browser tests are skipped" ffmpeg:ffmpeg
fi
if [[ $tier =~ ^--(tests|long|ci)$ ]]; then
    want "the tests of disk faults are skipped" e2fsprogs mount:mount strace:strace
    want "the NAT faults are skipped" nftables
    want "the tests of phones' metadata are skipped" libimage-exiftool-perl:exiftool
    want "the browser test of login methods is skipped" oathtool:oathtool
    want "the tests that send mail are skipped" python3-aiosmtpd
    [ -n "${YIN_CHROMIUM:-}" ] || has google-chrome ||
        want "the browser tests are skipped, unless you install Chrome or set YIN_CHROMIUM" chromium:chromium
    want "the browser tests in WebKit are skipped" \
        gir1.2-webkit2-4.1 gstreamer1.0-{libav,plugins-bad} python3-gi xvfb:Xvfb
fi
[ $((${#required[@]} + ${#optional[@]})) -gt 0 ] || exit 0

as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
# sudo would drop the proxy settings.
[ "$(id -u)" -eq 0 ] || [ -z "${http_proxy:-}${https_proxy:-}" ] || as_root+=("--preserve-env=http_proxy,https_proxy")
apt() { "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -q "$@"; }
apt_install() {
    log "installing $* with apt-get"
    apt install -y --no-install-recommends --no-remove "$@"
}

if has apt-get && "${as_root[@]}" true 2>/dev/null; then
    # One unreachable source fails the update, but the others may have all the packages.
    apt update || log "warning: some package lists could not be updated"
    if [ ${#required[@]} -gt 0 ] && apt_install "${required[@]}"; then required=(); fi
    available=()
    for package in "${!optional[@]}"; do
        # On Ubuntu, `chromium` has no candidate: it only stands for a snap, which the tests cannot use.
        if [[ $(LC_ALL=C apt-cache policy "$package") =~ Candidate:\ [0-9] ]]; then available+=("$package"); fi
    done
    # One package that cannot be installed must not prevent the others.
    has_all=false
    if [ ${#available[@]} -gt 1 ] && apt_install "${available[@]}"; then has_all=true; fi
    for package in "${available[@]}"; do
        if $has_all || apt_install "$package"; then unset "optional[$package]"; fi
    done
fi

for package in "${!optional[@]}"; do
    log "warning: $package could not be installed: ${optional[$package]}"
done
if [ ${#required[@]} -gt 0 ]; then
    log "required packages could not be installed. Run this as root, or install your system's equivalents:"
    echo "    apt-get install --no-install-recommends ${required[*]}" >&2
    exit 1
fi

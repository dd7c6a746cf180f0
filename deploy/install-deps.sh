#!/usr/bin/env bash
# Installs missing system packages and prints their names.
#
#   deploy/install-deps.sh          to build and run: C and C++ compilers, libclang (for bindgen), make and curl
#   deploy/install-deps.sh --maven  also Maven, which downloads RocksDB (deploy/rocksdb.sh)
#   deploy/install-deps.sh --demo   also ffmpeg, which transcodes uploads
#   deploy/install-deps.sh --check  also for `make check`: ffmpeg, git, Node.js and python3
#   deploy/install-deps.sh --tests  also for the tests: mount, e2fsprogs, strace and python3 (disk faults), ffmpeg
#                                   and exiftool (test videos), Chromium and Node.js (web app), aiosmtpd (mail), oathtool
#   deploy/install-deps.sh --long   also for the long tests: mpv, Firefox, WebKitGTK, MariaDB and Redis (`yin import`), tini,
#                                   Podman
#   deploy/install-deps.sh --ci     for the tests, and the linters of .ci/run
#
# Only for Debian and its derivatives (apt-get, as root or with sudo). This does not install Rust:
# get it from https://rustup.rs. rust-toolchain.toml has the version.
set -euo pipefail

packages=(ca-certificates curl g++ libclang-dev make)
case ${1:-} in
    "") ;;
    --maven) packages+=(maven) ;;
    --demo) command -v ffmpeg >/dev/null || packages+=(ffmpeg) ;;
    --check) packages+=(ffmpeg git python3) ;;
    --tests) packages+=(e2fsprogs ffmpeg git libimage-exiftool-perl mount python3 strace) ;;
    --long)
        packages+=(e2fsprogs ffmpeg git libimage-exiftool-perl mount mpv openssl python3 python3-venv strace)
        packages+=(iproute2 mariadb-server redis-server tini)
        packages+=(aardvark-dns buildah debootstrap iptables netavark podman runc)
        command -v firefox >/dev/null || packages+=(firefox-esr)
        command -v WebKitWebDriver >/dev/null || packages+=(webkit2gtk-driver gstreamer1.0-libav gstreamer1.0-plugins-bad xvfb)
        command -v mvn >/dev/null || packages+=(maven)
        command -v javac >/dev/null || packages+=(default-jdk-headless)
        ;;
    --ci)
        packages+=(e2fsprogs ffmpeg git libimage-exiftool-perl mount python3 python3-venv shellcheck strace systemd)
        ;;
    *)
        echo "usage: deploy/install-deps.sh [--maven | --demo | --check | --tests | --long | --ci]" >&2
        exit 2
        ;;
esac

if [[ ${1:-} =~ ^--(tests|long|ci)$ ]]; then
    packages+=(oathtool python3-aiosmtpd)
    command -v chromium >/dev/null || packages+=(chromium)
fi
if [[ ${1:-} =~ ^--(check|tests|long|ci)$ ]]; then
    # For the web app's checks. Some systems have them in packages with other names.
    for program in node npm; do
        command -v "$program" >/dev/null || packages+=("${program/%node/nodejs}")
    done
fi

if ! command -v cargo >/dev/null; then
    echo "install-deps: cargo is missing: install Rust from https://rustup.rs and try again" >&2
    exit 1
fi

if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
    # Not Debian: continue if the tools exist, whatever their packages are called.
    for tool in cc c++ make; do
        if ! command -v "$tool" >/dev/null; then
            echo "install-deps: '$tool' is missing and this system has no apt-get." >&2
            echo "install-deps: install a C++ compiler, libclang (development files) and make by hand." >&2
            exit 1
        fi
    done
    echo "install-deps: apt-get is not available; found the compilers, and assuming that libclang is installed"
    exit 0
fi

missing=()
for package in "${packages[@]}"; do
    status=$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null || true)
    [ "$status" = installed ] || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0

as_root=()
if [ "$(id -u)" -ne 0 ]; then
    if ! command -v sudo >/dev/null; then
        echo "install-deps: missing: ${missing[*]}. sudo is not available; run this as root:" >&2
        echo "    apt-get install -y --no-install-recommends ${missing[*]}" >&2
        exit 1
    fi
    as_root=(sudo)
fi

echo "install-deps: installing ${missing[*]} with apt-get"
apt=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -q)
"${as_root[@]}" "${apt[@]}" update
"${as_root[@]}" "${apt[@]}" install -y --no-install-recommends "${missing[@]}"

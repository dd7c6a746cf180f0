#!/usr/bin/env bash
# Installs `yin` and a systemd unit for `yin up`. It starts nothing, and a running node keeps its build until it is
# restarted. `make install` runs this.
#
#   deploy/install.sh        builds yin for this machine, and installs it
#   deploy/install.sh YIN    installs this binary, such as the one in a release's archive
#
# The files go below $DESTDIR$PREFIX, by default /usr/local. Only copying them uses sudo, and only if that is needed.
set -euo pipefail

deploy=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
prefix=${PREFIX:-/usr/local}
destdir=${DESTDIR:-}
# The compiler's largest process needs about 2.1 GiB. A machine that is sold with 3 GB has a little more than this.
BUILD_MIB_MIN=2700
# What each concurrent compiler may need.
JOB_MIB=1700

log_step() { echo "install: $*" >&2; }
fail() {
    log_step "$*"
    exit 1
}

# Prints the memory that a build can use, with swap space, in MiB.
memory_mib() {
    local kib swap_kib controllers group file limit
    kib=$(awk '/^MemTotal:/ { print $2 }' /proc/meminfo)
    swap_kib=$(awk '/^SwapTotal:/ { print $2 }' /proc/meminfo)
    while IFS=: read -r _ controllers group; do
        case $controllers in
            "") file=/sys/fs/cgroup%s/memory.max ;;
            memory) file=/sys/fs/cgroup/memory%s/memory.limit_in_bytes ;;
            *) continue ;;
        esac
        # The limits of a cgroup's ancestors apply too.
        group=$group/
        while [ -n "$group" ]; do
            group=${group%/*}
            limit=$(cat "${file/\%s/$group}" 2>/dev/null) || continue
            if [[ $limit =~ ^[0-9]+$ ]] && ((limit / 1024 < kib)); then kib=$((limit / 1024)); fi
        done
    done </proc/self/cgroup
    echo $(((kib + swap_kib) / 1024))
}

# Builds yin, and sets `binary` to its path.
build() {
    local mib jobs
    mib=$(memory_mib)
    if ((mib < BUILD_MIB_MIN)); then
        fail "compiling yin needs 3 GB of memory, but there are only $mib MiB. Running it needs far less. Add swap" \
            "space, or build on another machine: see \"A small server\" in docs/guides/install.md"
    fi
    jobs=$((mib / JOB_MIB < $(nproc) ? mib / JOB_MIB : $(nproc)))
    cd "$deploy/.."
    # jemalloc's makefile would get make's DESTDIR, and install its library there.
    unset MAKEFLAGS MFLAGS MAKEOVERRIDES DESTDIR PREFIX
    deploy/install-deps.sh --install
    deploy/rocksdb.sh
    deploy/cargo-config.sh
    source deploy/env.sh
    YIN_COMMIT=${YIN_COMMIT:-$(git --git-dir=.git rev-parse HEAD 2>/dev/null || true)}
    export YIN_COMMIT
    log_step "building yin; the first build takes about 11 minutes on two fast cores with 4 GB of memory"
    # See HUGE_PAGES in the Makefile. Huge pages cost memory.
    if ((mib > 2 * BUILD_MIB_MIN)); then local -x MALLOC_CONF=thp:always,metadata_thp:always; fi
    cargo build --locked --profile local --jobs "${CARGO_BUILD_JOBS:-$jobs}" --features jemalloc -p yin --bin yin
    binary=$CARGO_TARGET_DIR/local/yin
}

# Prints the path of the RocksDB library that `binary` loads; nothing if it is linked statically.
rocksdb_of_binary() {
    ldd "$binary" | sed -n 's|^[[:space:]]*\(/.*/librocksdb[^/]*\.so\) (0x.*|\1|p'
}

# put MODE FILE PATH: installs the file at that path below the prefix. It is renamed into place, so a process that uses
# the old file keeps it, and no process sees a part of the new one.
put() {
    local target=$destdir$prefix/$3
    "${as_root[@]}" install -D -m "$1" "$2" "$target.new"
    "${as_root[@]}" sync "$target.new"
    "${as_root[@]}" mv "$target.new" "$target"
}

# is_writable PATH: whether this user can write to the folder, or create it.
is_writable() {
    local folder=$1
    until [ -e "$folder" ]; do folder=$(dirname "$folder"); done
    [ -w "$folder" ]
}

[[ $prefix =~ ^/[[:alnum:]/._+@-]*$ ]] || fail "PREFIX must be an absolute path without spaces, such as /opt/yin"
prefix=${prefix%/}
[ -z "$destdir" ] || destdir=$(realpath --canonicalize-missing "$destdir")

# These files would hide an installed package, and a removed one masks the unit until it is purged.
if [ -z "$destdir" ] && [[ $prefix =~ ^/usr(/local)?$ ]] && dpkg-query --status yin &>/dev/null; then
    fail "yin was installed as a Debian package. Upgrade that with \`make deb\`, or first run \`apt purge yin\`," \
        "which keeps the site's data"
fi

as_root=()
if ! is_writable "$destdir$prefix/bin" || ! is_writable "$destdir$prefix/lib"; then
    as_root=(sudo)
    sudo true || fail "cannot write to $destdir$prefix: repeat this with the right to use sudo, or set PREFIX"
fi

if [ $# -gt 0 ]; then
    [ -x "$1" ] || fail "$1 is not a program. Usage: $0 [YIN]"
    binary=$(realpath "$1")
elif [ "$(id -u)" -eq 0 ] && [ -n "${SUDO_USER:-}" ] && [ ! -O "$deploy" ]; then
    # After `sudo make install`. Rust is that user's, and the cache must not get files of root.
    exec sudo --user "$SUDO_USER" --login env PREFIX="$prefix/" DESTDIR="$destdir" "$deploy/install.sh"
else
    build
fi
"$deploy/smoke-test.sh" "$binary"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp "$binary" "$work/yin"
library=$(rocksdb_of_binary)
if [ -n "$library" ]; then
    command -v patchelf >/dev/null || fail "this binary loads RocksDB as a shared library: install patchelf, and run this command again"
    # The name follows the contents, because a running node and its workers still load the previous library.
    installed=lib/yin/librocksdb-$(sha256sum "$library" | cut -c 1-12).so
    put 0644 "$library" "$installed"
    # Not relative to $ORIGIN, which the loader rejects after `setcap`.
    patchelf --replace-needed "$library" "$prefix/$installed" "$work/yin"
fi
sed "s|/usr/bin/yin|$prefix/bin/yin|" "$deploy/yin.service" >"$work/yin.service"
put 0644 "$work/yin.service" lib/systemd/system/yin.service
put 0644 "$deploy/yin.sysusers" lib/sysusers.d/yin.conf
put 0755 "$work/yin" bin/yin

if [ -n "$destdir" ]; then
    log_step "the files are in $destdir$prefix. They work once they are in $prefix"
    exit
fi
if [ -d /run/systemd/system ] && { [ "$(id -u)" -eq 0 ] || [ ${#as_root[@]} -gt 0 ]; }; then
    "${as_root[@]}" systemd-sysusers "$prefix/lib/sysusers.d/yin.conf"
    "${as_root[@]}" systemctl daemon-reload
fi
version=$("$prefix/bin/yin" --version)
log_step "installed $version as $prefix/bin/yin"
if [ -d /run/systemd/system ] && systemctl is-active --quiet yin; then
    log_step "the running node keeps its build until you run: sudo systemctl restart yin"
else
    log_step "to start a site: sudo $prefix/bin/yin up --data /var/lib/yin --domain videos.example.org"
fi

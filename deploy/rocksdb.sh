#!/usr/bin/env bash
# Gets RocksDB once per version and keeps it in the cache (see deploy/env.sh):
#
#   deploy/rocksdb.sh          the shared library that the RocksDB team publishes for Java, which has
#                              the C interface too: a download of 32 MB. Where none fits this
#                              machine, or Maven cannot fetch it, as `static`
#   deploy/rocksdb.sh static   an archive compiled here, for releases: 5 to 12 minutes on two cores
#
# Does nothing if the library exists. YIN_ROCKSDB=static does the same as the argument.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
kind=${1:-${YIN_ROCKSDB:-}}
version=${YIN_ROCKSDB_VERSION#*+}

log_step() { echo "rocksdb: $*"; }

if [ "${ROCKSDB_LIB_DIR%/*}" != "$YIN_ROCKSDB_HOME" ]; then
    if compgen -G "$ROCKSDB_LIB_DIR/librocksdb.*" >/dev/null; then
        log_step "using the library in $ROCKSDB_LIB_DIR"
        exit 0
    fi
    log_step "ROCKSDB_LIB_DIR names $ROCKSDB_LIB_DIR, which has no librocksdb.a or librocksdb.so:" >&2
    log_step "put version $version there, or unset ROCKSDB_LIB_DIR" >&2
    exit 1
fi

shared=$YIN_ROCKSDB_HOME/shared
static=$YIN_ROCKSDB_HOME/static
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Prints the published library for this machine and its SHA-256, or nothing if none is known to fit.
published() {
    getconf GNU_LIBC_VERSION >/dev/null 2>&1 || return 0
    case $version-$(uname -m) in
        11.8.1-x86_64) echo librocksdbjni-linux64.so \
            265c656af5c6502cb8d71db1a74858509f706cc47f1a5b6f603c736d11ce677d ;;
        11.8.1-aarch64) echo librocksdbjni-linux-aarch64.so \
            7b2d0808c6afae32db39f11cb61cbefffcf460895b1c64ee6193ba02d6bdd23a ;;
    esac
}

fetch_shared() {
    local name sum
    read -r name sum < <(published) || true
    if [ -z "$name" ]; then
        log_step "no published library is known for this platform ($version, $(uname -m))"
        return 1
    fi
    if ! command -v mvn >/dev/null && ! "$YIN_ROOT/deploy/install-deps.sh" --maven; then
        log_step "Maven, which fetches the published library, is not installed"
        return 1
    fi
    log_step "fetching the library that the RocksDB team publishes ($version, 32 MB, about 15 s)"
    # Maven runs for seconds, which does not repay Java's optimising compiler.
    export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
    # In a separate folder, because the plugin leaves a marker file in the current one.
    if ! cd "$work" || ! timeout 180 mvn --batch-mode --strict-checksums --quiet -Dmaven.repo.local="$work/maven" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:unpack \
        -Dartifact="org.rocksdb:rocksdbjni:$version:jar:linux64" \
        -Dmdep.unpack.includes="$name" -DoutputDirectory="$work/fetched"; then
        log_step "Maven could not download the library"
        return 1
    fi
    if ! echo "$sum  $work/fetched/$name" | sha256sum --check --status; then
        log_step "the downloaded library has the wrong checksum"
        return 1
    fi
    fetched=$work/fetched/$name
}

# Programs are linked against a small stand-in library with only the functions of the C interface. They load
# the published library by its absolute path. So its copies of zstd and lz4 never mix with ours, and a program
# finds it from any folder.
install_shared() {
    local library=$shared/${fetched##*/}
    mkdir -p "$shared"
    mv "$fetched" "$library"
    nm -D --defined-only "$library" | awk '
        $3 ~ /^rocksdb_/ { print ".globl " $3 "\n.type " $3 ", %function\n" $3 ":" }
    ' >"$work/names.s"
    cc -shared -nostdlib -Wl,-soname,"$library" "$work/names.s" -o "$work/librocksdb.so"
    # Moved last, because this file means that everything is complete.
    mv "$work/librocksdb.so" "$shared/librocksdb.so"
    log_step "$version is in $shared"
}

# crate NAME: prints the folder with the sources of a locked package.
crate() {
    [ -s "$work/packages" ] || (cd "$YIN_ROOT" && cargo metadata --locked --format-version 1) |
        sed 's/"manifest_path"/\n&/g' >"$work/packages"
    sed -n 's|.*"manifest_path":"\([^"]*/'"$1"'-[0-9][^"/]*\)/Cargo.toml".*|\1|p' "$work/packages"
}

# Most of the C++ is headers. So a few large files compile in less than half the time of 300 small ones. If
# the files of a group do not compile together, they are compiled one by one.
GROUPS_OF_FILES=14
export CXX=${CXX:-$(command -v clang++ || echo g++)}
compile_static() {
    local sources began=$SECONDS
    sources=$(crate librocksdb-sys)
    FLAGS="$(compiler_flags) -I$sources/rocksdb -I$sources/rocksdb/include -I$sources"
    FLAGS+=" -I$(crate lz4-sys)/liblz4/lib -I$(crate zstd-sys)/zstd/lib"
    export FLAGS sources work
    log_step "compiling $version in $GROUPS_OF_FILES parts: 5 to 12 minutes on two cores"
    (cd "$sources/rocksdb" && grep -v '^util/build_version.cc$' "$sources/rocksdb_lib_sources.txt" |
        sort | xargs stat --format '%s %n') |
        awk -v groups="$GROUPS_OF_FILES" -v work="$work" '
            { size[NR] = $1; name[NR] = $2; total += $1 }
            END {
                for (i = 1; i <= NR; i++) {
                    group = int(before * groups / total); before += size[i]
                    printf "#include \"%s\"\n", name[i] >(work "/part" group ".cc")
                }
            }'
    cp "$sources/build_version.cc" "$work/build_version.cc"
    # Kept until all objects exist, so that an interrupted build can continue.
    export objects=$YIN_ROCKSDB_HOME/objects
    mkdir -p "$objects"
    # shellcheck disable=SC2016  # the inner shell expands it
    find "$work" -maxdepth 1 -name '*.cc' -print0 | sort -z |
        xargs -0 -n 1 -P "$(nproc)" bash -c 'compile_part "$1"' compile |
        while read -r part; do log_step "$part, $((SECONDS - began)) s"; done
    mkdir -p "$static"
    # An earlier compiler may have left it.
    rm -f "$static/libstdc++.a"
    ar crs "$static/.librocksdb.new" "$objects"/*.o
    # Renamed last, so that an incomplete archive is never used.
    mv "$static/.librocksdb.new" "$static/librocksdb.a"
    rm -r "$objects"
    log_step "$version is in $static, compiled in $((SECONDS - began)) s"
}

# Adds LZ4 to the archive, unless it is there. The published library has its own, so cargo compiles none for
# either (cargo-config.sh).
add_lz4() {
    local sources name
    [[ $(ar t "$static/librocksdb.a") != *lz4hc.o* ]] || return 0
    sources=$(crate lz4-sys)/liblz4/lib
    for name in lz4 lz4hc; do
        cc -O3 -fPIC -ffunction-sections -fdata-sections -c "$sources/$name.c" -o "$work/$name.o"
    done
    cp "$static/librocksdb.a" "$static/.librocksdb.new"
    ar rs "$static/.librocksdb.new" "$work/lz4.o" "$work/lz4hc.o"
    mv "$static/.librocksdb.new" "$static/librocksdb.a"
}

# Puts the compiler's C++ library beside the archive, where the linker finds it before the shared one. A release
# then also runs where the distribution's library is older than that compiler, and a package can name all it needs.
add_cxx_library() {
    local library
    [ ! -e "$static/libstdc++.a" ] || return 0
    library=$("$CXX" -print-file-name=libstdc++.a)
    if [ ! -e "$library" ]; then
        log_step "$CXX has no libstdc++.a: install it (Fedora's package is libstdc++-static)" >&2
        exit 1
    fi
    cp "$library" "$static/.libstdc++.new"
    mv "$static/.libstdc++.new" "$static/libstdc++.a"
}

# The same flags as in the crate's own build script for Linux.
compiler_flags() {
    echo "-std=c++20 -O2 -DNDEBUG -fPIC -ffunction-sections -fdata-sections -w -include cstdint"
    echo "-DLZ4 -DZSTD -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX"
    echo "-DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT"
    echo "-DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT"
    case $(uname -m) in
        x86_64) echo "-march=x86-64-v2" ;;
        aarch64) echo "-march=armv8-a+crc+crypto" ;;
    esac
}

compile_part() {
    local part=${1##*/} file
    part=${part%.cc}
    if compile "$1" "$part" 2>"$work/$part.log"; then
        echo "$part is compiled"
        return
    fi
    sed -n 's/^#include "\(.*\)"$/\1/p' "$1" | while read -r file; do
        compile "$sources/rocksdb/$file" "${file//\//_}" || exit 1
    done || return 1
    echo "$part is compiled, file by file"
}

# compile SOURCE NAME: makes the object file with that name, unless it exists.
compile() {
    [ ! -e "$objects/$2.o" ] || return 0
    # shellcheck disable=SC2086  # the flags are words
    "$CXX" $FLAGS -c "$1" -o "$objects/.$2" && mv "$objects/.$2" "$objects/$2.o"
}
export -f compile compile_part

case $kind in
    static) [ -e "$static/librocksdb.a" ] || compile_static ;;
    shared)
        if [ ! -e "$shared/librocksdb.so" ]; then
            fetch_shared
            install_shared
        fi
        ;;
    "")
        if [ ! -e "$shared/librocksdb.so" ] && [ ! -e "$static/librocksdb.a" ]; then
            if fetch_shared; then
                install_shared
            else
                compile_static
            fi
        fi
        ;;
    *)
        log_step "invalid argument '$kind': expected 'shared' or 'static'" >&2
        exit 2
        ;;
esac
[ ! -e "$static/librocksdb.a" ] || add_lz4
[ "$kind" != static ] || add_cxx_library

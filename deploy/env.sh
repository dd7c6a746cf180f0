# The environment of the build. Source it with bash from any folder: `source deploy/env.sh`.
#
# Everything that is built or downloaded once is in one cache folder outside the work tree. So several clones,
# the demo, the tests and CI share it:
#   $YIN_CACHE/target    cargo's target directory
#   $YIN_CACHE/rocksdb   RocksDB, one folder a version (deploy/rocksdb.sh fills it):
#                          shared/  the library that the RocksDB team publishes
#                          static/  an archive that was compiled here
#   $YIN_CACHE/tools     linters
#
# YIN_ROCKSDB=static or YIN_ROCKSDB=shared chooses the RocksDB to link. By default, builds link the shared
# one, or the archive if only that exists. Releases link the archive (make release).
# shellcheck shell=bash

YIN_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
YIN_CACHE=${YIN_CACHE:-$HOME/.cache/yin}

# RocksDB's version comes from the lock file, so an update brings a new library.
YIN_ROCKSDB_VERSION=$(awk '
    /^name = / { name = $3 }
    /^version = / && name == "\"librocksdb-sys\"" { gsub(/"/, "", $3); print $3; exit }
' "$YIN_ROOT/Cargo.lock")
if [ -z "$YIN_ROCKSDB_VERSION" ]; then
    echo "deploy/env.sh: librocksdb-sys is not in $YIN_ROOT/Cargo.lock" >&2
    return 1
fi
YIN_ROCKSDB_HOME=$YIN_CACHE/rocksdb/$YIN_ROCKSDB_VERSION

# A folder that the operator set is kept; its library must contain or link LZ4. One that this file set earlier is chosen again.
if [ -z "${ROCKSDB_LIB_DIR:-}" ] || [ "${ROCKSDB_LIB_DIR%/rocksdb/*}" = "$YIN_CACHE" ]; then
    if [ "${YIN_ROCKSDB:-}" = static ] || {
        [ "${YIN_ROCKSDB:-}" != shared ] && [ ! -e "$YIN_ROCKSDB_HOME/shared/librocksdb.so" ] &&
            [ -e "$YIN_ROCKSDB_HOME/static/librocksdb.a" ]
    }; then
        ROCKSDB_LIB_DIR=$YIN_ROCKSDB_HOME/static
    else
        ROCKSDB_LIB_DIR=$YIN_ROCKSDB_HOME/shared
    fi
fi
# librocksdb-sys links an archive if this variable is set to any value.
if [ -e "$ROCKSDB_LIB_DIR/librocksdb.a" ]; then
    export ROCKSDB_STATIC=1
else
    unset ROCKSDB_STATIC
fi
CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$YIN_CACHE/target}

# A proxy that serves the downloads cannot reach the servers of the demo and the tests.
no_proxy=${no_proxy:-${NO_PROXY:-}}
if [[ $no_proxy != "*" && $no_proxy != *127.0.0.0/8* ]]; then
    no_proxy=${no_proxy:+$no_proxy,}localhost,127.0.0.1,127.0.0.0/8,::1
fi
export no_proxy NO_PROXY=$no_proxy

export YIN_ROOT YIN_CACHE YIN_ROCKSDB_VERSION YIN_ROCKSDB_HOME CARGO_TARGET_DIR ROCKSDB_LIB_DIR

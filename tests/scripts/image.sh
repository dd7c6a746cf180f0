# Builds the container image with Podman, in a store below $YIN_CACHE/tools. Source this file with bash, as root.
#
# The image is the Dockerfile's last stage with a given binary, on a base from debootstrap, so no registry is needed.
# shellcheck shell=bash

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"
home=$YIN_CACHE/tools/podman
export CONTAINERS_CONF=$home/containers.conf CONTAINERS_STORAGE_CONF=$home/storage.conf
files=$(ulimit -Hn)
files=$((files < 65536 ? files : 65536))

# build_image YIN TAG
build_image() {
    local mirror library
    mkdir -p "$home/context"
    printf '[containers]\ndefault_ulimits=["nofile=%s:%s","nproc=4096:4096"]\n' "$files" "$files" >"$CONTAINERS_CONF"
    printf '[engine]\nruntime="runc"\nevents_logger="file"\ncgroup_manager="cgroupfs"\n' >>"$CONTAINERS_CONF"
    printf '[network]\nnetwork_backend="netavark"\n' >>"$CONTAINERS_CONF"
    printf '[storage]\ndriver="overlay"\ngraphroot="%s/storage"\nrunroot="/run/yin-podman"\n' "$home" >"$CONTAINERS_STORAGE_CONF"
    if ! podman image exists debian:bookworm-slim; then
        # shellcheck disable=SC2016  # apt expands the variable
        mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n 1p)
        rm -rf "$home/base"
        debootstrap --variant=minbase --include=ca-certificates bookworm "$home/base" "$mirror" >"$home/debootstrap.log"
        cp -r /usr/local/share/ca-certificates "$home/base/usr/local/share"
        chroot "$home/base" update-ca-certificates >/dev/null
        tar -C "$home/base" -c . | podman import --quiet - debian:bookworm-slim
        rm -rf "$home/base"
    fi
    cp "$1" "$home/context/yin"
    "$YIN_ROOT/deploy/notices.sh" >"$home/context/THIRD-PARTY-NOTICES"
    # Only a release has RocksDB linked in.
    library=$(ldd "$1" | sed -n 's|^[[:space:]]*\(/.*/librocksdb[^ ]*\).*|\1|p')
    if [ -n "$library" ]; then
        cp "$library" "$home/context/librocksdb.so"
        # The image's user cannot read root's home.
        patchelf --replace-needed "$library" /usr/local/lib/librocksdb.so "$home/context/yin"
    fi
    {
        printf 'FROM scratch AS build\nCOPY yin /usr/local/bin/yin\nCOPY THIRD-PARTY-NOTICES /usr/share/doc/yin/\n'
        sed -n '/^FROM debian/,$p' "$YIN_ROOT/deploy/Dockerfile"
        [ -z "$library" ] || echo "COPY librocksdb.so /usr/local/lib/"
    } >"$home/context/Dockerfile"
    podman build --quiet --layers --format docker --network host --tag "$2" "$home/context"
    podman image prune --force >/dev/null
}

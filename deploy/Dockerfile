# syntax=docker/dockerfile:1
# An image with the binary and ffmpeg, and no build tools. From the repository's root:
#
#   docker build -f deploy/Dockerfile --build-arg YIN_COMMIT="$(git rev-parse HEAD)" -t yin .
#
# Podman needs `--format docker`, or it drops the health check.
# The cache mounts keep RocksDB and the crates between builds.

FROM rust:1.100-bookworm AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends clang libclang-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
ENV YIN_CACHE=/cache
# For `yin --version`: the build context has no .git.
ARG YIN_COMMIT
SHELL ["/bin/bash", "-o", "pipefail", "-c"]
RUN --mount=type=cache,target=/cache \
    --mount=type=cache,target=/usr/local/cargo/registry \
    deploy/rocksdb.sh static \
    && export YIN_ROCKSDB=static \
    && deploy/cargo-config.sh \
    && source deploy/env.sh \
    && cargo build --locked --release -p yin --features jemalloc --bin yin \
    && deploy/smoke-test.sh "$CARGO_TARGET_DIR/release/yin" \
    && install -m 0755 "$CARGO_TARGET_DIR/release/yin" /usr/local/bin/yin \
    && mkdir -p /usr/share/doc/yin \
    && cp LICENSE /usr/share/doc/yin \
    && deploy/notices.sh >/usr/share/doc/yin/THIRD-PARTY-NOTICES

FROM debian:bookworm-slim
# ffmpeg transcodes uploads, and the CA certificates are for an S3 server over https. tini passes signals
# on and collects ended processes: as the first process of a container, a node that is starting would
# ignore a stop.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates ffmpeg tini \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --system --gid 10001 yin \
    && useradd --system --uid 10001 --gid yin --home-dir /var/lib/yin --shell /usr/sbin/nologin yin \
    && install -d -o yin -g yin -m 0700 /var/lib/yin /var/lib/yin-s3 /run/yin-join \
    && install -d -o yin -g yin -m 0755 /run/yin-admin
COPY --from=build /usr/local/bin/yin /usr/local/bin/yin
COPY --from=build /usr/share/doc/yin /usr/share/doc/yin
# For `docker exec CONTAINER yin status`. Takes precedence over `data` in a configuration file.
ENV YIN_DATA=/var/lib/yin
# A published port cannot reach the loopback address.
ENV YIN_ALL_ADDRESSES=true
USER 10001:10001
WORKDIR /var/lib/yin
VOLUME ["/var/lib/yin"]
# HTTP for clients; with YIN_DOMAIN and no proxy, HTTPS and its redirects instead. QUIC between nodes.
EXPOSE 8080/tcp 443/tcp 80/tcp 7001/udp
STOPSIGNAL SIGTERM
# Fails if the node does not answer. Some orchestrators restart such a container, so a missing majority must not
# count: the node still serves reads. A new node has an hour to copy the data. Balancers should ask /readyz.
HEALTHCHECK --interval=5s --timeout=5s --start-period=1h --retries=6 \
    CMD ["sh", "-c", "yin status >/dev/null; [ $? -ne 1 ]"]
ENTRYPOINT ["tini", "--", "yin"]
CMD ["up"]

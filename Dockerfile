# Quorate's image. It replaces gcr.io/etcd-development/etcd: the same commands, ports and data directory. docs/start/containers.md
# says how to run it.
#
#   docker build -t quorate:local .
#   docker build -t quorate-etcd:local --target etcd .                    with the user of etcd's image, for installers
#   docker build -t quorate-etcd-bitnami:local --target etcd-bitnami .    in place of Bitnami's image
#
# The first build compiles everything, RocksDB too. Later ones compile only what changed, thanks to the cache mount. That
# needs BuildKit: Docker 23 or newer, or DOCKER_BUILDKIT=1 with an older one.

FROM rust:1.100-slim-bookworm AS toolchain
RUN apt-get update \
    && apt-get install -y --no-install-recommends clang g++ libclang-dev make rsync \
    && rm -rf /var/lib/apt/lists/*

FROM toolchain AS compile
COPY . /source
# `release` is the fastest server, `quick` the fastest build.
ARG PROFILE=release
# cargo goes by the age of files, and those of a clone can be older than what is in the cache. rsync gives changed files the
# present time and leaves the others as they are.
RUN --mount=type=cache,id=quorate,target=/cache,sharing=locked set -eu; \
    export CARGO_HOME=/cache/cargo QUORATE_CACHE="/cache/$(uname -m)"; \
    export CARGO_TARGET_DIR="$QUORATE_CACHE/target" CARGO_INCREMENTAL=0; \
    mkdir -p "$QUORATE_CACHE/source" /programs; \
    rsync --recursive --links --perms --checksum --delete /source/ "$QUORATE_CACHE/source"; \
    cd "$QUORATE_CACHE/source"; \
    scripts/rocksdb; \
    eval "$(scripts/rocksdb --env)"; \
    cargo build --locked --profile "$PROFILE" -p server -p ctl -p utl --bin quorate --bin quoratectl --bin quorateutl; \
    for name in quorate quoratectl quorateutl; do \
        strip -o "/programs/$name" "$CARGO_TARGET_DIR/$PROFILE/$name"; \
    done

# `--build-context programs=DIR` replaces this stage. The published images get the programs of scripts/release that way.
FROM scratch AS programs
COPY --from=compile /programs /

FROM toolchain AS build
COPY --from=programs /quorate /quoratectl /quorateutl /out/usr/local/bin/
COPY . /source
WORKDIR /source
RUN set -eu; \
    install -m 755 config/image/quorate-start config/image/quorate-health /out/usr/local/bin/; \
    cc -O2 -Wall -Werror -o /out/usr/local/bin/quorate-chown config/image/quorate-chown.c; \
    install -m 644 -D config/node.yaml /out/etc/quorate/node.yaml; \
    install -m 644 -D LICENSE /out/usr/share/doc/quorate/LICENSE; \
    rsync --recursive --chmod=D755,F644 docs /out/usr/share/doc/quorate/; \
    install -m 644 -D /etc/ssl/certs/ca-certificates.crt /out/etc/ssl/certs/ca-certificates.crt

FROM debian:bookworm-slim AS replacement
COPY --from=build /out/usr/local/bin/quorate /out/usr/local/bin/quoratectl /out/usr/local/bin/quorateutl /usr/local/bin/
COPY --from=build /out/usr/share /usr/share
COPY --from=build /out/etc/ssl /etc/ssl
RUN for suffix in '' ctl utl; do ln -s "quorate$suffix" "/usr/local/bin/etcd$suffix"; done
LABEL org.opencontainers.image.title="Quorate" \
    org.opencontainers.image.licenses="Apache-2.0"
# A user who changes only the image cannot add a flag that keeps the way back to etcd 3.5 or 3.6 open.
ENV QUORATE_KEEP_ETCD_VERSION=true
# Finds a volume on /NAME.etcd, and warns before an empty start beside other data.
ENV QUORATE_FIND_DATA=true
EXPOSE 2379 2380

# As etcd's own image: root, and neither a volume nor an entry point.
FROM replacement AS etcd
# Without --data-dir, etcd's container has left its data below this directory.
WORKDIR /var/lib/etcd
CMD ["/usr/local/bin/etcd"]

FROM replacement AS etcd-bitnami
COPY config/image/bitnami /opt/bitnami/scripts
# The group root may write, because OpenShift chooses another user.
RUN install -d -m 775 -o 1001 -g 0 /bitnami/etcd /bitnami/etcd/data /snapshots /opt/bitnami/etcd/conf /opt/bitnami/etcd/certs \
    && ln -s /usr/local/bin /opt/bitnami/etcd/bin \
    && chmod -R a+rX /opt/bitnami/scripts
USER 1001
WORKDIR /opt/bitnami/etcd
ENTRYPOINT ["/opt/bitnami/scripts/etcd/entrypoint.sh"]
CMD ["/opt/bitnami/scripts/etcd/run.sh"]

# The last stage is the one that a build without --target makes.
FROM debian:bookworm-slim
# A new volume gets the owner of the directory that it is mounted on, so those that etcd's users mount exist, too.
RUN groupadd --gid 10001 quorate \
    && useradd --uid 10001 --gid quorate --no-create-home --home-dir /var/lib/etcd --shell /usr/sbin/nologin quorate \
    && install -d -m 700 -o quorate -g quorate /var/lib/etcd /var/lib/quorate /etcd-data /etcd \
    && ln -s quorate /usr/local/bin/etcd \
    && ln -s quoratectl /usr/local/bin/etcdctl \
    && ln -s quorateutl /usr/local/bin/etcdutl
COPY --from=build /out /
# Not every builder copies the set-user-ID bit.
RUN chmod 4755 /usr/local/bin/quorate-chown
LABEL org.opencontainers.image.title="Quorate" \
    org.opencontainers.image.description="Strongly consistent key-value store, a drop-in replacement for etcd" \
    org.opencontainers.image.licenses="Apache-2.0"
# By number, so that Kubernetes can tell that it is not root.
USER 10001:10001
# Without --data-dir, etcd and Quorate write to NAME.etcd below the working directory.
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
ENV QUORATE_FIND_DATA=true
EXPOSE 2379 2380
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["quorate-health"]
# Runs any command, so that one can begin with `etcd` as with etcd's image. The image sets no ETCD_* variables: one that is
# also given as a flag stops the server.
ENTRYPOINT ["quorate-start"]

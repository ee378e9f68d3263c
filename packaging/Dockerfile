# etcd, etcdctl and etcdutl in one image: docker build -f packaging/Dockerfile -t oxetcd .
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# The context has no .git: pass --build-arg OXETCD_COMMIT=$(git rev-parse HEAD).
ARG OXETCD_COMMIT
RUN cargo xtask dist --format tar \
    && mkdir /unpacked \
    && tar -xzf target/packages/oxetcd-*.tar.gz --strip-components=1 -C /unpacked

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --system --gid 999 etcd \
    && useradd --system --uid 999 --gid 999 --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd \
    && install -d -o etcd -g etcd -m 0700 /var/lib/etcd
COPY --from=build /unpacked /usr/local
COPY packaging/etcd.conf.yml /etc/etcd/etcd.conf.yml
USER 999:999
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
EXPOSE 2379 2380
# For remote clients, set ETCD_ADVERTISE_CLIENT_URLS to the address of the host or the container.
ENTRYPOINT ["etcd"]
CMD ["--container-defaults"]

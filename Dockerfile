# docker build -t headroom .
# docs/operate/kubernetes.md explains how to run the image.

FROM debian:12-slim AS build
WORKDIR /src
COPY deploy/install-packages.sh deploy/packages.txt deploy/
RUN sh deploy/install-packages.sh build
COPY . .
RUN cmake --preset release -DBUILD_TESTING=OFF \
 && cmake --build --preset release --target headroom headroomd \
 && install -D -s -t /out build/release/headroom build/release/headroomd

FROM debian:12-slim
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      libcsv3 libjansson4 liblmdb0 libmaxminddb0 libmbedtls14 libmsgpackc2 libncursesw6 libnghttp2-14 libnng1 \
      libprotobuf-c1 libsodium23 libssl3 libutf8proc2 libuv1 libyaml-0-2 tzdata zlib1g \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --gid 10001 headroom \
 && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/headroom --shell /usr/sbin/nologin headroom \
 && install -d -o 10001 -g 10001 -m 0750 /var/lib/headroom
COPY --from=build /out/ /usr/local/bin/
COPY deploy/docker/headroom-ready.sh /usr/local/bin/headroom-ready
COPY --chown=10001:10001 deploy/docker/etc/ /etc/headroom/

# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
VOLUME /var/lib/headroom
EXPOSE 7400 7401 7402 7403
HEALTHCHECK --interval=5s --start-period=15m CMD ["headroom-ready"]
CMD ["headroomd", "--config", "/etc/headroom/node.yaml"]

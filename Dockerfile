# docker build -t headroom .
# docs/operate/kubernetes.md explains how to run the image.

FROM debian:12-slim AS build
WORKDIR /src
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY deploy/install-packages.sh deploy/packages.txt deploy/toolchain.sh deploy/
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates \
 && sh deploy/toolchain.sh && sh deploy/install-packages.sh build
COPY . .
RUN cmake --preset static \
 && cmake --build --preset static --target headroom headroomd headroom-ready \
 && install -D -s -t /out/usr/local/bin build/static/headroom build/static/headroomd build/static/headroom-ready \
 && install -d /out/etc /out/usr/share/headroom /out/var/lib/headroom \
 && install -d -m 1777 /out/tmp \
 && chown 10001:10001 /out/var/lib/headroom && chmod 0750 /out/var/lib/headroom \
 && cp -RP /usr/share/zoneinfo /lib/terminfo /out/usr/share \
 && sh deploy/notices.sh build/static /usr/share/zoneinfo /lib/terminfo >/out/usr/share/headroom/THIRD-PARTY-NOTICES \
 && echo 'headroom:x:10001:10001::/var/lib/headroom:/sbin/nologin' >/out/etc/passwd \
 && echo 'headroom:x:10001:' >/out/etc/group

# No distribution: static programs, time zones, and terminal descriptions for `headroom top`.
FROM scratch
COPY --from=build /out/ /
COPY --chown=10001:10001 deploy/docker/etc/ /etc/headroom/
ENV PATH=/usr/local/bin

# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
VOLUME /var/lib/headroom
EXPOSE 7400 7401 7402 7403
HEALTHCHECK --interval=5s --start-period=15m CMD ["headroom-ready"]
CMD ["headroomd", "--config", "/etc/headroom/node.yaml"]

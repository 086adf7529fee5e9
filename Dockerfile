# Builds the same image as packaging/image. See docs/installing.md.
FROM rust:1-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3
# Node.js builds the web console. Debian 12's own is too old.
COPY --from=node:22-bookworm-slim /usr/local /usr/local
WORKDIR /src
COPY . .
# The Compose files select `release`, which builds faster.
ARG BUILD_PROFILE=dist
RUN packaging/rootfs /rootfs && chown 65532:65532 /rootfs/home/nacos/data /rootfs/home/nacos/logs

FROM scratch
COPY --from=build /rootfs /
LABEL org.opencontainers.image.title=nacre org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/usr/bin NACRE_HOME=/home/nacos NACRE_DATA=/home/nacos/data SERVER_ADDRESS=0.0.0.0
USER 65532:65532
WORKDIR /home/nacos
VOLUME /home/nacos/data
EXPOSE 8080 8848 9848 9849
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/usr/bin/nacre", "status"]
ENTRYPOINT ["/usr/bin/nacre"]

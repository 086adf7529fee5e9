# Builds the same image as packaging/image. See docs/installing.md.
FROM rust:1.100-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl python3
# Node.js builds the web console. Debian 12's own is too old.
COPY --from=node:26-bookworm-slim /usr/local /usr/local
WORKDIR /src
COPY . .
# The Compose files select `release`, which builds faster.
ARG BUILD_PROFILE=dist
RUN packaging/rootfs /rootfs && chown 65532:0 /rootfs/home/nacos/data /rootfs/home/nacos/logs

FROM build AS build-compat
RUN NACRE_BIN=/rootfs/usr/bin/nacre packaging/rootfs --compat /compat \
    && chown 65532:0 /compat/home/nacos/data /compat/home/nacos/logs

# The variant for deployments of the Nacos image: docker build --target compat
FROM scratch AS compat
COPY --from=build-compat /compat /
LABEL org.opencontainers.image.title=nacre org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/usr/bin NACRE_HOME=/home/nacos NACRE_DATA=/home/nacos/data SERVER_ADDRESS=* NACRE_LOG_NACOS_READY_LINE=true
USER 0:0
WORKDIR /home/nacos
VOLUME /home/nacos/data
EXPOSE 8080 8848 9848 9849
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/usr/bin/nacre", "status", "--ready"]
ENTRYPOINT ["/home/nacos/bin/docker-startup.sh"]

FROM scratch
COPY --from=build /rootfs /
LABEL org.opencontainers.image.title=nacre org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/usr/bin NACRE_HOME=/home/nacos NACRE_DATA=/home/nacos/data SERVER_ADDRESS=*
USER 65532:65532
WORKDIR /home/nacos
VOLUME /home/nacos/data
EXPOSE 8080 8848 9848 9849
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/usr/bin/nacre", "status", "--ready"]
ENTRYPOINT ["/usr/bin/nacre"]

# syntax=docker/dockerfile:1.7
# Builds the same image as `make package`, inside a container: two static programs and certificates.
#   docker build --tag clew .

FROM rust:1.100-bookworm AS build
WORKDIR /src
ENV CARGO_TARGET_DIR=/target
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/target \
    .ci/system build && packaging/build release-lto /programs && \
    deploy/image/rootfs /rootfs /programs/clew /programs/clew-loadtest

FROM scratch
LABEL org.opencontainers.image.title="Clew" \
      org.opencontainers.image.description="A horizontally scaled trace store and query cluster" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /rootfs /
ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
# Nothing outside a container reaches its loopback address.
ENV CLEW_LISTEN_HOST=0.0.0.0
USER 65532:65532
WORKDIR /var/lib/clew
EXPOSE 3200 4317 4318 9095
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s CMD ["/usr/bin/clew", "health"]
ENTRYPOINT ["/usr/bin/clew"]
CMD ["serve", "--data-dir=/var/lib/clew"]

# Builds Shoal's container image: podman build -t shoal .
# tools/image makes an image with the same contents without a container engine.
FROM debian:12 AS build
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin
COPY . /shoal
RUN /shoal/tools/need python && /shoal/tools/toolchain compiler && /shoal/tools/package --debian /packages
RUN /shoal/client/csi/build /shoal/build /driver/bin/shoal-csi && \
    /shoal/tools/packaging/go-licences /shoal/client/csi /driver/share/doc/shoal-csi

FROM debian:12-slim
RUN --mount=type=bind,from=build,source=/packages,target=/packages apt-get update && \
    apt-get install -y --no-install-recommends curl etcd-server fuse3 jq systemd-standalone-sysusers \
        systemd-standalone-tmpfiles /packages/shoal-*.deb && \
    rm -rf /var/lib/apt/lists/*
COPY --from=build /driver /usr/local
COPY tools/packaging/try /usr/local/bin/shoal-try
EXPOSE 7600 7610
CMD ["shoal-try"]

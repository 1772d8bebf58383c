# The same content as `make image`, for a container engine: docker build --platform linux/amd64 -f Containerfile .
# Name the platform of your nodes. The default is that of the building machine.
FROM debian:bookworm-slim AS build
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
RUN apt-get update && apt-get install -y --no-install-recommends binutils ca-certificates mmdebstrap \
 && micromamba create --yes --prefix /pip --override-channels --channel conda-forge python=3.15 pip
WORKDIR /source
COPY . .
RUN deploy/image/rootfs.sh /pip/bin/python /rootfs && rm -rf /rootfs/dev/*

FROM scratch
COPY --from=build /rootfs /
ENV PATH=/usr/local/bin:/usr/bin:/bin HOME=/var/lib/failover LANG=C.UTF-8
USER 65532:65532
ENTRYPOINT ["failover"]

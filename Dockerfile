# Builds the container images from the sources. docs/reference/containers.md describes them.
#
#   docker build --target zk-server --tag localhost/zk-server .
#   docker build --target broker --tag localhost/broker .

# The shell and the libraries of the images come from this Debian. The scripts get Rust from rustup, and Python from uv.
ARG BASE=debian:12-slim

# This stage compiles for the target platform, and runs none of its programs. So no build needs an emulator.
# To build for another platform with buildah 1.28, name your own: --build-arg BUILDPLATFORM=linux/amd64
FROM --platform=$BUILDPLATFORM $BASE AS build
COPY scripts/setup.sh /setup.sh
RUN bash -c '. /setup.sh && install_packages "The build needs its tools." --no-install-recommends \
    ca-certificates curl gcc git libc6-dev python3-pip rsync'
COPY . /context
ARG TARGETARCH
# A profile of Cargo.toml. With `quickstart`, the build ends sooner and the servers run slower. Releases have `packaged`.
ARG PROFILE=release
# The cache keeps Rust, Python, and cargo's registry and target folder for the next build.
RUN --mount=type=cache,id=zookeeper-kafka,target=/cache,sharing=locked \
    bash /context/scripts/package/build-stage.sh "$TARGETARCH" "$PROFILE"

# scripts/package/image.sh defines the files of each image, and the stages below define its configuration.
# `scripts/package.sh image` reads these stages too, so they use neither variables nor quoted values.
#
# - User 1000 is the user of the official image of ZooKeeper, of Confluent's images and of Apache's image of Kafka.
# - Kerberos keeps its replay cache in /var/tmp by default, which may be read-only.
# - Compose passes an anonymous volume to a new container only if its image declares it. So a volume stays once it is released.

FROM scratch AS zk-server
COPY --from=build /images/zk-server/ /
LABEL org.opencontainers.image.title=zk-server
ENV PATH=/opt/zookeeper/bin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 KRB5RCACHEDIR=/dev/shm
# Without USER the scripts ask for the name of a user that may have none.
ENV ZOOCFGDIR=/dev/shm/zookeeper USER=zookeeper ZK_HOME=/opt/zookeeper
WORKDIR /opt/zookeeper
EXPOSE 2181/tcp 2888/tcp 3888/tcp 8080/tcp
VOLUME /data /datalog /var/lib/zookeeper/data /var/lib/zookeeper/log
USER 1000:1000
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=8s --start-period=60s --retries=3 CMD ["/opt/container/health"]
ENTRYPOINT ["/opt/container/start"]

FROM scratch AS broker
COPY --from=build /images/broker/ /
LABEL org.opencontainers.image.title=broker
ENV PATH=/opt/kafka/bin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 KRB5RCACHEDIR=/dev/shm
ENV KAFKA_HOME=/opt/kafka
WORKDIR /opt/kafka
EXPOSE 9092/tcp
VOLUME /var/lib/kafka/data
USER 1000:1000
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=8s --start-period=60s --retries=3 CMD ["/opt/container/health"]
ENTRYPOINT ["/opt/container/start"]

# The image of nodes, coordinators, gateways and the `warifu` command. Its context is the checkout, or a directory with
# built programs in `programs`. BASE_IMAGE needs a C library at least as new as the one that they were built with.
ARG RUST_IMAGE=rust:1.100-bookworm
ARG BASE_IMAGE=debian:bookworm-slim

FROM ${RUST_IMAGE} AS build
ARG WARIFU_COMMIT=unknown
WORKDIR /src
COPY . .
RUN test -d programs || { \
        cargo build --release --locked -p warifu -p warifu-node -p warifu-coordinator && \
        mkdir programs && \
        install -s target/release/warifu target/release/warifu-node target/release/warifu-coordinator programs; \
    }

FROM ${BASE_IMAGE}
# A new Docker volume takes its owner from the directory on which it is mounted.
RUN install -d -o 10001 -g 10001 /var/lib/warifu
COPY --from=build /src/programs/ /usr/bin/
USER 10001:10001
WORKDIR /var/lib/warifu
CMD ["warifu", "--help"]

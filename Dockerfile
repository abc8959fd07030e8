# The server as an image. It runs as user 9092 or any other, and stores its data in /var/lib/chronik. It also has the paths of
# Kafka's images, so that it can take their place (docs/operate/development.md).
#
#   docker build -t chronik --build-arg SOURCE_COMMIT=$(git rev-parse HEAD) .
#   docker run -p 9092:9092 -v chronik-data:/var/lib/chronik chronik

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY Cargo.toml Cargo.lock ./
COPY crates crates
COPY xtask xtask
COPY bench bench
COPY fuzz fuzz
COPY vendor vendor
# The commit that `chronik-server version` shows. The Git repository is not copied into the image.
ARG SOURCE_COMMIT
RUN cargo build --release --locked --package chronik-cli

FROM debian:bookworm-slim
# Certificates for HTTPS to an object store or a token issuer, nc for health checks, and openssl for the chart.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates netcat-openbsd openssl && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 9092 --home-dir /var/lib/chronik chronik
COPY --from=build /src/target/release/chronik-server /usr/bin/chronik-server
COPY packaging/image /tmp/image
RUN bash /tmp/image/install.sh chronik && rm -r /tmp/image
COPY LICENSE /usr/share/doc/chronik/LICENSE
ENV CHRONIK_DATA_DIR=/var/lib/chronik
# A number, which Kubernetes needs for runAsNonRoot.
USER 9092
VOLUME /var/lib/chronik
EXPOSE 9092 6092
STOPSIGNAL SIGTERM
ENTRYPOINT ["chronik-entrypoint"]
CMD ["start"]

# Builds Millrace's image from a clone. The host needs only Docker or Podman. docs/operating/containers.md says how to run it.
#
#   docker build --tag millrace --file Containerfile .

# The image has the Node.js of the other packages.
ARG NODE_VERSION=26.10.0
FROM docker.io/library/node:${NODE_VERSION}-bookworm-slim AS nodejs

# This line is the only place that pins Rust. CI also builds in this stage, so Debian 12 sets the oldest glibc that a release runs on.
FROM docker.io/library/rust:1.100.1-slim-bookworm AS toolchain
COPY --from=nodejs /usr/local/bin /usr/local/bin
COPY --from=nodejs /usr/local/lib /usr/local/lib

# A release replaces this stage with its npm package, which has the addons for both architectures (.ci/release).
FROM toolchain AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/src/target,sharing=locked \
  --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
  npm run build && node tools/server-package.ts /opt/millrace

FROM nodejs
COPY --from=build /opt/millrace /opt/millrace
RUN useradd --uid 9092 --user-group --home-dir /var/lib/millrace --shell /usr/sbin/nologin millrace \
  && install -d -o millrace -g millrace -m 700 /var/lib/millrace \
  && ln -s /opt/millrace/bin/millrace.js /usr/local/bin/millrace
USER 9092:9092
WORKDIR /var/lib/millrace
# For several drives, mount a volume for each below /var/lib/millrace, and list them in MILLRACE_DATA with commas.
ENV MILLRACE_DATA=/var/lib/millrace
VOLUME /var/lib/millrace
EXPOSE 9080 9092 9192
# Asks the gateway that the millrace command in this container uses. A gateway with TLS needs another check.
HEALTHCHECK --interval=5s --timeout=20s --start-period=120s \
  CMD ["node", "--eval", "http.get(`http://${process.env.MILLRACE_BOOTSTRAP ?? '127.0.0.1:9080'}/readyz`, (response) => process.exit(response.statusCode === 200 ? 0 : 1))"]
# By default the node listens only on the container's loopback, because it has no logins.
ENTRYPOINT ["millrace"]
CMD ["start"]

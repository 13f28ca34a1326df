# An image made from the release tarball. docs/operating/install.md says how it was tried.
#
#   npm run package && docker build --tag millrace --file packaging/Dockerfile dist/release
#
# The base image needs a C library at least as new as that of the machine that ran "npm run package".
ARG BASE=debian:12-slim

FROM ${BASE} AS unpacked
ADD millrace-*-linux-*.tar.gz /opt/
RUN mv /opt/millrace-* /opt/millrace

FROM ${BASE}
COPY --from=unpacked /opt/millrace /opt/millrace
RUN useradd --uid 9092 --user-group --home-dir /var/lib/millrace --shell /usr/sbin/nologin millrace \
  && install -d -o millrace -g millrace -m 700 /var/lib/millrace \
  && ln -s /opt/millrace/bin/millrace /usr/local/bin/millrace
USER 9092:9092
WORKDIR /var/lib/millrace
# For several drives, mount a volume for each below /var/lib/millrace, and list them in MILLRACE_DATA with commas.
ENV MILLRACE_DATA=/var/lib/millrace
VOLUME /var/lib/millrace
EXPOSE 9080 9092 9192
# By default the node listens only on the container's loopback. compose.yaml has the options that published ports need.
ENTRYPOINT ["millrace"]
CMD ["start"]

# Three nodes for development, built from this clone: docker compose up
# They have no TLS or logins, so their ports are published only on loopback. See docs/operating/containers.md.
#
# From the host: Kafka on 127.0.0.1:9092 to 9094, gateways and consoles on 127.0.0.1:9080 to 9082.
# From other containers: Kafka on node-1:19092, gateways on node-1:9080, and the same for node-2 and node-3.
name: millrace

# No service names an image, because Compose would first try to pull that name from Docker Hub.
x-node: &node
  build: { context: ., dockerfile: Containerfile }
  # Time to hand over leaderships and write a checkpoint.
  stop_grace_period: 40s

services:
  node-1:
    <<: *node
    command: >-
      start --node-id 1 --insecure --shards 1 --memory 256MiB
      --peer node-1:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-1:9092,node-1:19092 --kafka-advertised 127.0.0.1:9092,node-1:19092
      --gateway node-1:9080 --gateway-advertised 127.0.0.1:9080,node-1:9080
      --origins http://localhost:*,http://127.0.0.1:*
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9080:9080"]
    environment: { MILLRACE_BOOTSTRAP: "node-1:9080" }
    volumes: ["data-1:/var/lib/millrace"]
  node-2:
    <<: *node
    command: >-
      start --node-id 2 --insecure --shards 1 --memory 256MiB
      --peer node-2:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-2:9092,node-2:19092 --kafka-advertised 127.0.0.1:9093,node-2:19092
      --gateway node-2:9080 --gateway-advertised 127.0.0.1:9081,node-2:9080
      --origins http://localhost:*,http://127.0.0.1:*
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:9081:9080"]
    environment: { MILLRACE_BOOTSTRAP: "node-2:9080" }
    volumes: ["data-2:/var/lib/millrace"]
  node-3:
    <<: *node
    command: >-
      start --node-id 3 --insecure --shards 1 --memory 256MiB
      --peer node-3:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-3:9092,node-3:19092 --kafka-advertised 127.0.0.1:9094,node-3:19092
      --gateway node-3:9080 --gateway-advertised 127.0.0.1:9082,node-3:9080
      --origins http://localhost:*,http://127.0.0.1:*
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:9082:9080"]
    environment: { MILLRACE_BOOTSTRAP: "node-3:9080" }
    volumes: ["data-3:/var/lib/millrace"]

volumes:
  data-1:
  data-2:
  data-3:

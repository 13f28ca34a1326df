# Three nodes for development, without TLS or logins. docs/operating/install.md says how it was tried.
#
#   npm run package && docker compose --file packaging/compose.yaml up --build
#
# From the host: Kafka on 127.0.0.1:9092 to 9094, gateways and consoles on 127.0.0.1:9080 to 9082.
# From other containers: Kafka on node-1:19092, gateways on node-1:9080, and the same for node-2 and node-3.
# The command line: docker compose --file packaging/compose.yaml exec node-1 millrace topic list
name: millrace

x-node: &node
  build: { context: ../dist/release, dockerfile: ../../packaging/Dockerfile }
  # Time to hand over leaderships and write a checkpoint.
  stop_grace_period: 40s

services:
  node-1:
    <<: *node
    command: >-
      start --node-id 1 --insecure --shards 1 --memory 256MiB
      --peer node-1:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-1:9092,node-1:19092 --kafka-advertised 127.0.0.1:9092,node-1:19092
      --gateway node-1:9080 --gateway-advertised 127.0.0.1:9080,localhost:9080,node-1:9080
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9080:9080"]
    environment: ["MILLRACE_BOOTSTRAP=node-1:9080"]
    volumes: ["data-1:/var/lib/millrace"]
  node-2:
    <<: *node
    command: >-
      start --node-id 2 --insecure --shards 1 --memory 256MiB
      --peer node-2:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-2:9092,node-2:19092 --kafka-advertised 127.0.0.1:9093,node-2:19092
      --gateway node-2:9080 --gateway-advertised 127.0.0.1:9081,localhost:9081,node-2:9080
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:9081:9080"]
    environment: ["MILLRACE_BOOTSTRAP=node-2:9080"]
    volumes: ["data-2:/var/lib/millrace"]
  node-3:
    <<: *node
    command: >-
      start --node-id 3 --insecure --shards 1 --memory 256MiB
      --peer node-3:9192 --quorum 1@node-1:9192,2@node-2:9192,3@node-3:9192
      --kafka node-3:9092,node-3:19092 --kafka-advertised 127.0.0.1:9094,node-3:19092
      --gateway node-3:9080 --gateway-advertised 127.0.0.1:9082,localhost:9082,node-3:9080
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:9082:9080"]
    environment: ["MILLRACE_BOOTSTRAP=node-3:9080"]
    volumes: ["data-3:/var/lib/millrace"]

volumes:
  data-1:
  data-2:
  data-3:

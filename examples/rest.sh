#!/bin/sh
# Uses the REST API with nothing but curl. The full API is described at /openapi.json.
#
# Usage: sh rest.sh
set -eu
node="http://${GATEWAY:-127.0.0.1:9080}"

# Create a topic with two partitions and one hour of retention. Configs use Kafka's names.
curl -sS --fail-with-body -H 'content-type: application/json' "$node/api/v1/topics" \
  -d '{"name":"visits","partitions":2,"configs":{"retention.ms":"3600000"}}'

# Produce records as JSON. The response gives their offsets and durability.
curl -sS --fail-with-body -H 'content-type: application/json' "$node/api/v1/topics/visits/records" \
  -d '{"records":[{"partition":0,"key":"ann","value":{"page":"/"}},{"partition":0,"key":"ben","value":{"page":"/help"}}]}'

# Produce arbitrary bytes as the value of one record.
curl -sS --fail-with-body -H 'content-type: application/octet-stream' \
  "$node/api/v1/topics/visits/records?partition=1&key=file" --data-binary @"$0"

# Read a partition from the beginning, an offset, or a time (@ followed by epoch milliseconds). `next` in the response is the
# offset to continue from.
curl -sS --fail-with-body "$node/api/v1/topics/visits/partitions/0/records?from=beginning&limit=10"
curl -sS --fail-with-body "$node/api/v1/topics/visits/partitions/0/records?from=1"
curl -sS --fail-with-body "$node/api/v1/topics/visits/partitions/0/records?from=@0&limit=1"

# Check the node's readiness, and describe the topic.
curl -sS --fail-with-body "$node/readyz"
curl -sS --fail-with-body "$node/api/v1/topics/visits"

# Delete the topic.
curl -sS --fail-with-body -X DELETE "$node/api/v1/topics/visits"

import { counter, gauge, histogram, latencyBounds, valuesOf } from '../metrics/probe.js';
import type { ErrorName } from '../model/errors.js';
import { endReasons, refuseCodes } from './kafka/ends.js';
import { refusalKinds } from './websocket/entrance.js';
import { requestNames } from './websocket/messages/names.js';

/** Where bytes are copied, in the order of a record's way. */
export const copyPlaces = ['kafka-receive', 'waiting', 'shard', 'frame', 'library', 'kafka-send'] as const;

/** Why batches are not stored; `other`: their topic could not be made, or the request makes no sense. */
export const refusalErrors = [
  'batch-too-large',
  'corrupt-batch',
  'invalid-batch',
  'invalid-timestamp',
  'unsupported-compression',
  'out-of-order-sequence',
  'producer-fenced',
  'no-transaction',
  'not-enough-replicas',
  'durability-unavailable',
  'unknown-topic',
  'unknown-partition',
  'invalid-topic',
  'stale-topic-id',
  'not-leader',
  'disk-full',
  'storage-failed',
  'unconfirmed',
  'overloaded',
  'shutting-down',
  'timed-out',
  'internal',
  'other',
] as const satisfies readonly (ErrorName | 'other')[];

/** What a gateway thread counts. */
export const gatewayProbe = {
  connections: gauge('gateway_connections', 'none', 'WebSocket connections that are open.'),
  connectionsOpened: counter('gateway_connections_opened', 'none', 'WebSocket connections that were taken.'),
  connectionsRefused: counter(
    'gateway_connections_refused',
    'none',
    'WebSocket connections and HTTP requests that were refused: for their Host, their Origin, what they speak, as too many, or as the system had no room. The log names each.',
    valuesOf('reason', refusalKinds),
  ),
  connectionsClosed: counter(
    'gateway_connections_closed',
    'none',
    'Connections that this side closed, by reason. memory: there was not enough for messages in parts or frames that are not whole.',
    valuesOf('reason', ['protocol', 'limit', 'idle', 'stalled', 'restart', 'memory']),
  ),
  requests: counter('gateway_requests', 'none', 'Requests that began, by kind.', valuesOf('request', requestNames)),
  requestsFailed: counter(
    'gateway_requests_failed',
    'none',
    'Requests of WebSocket clients that were answered with an error as a whole. What became of single batches: batches_refused.',
  ),
  batchesRefused: counter(
    'gateway_batches_refused',
    'none',
    'Batches that were not stored, of all clients, by the error that they were answered with; timed-out and unconfirmed: nobody knows whether they were. docs/generated/error-codes.md explains each.',
    valuesOf('error', refusalErrors),
  ),
  produceTime: histogram(
    'gateway_produce_time',
    'seconds',
    'From the arrival of a produce request to its answer, where something was stored or waited for in vain.',
    latencyBounds,
  ),
  copied: counter(
    'gateway_copied',
    'bytes',
    'Bytes copied for clients: batches to shards, to where they waited before that, into frames; frames by the WebSocket library, once for each socket; of Kafka clients what was cut by a chunk of receive memory, and what a socket did not take.',
    valuesOf('where', copyPlaces),
  ),
  kafkaCrossings: counter('gateway_kafka_crossings', 'none', 'Calls from JavaScript into the sockets of Kafka clients.'),
  kafkaReceived: counter('gateway_kafka_received', 'bytes', 'Bytes received from Kafka clients.'),
  kafkaSent: counter('gateway_kafka_sent', 'bytes', 'Bytes sent to Kafka clients.'),
  kafkaSentFromFiles: counter(
    'gateway_kafka_sent_from_files',
    'bytes',
    'Of the bytes sent to Kafka clients those that went from the page cache to the socket, unread.',
  ),
  kafkaSentOn: counter(
    'gateway_kafka_sent_on',
    'bytes',
    'Of those from files the bytes that went to sockets which had been full without a wake-up of JavaScript, answers’ own bytes among them.',
  ),
  kafkaFallback: gauge(
    'gateway_kafka_sockets_fallback',
    'none',
    '1 where sockets of Kafka clients use epoll because io_uring is not to be had; the log says why.',
  ),
  crossings: counter('gateway_crossings', 'none', 'Calls from JavaScript into the sockets of WebSocket clients.'),
  sentFromFiles: counter(
    'gateway_sent_from_files',
    'bytes',
    'Of the bytes sent to WebSocket clients those that went from the page cache to the socket, unread.',
  ),
  received: counter('gateway_received', 'bytes', 'Bytes of messages from clients.'),
  pushed: counter('gateway_pushed', 'bytes', 'Bytes of batches framed for live subscribers, each once for all of them.'),
  publishes: counter('gateway_publishes', 'none', 'Frames published to live subscribers, each once for all of them.'),
  deliveries: counter('gateway_deliveries', 'none', 'Frames that reached live subscribers.'),
  caughtUp: counter('gateway_caught_up', 'bytes', 'Bytes of batches that subscribers got by reading, behind the tail.'),
  subscriptions: gauge('gateway_subscriptions', 'none', 'Subscriptions that are open.'),
  unsent: gauge(
    'gateway_unsent',
    'bytes',
    'Bytes on their way to subscribers that may lie in buffers of sockets, unsent: together they are bounded.',
  ),
  stalled: gauge('gateway_stalled_connections', 'none', 'Connections that do not take what was sent to them.'),
  unreadSockets: gauge(
    'gateway_unread_sockets',
    'none',
    'Sockets that are full as their clients do not read what has arrived. Where more than 64 are full, those stand for all.',
  ),
  congestedSockets: gauge(
    'gateway_congested_sockets',
    'none',
    'Sockets that are full while the network has bytes of theirs under way; as above.',
  ),
  waitingCalls: gauge('gateway_waiting_calls', 'none', 'Calls that wait for room in a ring.'),
  waitingSize: gauge('gateway_waiting', 'bytes', 'Batches that wait for room in a ring.'),
  waitingFetches: gauge('gateway_waiting_fetches', 'none', 'Fetches that wait for bytes.'),
  httpRequests: counter(
    'gateway_http_requests',
    'none',
    'HTTP requests by class of status.',
    valuesOf('status', ['2xx', '3xx', '4xx', '5xx']),
  ),
  kafkaBurden: gauge(
    'gateway_kafka_burden',
    'bytes',
    'About what requests of Kafka clients and their answers take of memory, records left out.',
  ),
  kafkaPostponed: gauge(
    'gateway_kafka_postponed_connections',
    'none',
    'Connections of Kafka clients whose requests wait for that memory.',
  ),
  kafkaConnections: gauge('gateway_kafka_connections', 'none', 'Connections of Kafka clients that are open.'),
  kafkaOpened: counter('gateway_kafka_connections_opened', 'none', 'Connections of Kafka clients that were taken.'),
  kafkaRefused: counter(
    'gateway_kafka_connections_refused',
    'none',
    'Connections of Kafka clients that were refused: as more than connections-max, connections-per-address-max or the limit of open files allow, or as the system had no room. The log names each.',
    valuesOf('reason', refuseCodes),
  ),
  kafkaClosed: counter(
    'gateway_kafka_connections_closed',
    'none',
    'Connections of Kafka clients that ended, by reason. Of ends on this side: stalled (it took nothing while others waited for the memory), memory (its requests held most of it), protocol (what it asked is not understood here), refused (what it asked for no answer can tell), drained, and asked for all else.',
    valuesOf('reason', endReasons),
  ),
  kafkaRequests: counter('gateway_kafka_requests', 'none', 'Requests of Kafka clients.'),
  kafkaExpressRequests: counter(
    'gateway_kafka_express_requests',
    'none',
    'Of the requests of Kafka clients those that native code answered without JavaScript.',
  ),
  expressMessages: counter(
    'gateway_express_messages',
    'none',
    'Of the produce messages of WebSocket clients those that native code answered without JavaScript.',
  ),
  kafkaFetchSessions: gauge(
    'gateway_kafka_fetch_sessions',
    'none',
    'Kafka clients that need not name what they fetch each time.',
  ),
  kafkaFetchSessionsSize: gauge('gateway_kafka_fetch_sessions_held', 'bytes', 'Memory in which that is kept for them, about.'),
} as const;

import { counter, gauge, histogram, latencyBounds, valuesOf } from '@millrace/common/metrics/definitions';
import type { ErrorName } from '@millrace/protocol/errors';
import { quotaNames } from '@millrace/protocol/security/quotas';
import { auditStreams } from '../../model/security/audit.js';
import { loginMechanisms } from '../../model/security/login.js';
import { loginOutcomes } from '../../security/authenticator.js';
import { sessionEndReasons } from '../../security/sessions.js';
import { rejectionKinds } from '../http/admission.js';
import { closeReasons, rejectCodes } from '../kafka/close-reasons.js';
import { rateQuotas } from '../quotas/client-meter.js';
import { requestOutcomes } from '../requests/scheduler.js';
import { budgetNames } from '../requests/sender-budget.js';
import { recordEvents } from '../share/window.js';
import { requestNames } from '../websocket/messages/access-rules.js';

/** The places where bytes are copied, in the order in which a record passes through them. */
export const copySites = ['kafka-receive', 'waiting', 'shard', 'frame', 'library', 'kafka-send'] as const;

export const deniedResourceTypes = ['topic', 'group', 'cluster', 'transactional-id'] as const;

export const redirectTargets = ['follower', 'leader'] as const;

export const keyReadSources = ['known', 'searched'] as const;

export const proxyRoles = ['sent', 'served'] as const;
export const proxyDirections = ['sent', 'received'] as const;

/** Values of the `error` label for rejected batches. `other` covers failed topic auto-creation and invalid requests. */
export const rejectionErrors = [
  'batch-too-large',
  'corrupt-batch',
  'invalid-batch',
  'invalid-timestamp',
  'unsupported-compression',
  'out-of-order-sequence',
  'producer-fenced',
  'no-transaction',
  'transaction-abortable',
  'concurrent-transactions',
  'invalid-producer-id-mapping',
  'coordinator-not-available',
  'not-enough-replicas',
  'durability-unavailable',
  'unknown-topic',
  'unknown-partition',
  'invalid-topic',
  'read-only-topic',
  'conflict',
  'topic-authorization-failed',
  'transactional-id-authorization-failed',
  'stale-topic-id',
  'not-leader',
  'leader-not-available',
  'leader-changed',
  'not-enough-replicas-after-append',
  'disk-full',
  'storage-failed',
  'unconfirmed',
  'overloaded',
  'shutting-down',
  'timed-out',
  'internal',
  'other',
] as const satisfies readonly (ErrorName | 'other')[];

export const schemaVerdicts = ['accepted', 'invalid', 'unavailable'] as const;

/** Definitions of the metrics that each gateway thread records. */
export const gatewayMetricDefinitions = {
  connections: gauge('gateway_websocket_connections', 'Open WebSocket connections.'),
  connectionsOpened: counter('gateway_websocket_connections_opened', 'WebSocket connections accepted.'),
  connectionsRejected: counter(
    'gateway_websocket_connections_rejected',
    'WebSocket connections and HTTP requests rejected, by reason: Host or Origin not allowed, unsupported protocol, connection limit reached in total or for one address, system out of resources, TLS handshake failed or timed out, or evicted from a full pool of pending logins or of HTTP clients. Rejections are logged.',
    valuesOf('reason', rejectionKinds),
  ),
  connectionsClosed: counter(
    'gateway_websocket_connections_closed',
    'WebSocket connections closed by the server, by reason. The reason memory means that there was not enough memory for fragmented messages or partially received frames.',
    valuesOf('reason', ['protocol', 'limit', 'idle', 'stalled', 'restart', 'memory']),
  ),
  requests: counter(
    'gateway_websocket_requests',
    'WebSocket requests started, by type. Pings and credit that the native fast path handles are left out.',
    valuesOf('request', requestNames),
  ),
  requestsFailed: counter(
    'gateway_websocket_requests_failed',
    'WebSocket requests that failed as a whole. For errors on individual batches, see millrace_gateway_batches_rejected_total.',
  ),
  batchesRejected: counter(
    'gateway_batches_rejected',
    'Batches rejected over any protocol, by error. Batches that failed with timed-out or unconfirmed may still have been stored. docs/generated/error-codes.md explains each error.',
    valuesOf('error', rejectionErrors),
  ),
  schemaValidations: counter(
    'gateway_schema_validations',
    'Batches checked for registered schema IDs, by result. With unavailable, the schema registry did not respond and the producer retries.',
    valuesOf('result', schemaVerdicts),
  ),
  authorizationDenials: counter(
    'gateway_authorization_denials',
    'Actions denied over any protocol, by resource type. A request counts once for each resource that it is denied. Resources left out of a listing do not count.',
    valuesOf('resource_type', deniedResourceTypes),
  ),
  produceTime: histogram(
    'gateway_produce_duration_seconds',
    'Time from the arrival of a produce request to its response, for requests that stored data or timed out.',
    latencyBounds,
  ),
  copied: counter(
    'gateway_copied_bytes',
    'Bytes copied in user space, by location. kafka-receive: requests that cross a receive buffer boundary. waiting: batches queued for ring space. shard: batches sent to shards. frame: batches copied into frames. library: WebSocket bytes that a full socket did not accept. kafka-send: records of fetches that took the slow path, and response bytes that a full socket did not accept.',
    valuesOf('where', copySites),
  ),
  kafkaNativeCalls: counter(
    'gateway_kafka_native_calls',
    'Calls from JavaScript into the native socket layer for Kafka connections.',
  ),
  kafkaReceived: counter('gateway_kafka_received_bytes', 'Bytes received from Kafka clients.'),
  kafkaSent: counter('gateway_kafka_sent_bytes', 'Bytes sent to Kafka clients.'),
  kafkaZeroCopy: counter('gateway_kafka_zero_copy_bytes', 'Bytes sent to Kafka clients zero-copy, directly from the page cache.'),
  kafkaFallback: gauge(
    'gateway_kafka_epoll_fallback',
    '1 if Kafka sockets use epoll because io_uring is unavailable. The log gives the reason.',
  ),
  nativeCalls: counter(
    'gateway_websocket_native_calls',
    'Calls from JavaScript into the native socket layer for WebSocket connections.',
  ),
  zeroCopy: counter(
    'gateway_websocket_zero_copy_bytes',
    'Bytes sent to WebSocket clients zero-copy, directly from the page cache.',
  ),
  received: counter('gateway_websocket_received_bytes', 'Bytes of messages received from WebSocket clients.'),
  sent: counter('gateway_websocket_sent_bytes', 'Bytes sent to WebSocket clients, counted once per recipient.'),
  pushed: counter(
    'gateway_pushed_bytes',
    'Bytes of batches framed for live subscribers, counted once regardless of the number of subscribers.',
  ),
  publishes: counter(
    'gateway_publishes',
    'Frames published to live subscribers, counted once regardless of the number of subscribers.',
  ),
  deliveries: counter('gateway_deliveries', 'Frames delivered to live subscribers, counted once per subscriber.'),
  caughtUp: counter('gateway_catch_up_bytes', 'Bytes of batches sent to lagging subscribers by catch-up reads.'),
  filterScanned: counter(
    'gateway_filter_scanned_bytes',
    'Bytes of records decoded for filters, latest values, key lookups and searches.',
  ),
  keyReads: counter(
    'gateway_key_reads',
    'Keys of state topics that this node has looked up as their leader. It had to search the key index for those that it did not know; see --latest-values-memory.',
    valuesOf('source', keyReadSources),
  ),
  latestValues: gauge('gateway_latest_values_bytes', 'Memory of the rows in the views from which tables are served.'),
  completeViews: gauge('gateway_complete_views', 'Topics whose tables are served from memory.'),
  incompleteViews: gauge(
    'gateway_incomplete_views',
    'Topics that do not fit in --latest-values-memory, so that each of their tables reads the key index.',
  ),
  latestValuesEvicted: counter(
    'gateway_latest_values_evicted_bytes',
    'Rows that views have dropped to make room. Raise --latest-values-memory if this keeps growing.',
  ),
  subscriptions: gauge('gateway_subscriptions', 'Open subscriptions.'),
  unsent: gauge(
    'gateway_unsent_bytes',
    'Bytes for subscribers that may still be unsent in socket buffers. A shared budget bounds the total.',
  ),
  stalled: gauge('gateway_websocket_stalled_connections', 'WebSocket connections that are not reading the data sent to them.'),
  unreadSockets: gauge(
    'gateway_unread_sockets',
    'Sockets that are full because the client is not reading. If more than 64 sockets are full, this is estimated from a sample of 64.',
  ),
  congestedSockets: gauge(
    'gateway_congested_sockets',
    'Sockets that are full because their data is still in flight on the network. If more than 64 sockets are full, this is estimated from a sample of 64.',
  ),
  queuedAppends: gauge('gateway_queued_appends', 'Appends queued for space in a ring.'),
  waitingSize: gauge('gateway_queued_append_bytes', 'Bytes of batches queued for space in a ring.'),
  delayedFetches: gauge('gateway_delayed_fetches', 'Fetch requests waiting for data.'),
  httpRequests: counter(
    'gateway_http_requests',
    'HTTP requests, by status class.',
    valuesOf('status', ['2xx', '3xx', '4xx', '5xx']),
  ),
  kafkaRequestMemory: gauge(
    'gateway_kafka_request_memory_bytes',
    'Estimated memory held by in-flight Kafka requests and their responses, excluding record data.',
  ),
  kafkaMemoryBlocked: gauge(
    'gateway_kafka_memory_blocked_connections',
    'Kafka connections whose requests are waiting for request memory.',
  ),
  kafkaConnections: gauge('gateway_kafka_connections', 'Open Kafka connections.'),
  kafkaOpened: counter('gateway_kafka_connections_opened', 'Kafka connections accepted.'),
  proxyRequests: counter(
    'gateway_proxy_requests',
    'Requests for WebSocket and REST clients that crossed between nodes, by role. sent: to a leader on another node. served: as the leader, for another node.',
    valuesOf('role', proxyRoles),
  ),
  proxyBytes: counter(
    'gateway_proxy_bytes',
    'Bytes on the connections that carry WebSocket and REST requests between nodes, by direction.',
    valuesOf('direction', proxyDirections),
  ),
  proxyLost: counter(
    'gateway_proxy_connections_lost',
    'Connections to a leader on another node that ended or fell silent while requests or subscriptions used them.',
  ),
  fetchRedirects: counter(
    'gateway_kafka_fetch_redirects',
    "Partitions that Kafka consumers were told to fetch elsewhere. follower: this leader named a replica in the consumer's rack. leader: this follower could not serve the fetch.",
    valuesOf('to', redirectTargets),
  ),
  followerFetched: counter(
    'gateway_kafka_follower_fetch_bytes',
    'Bytes of batches that Kafka consumers fetched from followers on this node.',
  ),
  followerFeeds: gauge(
    'gateway_follower_feeds',
    "Partitions whose WebSocket subscribers are served from this node's follower instead of the leader, counted once per thread and isolation level.",
  ),
  sharePartitions: gauge(
    'gateway_share_partitions',
    'Partitions that share groups are consuming from this thread, counted once per group.',
  ),
  exceptions: counter(
    'gateway_internal_errors',
    'Share partitions and connections from other nodes that were closed because of a bug. The node log has the stack trace.',
  ),
  shareRecords: counter(
    'gateway_share_records',
    'Records of share groups, by event: acquired, accepted, rejected, released, expired (the lock timed out), discarded (released or expired at the delivery limit) and dead-lettered (written to a dead-letter topic).',
    valuesOf('event', recordEvents),
  ),
  deadLetterFailures: counter(
    'gateway_dead_letter_write_failures',
    'Failed attempts to write dead letters. They are retried, and their records stay unfinished meanwhile. The node log names the group and the reason.',
  ),
  kafkaRejected: counter(
    'gateway_kafka_connections_rejected',
    'Kafka connections rejected, by reason: connections-max, connections-per-address-max or the open file limit was reached, the system was out of resources, the TLS handshake failed or timed out, or a newer connection evicted it before its login. Rejections are logged.',
    valuesOf('reason', rejectCodes),
  ),
  kafkaClosed: counter(
    'gateway_kafka_connections_closed',
    'Kafka connections closed, by reason. Server-side reasons are stalled (not reading while other connections waited for memory), memory (its requests held the most memory), protocol (unsupported or malformed request), rejected (an error that no response can carry), drained (shutdown) and requested (any other reason).',
    valuesOf('reason', closeReasons),
  ),
  quotaThrottles: counter(
    'gateway_quota_throttles',
    'Times that a Kafka connection was muted, or that a WebSocket request or subscriber had to wait, by the quota that was exceeded.',
    valuesOf('quota', rateQuotas),
  ),
  quotaThrottleTime: counter('gateway_quota_throttle_seconds', 'Total length of those waits.', valuesOf('quota', rateQuotas)),
  quotaRejections: counter(
    'gateway_quota_rejections',
    'Connections closed, and REST or WebSocket requests rejected, by the quota that was exceeded.',
    valuesOf('quota', quotaNames),
  ),
  requestElements: counter('gateway_request_elements', 'List items decoded on the slow path, in all protocols.'),
  requestYields: counter('gateway_request_yields', 'Times that a request waited for the next turn of its data thread.'),
  requestsLimited: counter(
    'gateway_requests_limited',
    "Requests that exceeded request.elements.max, were delayed for their sender's earlier large requests, were rejected because their sender held too much memory, or failed with an exception. The log names the client.",
    valuesOf('reason', requestOutcomes),
  ),
  budgetFull: counter(
    'gateway_budget_full',
    'Times that a shared memory budget was full, so that its largest holder was closed or a request was refused. The log names the client.',
    valuesOf('budget', budgetNames),
  ),
  auditEvents: counter('gateway_audit_events', 'Events stored in the audit topic.', valuesOf('stream', auditStreams)),
  auditEventsDropped: counter(
    'gateway_audit_events_dropped',
    'Events that were not stored in the audit topic, because there were too many or it could not be written.',
    valuesOf('stream', auditStreams),
  ),
  logins: counter(
    'gateway_logins',
    'Attempts to log in, by mechanism and outcome. throttled means that login-failures-max was reached, and unavailable that the credentials could not be checked. HTTP requests count only if they fail.',
    loginMechanisms.flatMap((mechanism) => loginOutcomes.map((outcome) => ({ mechanism, outcome }))),
  ),
  sessionsEnded: counter(
    'gateway_sessions_ended',
    'Connections closed because their login ended, by reason.',
    valuesOf('reason', sessionEndReasons),
  ),
  keySetFailures: counter('gateway_jwks_load_failures', "Failed attempts to load the identity provider's keys."),
  kafkaRequests: counter('gateway_kafka_requests', 'Requests received from Kafka clients.'),
  threadMessages: counter(
    'gateway_thread_messages',
    'Batches, results and notifications that the fast path has sent to other data threads.',
  ),
  kafkaFastPathRequests: counter(
    'gateway_kafka_fast_path_requests',
    'Kafka requests handled on the native fast path, without JavaScript.',
  ),
  fastPathRequests: counter(
    'gateway_websocket_fast_path_requests',
    'WebSocket produce requests handled on the native fast path, without JavaScript.',
  ),
  kafkaFetchSessions: gauge('gateway_kafka_fetch_sessions', 'Incremental fetch sessions of Kafka clients.'),
  kafkaFetchSessionsSize: gauge(
    'gateway_kafka_fetch_session_memory_bytes',
    'Estimated memory held by incremental fetch sessions.',
  ),
} as const;

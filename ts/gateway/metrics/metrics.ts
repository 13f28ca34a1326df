import { type BoundMetrics, bindMetrics, type Counter, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { ResourceType } from '@millrace/protocol/security/acl';
import { quotaNames } from '@millrace/protocol/security/quotas';
import { type AuditStream, auditStreams } from '../../model/security/audit.js';
import { loginMechanisms } from '../../model/security/login.js';
import { type LoginCounts, loginOutcomes } from '../../security/authenticator.js';
import { sessionEndReasons } from '../../security/sessions.js';
import type { AuditCounts } from '../audit/audit-writer.js';
import { type Rejection, rejectionKinds } from '../http/admission.js';
import { closeReasons, rejectCodes } from '../kafka/close-reasons.js';
import type { FastPathCounters } from '../kafka/fast-path.js';
import type { KafkaServerMetrics, NetCounters } from '../kafka/server.js';
import type { ProduceCounts } from '../operations/produce.js';
import type { FollowerReadCounts } from '../partitions/follower-reads.js';
import type { ProxyCounts } from '../proxy/channel.js';
import { type QuotaCounts, rateQuotas } from '../quotas/client-meter.js';
import { type RequestCounts, requestOutcomes } from '../requests/scheduler.js';
import { budgetNames } from '../requests/sender-budget.js';
import { type CountRecords, recordEvents } from '../share/window.js';
import type { ConnectionCounts } from '../websocket/connection.js';
import { closeCodes } from '../websocket/frames.js';
import { type RequestName, requestNames } from '../websocket/messages/names.js';
import { closeCodeOf, tooBig } from '../websocket/session.js';
import {
  copySites,
  deniedResourceTypes,
  gatewayMetricDefinitions,
  proxyDirections,
  proxyRoles,
  redirectTargets,
  rejectionErrors,
  schemaVerdicts,
} from './definitions.js';

const requestIndex = new Map(requestNames.map((name, index) => [name, index]));
const reasons = gatewayMetricDefinitions.connectionsClosed.series.map(({ reason }) => reason);

const reasonOf: ReadonlyMap<number, string> = new Map([
  [closeCodeOf('idle'), 'idle'],
  [closeCodeOf('shutting-down'), 'restart'],
  [closeCodeOf('limit-exceeded'), 'limit'],
  [tooBig, 'limit'],
  [closeCodes.tryLater, 'memory'],
]);

/** Records this gateway's metrics in its shared-memory buffer. `gatewayMetricDefinitions` defines the metrics. */
export class GatewayMetrics implements ConnectionCounts {
  /** The first series of every metric. */
  readonly each: BoundMetrics<typeof gatewayMetricDefinitions>;
  readonly #writer: MetricsWriter;
  readonly #requests;
  readonly #closed;
  readonly opened;
  readonly rejected: (by: Rejection['by']) => void;
  readonly denied: (resourceType: ResourceType) => void;
  readonly schemaValidated: (verdict: (typeof schemaVerdicts)[number]) => void;
  readonly produce: ProduceCounts;
  readonly kafka: KafkaServerMetrics;
  readonly logins: LoginCounts;
  readonly quotas: QuotaCounts;
  readonly requestCosts: RequestCounts;
  readonly audit: AuditCounts;
  readonly proxy: ProxyCounts;
  readonly followerReads: FollowerReadCounts;
  readonly shareRecords: CountRecords;
  readonly deadLetterFailures: Counter;
  readonly exceptions: Counter;
  /** Bytes of fast-path messages already added to the `received` counter. */
  #lastFastPath: FastPathCounters | undefined;

  constructor(metricsBuffer: MetricsBuffer) {
    const writer = new MetricsWriter(metricsBuffer);
    this.#writer = writer;
    this.each = bindMetrics(metricsBuffer, gatewayMetricDefinitions);
    this.#requests = requestNames.map((_, index) => writer.counter('requests', index));
    this.#closed = reasons.map((_, index) => writer.counter('connectionsClosed', index));
    this.opened = writer.counter('connectionsOpened');
    this.rejected = labeledCounter(writer, 'connectionsRejected', rejectionKinds);
    this.denied = labeledCounter<ResourceType>(writer, 'authorizationDenials', deniedResourceTypes);
    this.schemaValidated = labeledCounter(writer, 'schemaValidations', schemaVerdicts);
    this.produce = { recordLatency: (ms) => this.each.produceTime.observe(ms / 1000), rejected: rejectionCounter(writer) };
    this.kafka = kafkaServerMetrics(writer);
    this.logins = loginCounts(writer);
    this.quotas = quotaCounts(writer);
    this.requestCosts = requestCounts(writer);
    this.audit = auditCounts(writer);
    this.proxy = proxyCounts(writer);
    const followerFetched = writer.counter('followerFetched');
    this.followerReads = {
      redirected: labeledCounter(writer, 'fetchRedirects', redirectTargets),
      fetched: (size) => followerFetched.add(size),
    };
    this.deadLetterFailures = writer.counter('deadLetterFailures');
    this.exceptions = writer.counter('exceptions');
    const shareRecords = recordEvents.map((_, index) => writer.counter('shareRecords', index));
    this.shareRecords = (event, count) => shareRecords[recordEvents.indexOf(event)]?.add(count);
  }

  received(size: number): void {
    this.each.received.add(size);
  }

  started(request: RequestName): void {
    this.#requests[requestIndex.get(request) ?? 0]?.add();
  }

  failed(): void {
    this.each.requestsFailed.add();
  }

  closed(code: number): void {
    this.#countClosed(reasonOf.get(code) ?? 'protocol');
  }

  stalled(count: number): void {
    for (let index = 0; index < count; index++) this.#countClosed('stalled');
  }

  http(status: number): void {
    this.#writer.counter('httpRequests', Math.min(3, Math.max(0, Math.floor(status / 100) - 2))).add();
  }

  /** Updates the copied-bytes counters from running totals since startup. */
  copied(totals: Readonly<Record<(typeof copySites)[number], number>>): void {
    for (const [index, site] of copySites.entries()) this.#writer.counter('copied', index).raiseTo(totals[site]);
  }

  /** Sets the full-socket gauges, summed over the Kafka and WebSocket listeners. An absent listener is `undefined`. */
  fullSockets(all: readonly (NetCounters | undefined)[]): void {
    const sum = (select: (counters: NetCounters) => number) =>
      all.reduce((total, counters) => total + (counters === undefined ? 0 : select(counters)), 0);
    this.each.unreadSockets.set(sum(({ unreadSockets }) => unreadSockets));
    this.each.congestedSockets.set(sum(({ fullSockets, unreadSockets }) => fullSockets - unreadSockets));
  }

  // A total can drop, because closed sockets no longer report their counts.
  sockets({ nativeCalls, fileSize, sentSize }: NetCounters): void {
    this.each.nativeCalls.raiseTo(nativeCalls);
    this.each.zeroCopy.raiseTo(fileSize);
    this.each.sent.raiseTo(sentSize);
  }

  kafkaSockets({ nativeCalls, receivedSize, sentSize, fileSize }: NetCounters, isFallback: boolean): void {
    this.each.kafkaNativeCalls.raiseTo(nativeCalls);
    this.each.kafkaReceived.raiseTo(receivedSize);
    this.each.kafkaSent.raiseTo(sentSize);
    this.each.kafkaZeroCopy.raiseTo(fileSize);
    this.each.kafkaFallback.set(isFallback ? 1 : 0);
  }

  /** Adds the fast path's counters. `times` covers the period since the previous call; the other values are running totals. */
  fastPath(counters: FastPathCounters): void {
    const { requests, messages, times } = counters;
    const increaseOf = (name: Exclude<keyof FastPathCounters, 'times'>) => counters[name] - (this.#lastFastPath?.[name] ?? 0);
    this.#writer.counter('proxyRequests', proxyRoles.indexOf('sent')).add(increaseOf('forwarded'));
    this.#writer.counter('proxyRequests', proxyRoles.indexOf('served')).add(increaseOf('served'));
    this.proxy.bytes('sent', increaseOf('forwardedSize'));
    this.proxy.bytes('received', increaseOf('servedSize'));
    const messagesCounter = this.each.fastPathRequests;
    this.#requests[requestIndex.get('produce') ?? 0]?.add(Math.max(0, messages - messagesCounter.value));
    messagesCounter.raiseTo(messages);
    this.each.received.add(increaseOf('messagesSize'));
    this.each.threadMessages.add(increaseOf('threadMessages'));
    this.#lastFastPath = counters;
    const counter = this.each.kafkaFastPathRequests;
    this.each.kafkaRequests.add(Math.max(0, requests - counter.value));
    counter.raiseTo(requests);
    this.each.produceTime.add(times);
  }

  #countClosed(reason: string): void {
    this.#closed[reasons.indexOf(reason)]?.add();
  }
}

/** Returns a function that increments the series for a label value. `values` must be in the order of the metric's series. */
function labeledCounter<Value>(
  writer: MetricsWriter,
  key: keyof typeof gatewayMetricDefinitions,
  values: readonly Value[],
): (value: Value) => void {
  const counters = new Map(values.map((value, index) => [value, writer.counter(key, index)]));
  return (value) => counters.get(value)?.add();
}

function rejectionCounter(writer: MetricsWriter): ProduceCounts['rejected'] {
  const count = labeledCounter(writer, 'batchesRejected', rejectionErrors);
  const known: ReadonlySet<string> = new Set(rejectionErrors);
  return (error) => count(known.has(error) ? (error as (typeof rejectionErrors)[number]) : 'other');
}

function loginCounts(writer: MetricsWriter): LoginCounts {
  return {
    login: (mechanism, outcome) =>
      writer.counter('logins', loginMechanisms.indexOf(mechanism) * loginOutcomes.length + loginOutcomes.indexOf(outcome)).add(),
    sessionEnded: labeledCounter(writer, 'sessionsEnded', sessionEndReasons),
    keySetFailed: () => writer.counter('keySetFailures').add(),
  };
}

function quotaCounts(writer: MetricsWriter): QuotaCounts {
  const countThrottle = labeledCounter(writer, 'quotaThrottles', rateQuotas);
  const times = new Map(rateQuotas.map((quota, index) => [quota, writer.counter('quotaThrottleTime', index)]));
  return {
    throttled: (quota, delayMs) => {
      countThrottle(quota);
      times.get(quota)?.add(delayMs / 1000);
    },
    rejected: labeledCounter(writer, 'quotaRejections', quotaNames),
  };
}

function requestCounts(writer: MetricsWriter): RequestCounts {
  const elements = writer.counter('requestElements');
  const yields = writer.counter('requestYields');
  return {
    decoded: (count) => elements.add(count),
    yielded: () => yields.add(),
    budgetFull: labeledCounter(writer, 'budgetFull', budgetNames),
    limited: labeledCounter(writer, 'requestsLimited', requestOutcomes),
  };
}

function auditCounts(writer: MetricsWriter): AuditCounts {
  const byStream = (key: 'auditEvents' | 'auditEventsDropped') => {
    const counters = new Map(auditStreams.map((stream, index) => [stream, writer.counter(key, index)]));
    return (stream: AuditStream, count: number) => counters.get(stream)?.add(count);
  };
  return { written: byStream('auditEvents'), dropped: byStream('auditEventsDropped') };
}

function proxyCounts(writer: MetricsWriter): ProxyCounts {
  const bytes = new Map(proxyDirections.map((direction, index) => [direction, writer.counter('proxyBytes', index)]));
  const lost = writer.counter('proxyLost');
  return {
    request: labeledCounter(writer, 'proxyRequests', proxyRoles),
    bytes: (direction, size) => bytes.get(direction)?.add(size),
    lost: () => lost.add(),
  };
}

function kafkaServerMetrics(writer: MetricsWriter): KafkaServerMetrics {
  const open = writer.gauge('kafkaConnections');
  const opened = writer.counter('kafkaOpened');
  const requests = writer.counter('kafkaRequests');
  const countClosed = labeledCounter(writer, 'kafkaClosed', closeReasons);
  let count = 0;
  return {
    opened: () => {
      opened.add();
      open.set(++count);
    },
    rejected: labeledCounter(writer, 'kafkaRejected', rejectCodes),
    closed: (reason) => {
      countClosed(reason);
      open.set(--count);
    },
    request: () => requests.add(),
  };
}

import { type BoundMetrics, bindMetrics, type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { ResourceType } from '@millrace/protocol/security/acl';
import { quotaNames } from '@millrace/protocol/security/quotas';
import { auditStreams } from '../../model/security/audit.js';
import { loginMechanisms } from '../../model/security/login.js';
import { type LoginCounts, loginOutcomes } from '../../security/authenticator.js';
import { sessionEndReasons } from '../../security/sessions.js';
import type { AuditCounts } from '../audit/audit-writer.js';
import { type Rejection, rejectionKinds } from '../http/admission.js';
import { closeReasons, rejectCodes } from '../kafka/close-reasons.js';
import type { FastPathCounters } from '../kafka/fast-path.js';
import type { KafkaServerMetrics } from '../kafka/server.js';
import type { ProduceCounts } from '../operations/produce.js';
import type { FollowerReadCounts } from '../partitions/follower-reads.js';
import type { ProxyCounts } from '../proxy/channel.js';
import { type QuotaCounts, rateQuotas } from '../quotas/client-meter.js';
import { type RequestCounts, requestOutcomes } from '../requests/scheduler.js';
import { budgetNames } from '../requests/sender-budget.js';
import { type CountRecords, recordEvents } from '../share/window.js';
import type { ConnectionCounts } from '../websocket/connection.js';
import { closeCodes } from '../websocket/frames.js';
import { type RequestName, requestNames } from '../websocket/messages/access-rules.js';
import { closeCodeOf, tooBig } from '../websocket/session.js';
import {
  copySites,
  deniedResourceTypes,
  gatewayMetricDefinitions,
  keyReadSources,
  proxyDirections,
  proxyRoles,
  redirectTargets,
  rejectionErrors,
  schemaVerdicts,
} from './definitions.js';

const reasons = gatewayMetricDefinitions.connectionsClosed.series.map(({ reason }) => reason);

const reasonOf: ReadonlyMap<number, string> = new Map([
  [closeCodeOf('idle'), 'idle'],
  [closeCodeOf('shutting-down'), 'restart'],
  [closeCodeOf('limit-exceeded'), 'limit'],
  [tooBig, 'limit'],
  [closeCodes.tryLater, 'memory'],
]);

type BoundGatewayMetrics = BoundMetrics<typeof gatewayMetricDefinitions>;

/** Increments a counter that has one label. `value` is the label's value, and `amount` defaults to 1. */
type Count<Value> = (value: Value, amount?: number) => void;

/** Records this gateway's metrics in its shared-memory buffer. `gatewayMetricDefinitions` defines the metrics. */
export class GatewayMetrics implements ConnectionCounts {
  /** The first series of every metric. */
  readonly each: BoundGatewayMetrics;
  readonly #writer: MetricsWriter;
  readonly #closed: Count<string>;
  readonly started: Count<RequestName>;
  readonly rejected: (by: Rejection['by']) => void;
  readonly denied: (resourceType: ResourceType) => void;
  readonly schemaValidated: (verdict: (typeof schemaVerdicts)[number]) => void;
  readonly keyRead: (source: (typeof keyReadSources)[number]) => void;
  readonly produce: ProduceCounts;
  readonly kafka: KafkaServerMetrics;
  readonly logins: LoginCounts;
  readonly quotas: QuotaCounts;
  readonly requestCosts: RequestCounts;
  readonly audit: AuditCounts;
  readonly proxy: ProxyCounts;
  readonly followerReads: FollowerReadCounts;
  readonly shareRecords: CountRecords;

  /** The fast path's totals that have been added to the counters. */
  #lastFastPath: FastPathCounters | undefined;

  constructor(metricsBuffer: MetricsBuffer) {
    const writer = new MetricsWriter(metricsBuffer);
    const each = bindMetrics(metricsBuffer, gatewayMetricDefinitions);
    this.#writer = writer;
    this.each = each;
    this.#closed = labeledCounter(writer, 'connectionsClosed', reasons);
    this.started = labeledCounter(writer, 'requests', requestNames);
    this.rejected = labeledCounter(writer, 'connectionsRejected', rejectionKinds);
    this.denied = labeledCounter<ResourceType>(writer, 'authorizationDenials', deniedResourceTypes);
    this.schemaValidated = labeledCounter(writer, 'schemaValidations', schemaVerdicts);
    this.keyRead = labeledCounter(writer, 'keyReads', keyReadSources);
    this.shareRecords = labeledCounter(writer, 'shareRecords', recordEvents);
    this.produce = { recordLatency: (ms) => each.produceTime.observe(ms / 1000), rejected: rejectionCounter(writer) };
    this.kafka = kafkaServerMetrics(writer, each);
    this.logins = loginCounts(writer);
    this.quotas = quotaCounts(writer);
    this.requestCosts = {
      decoded: (count) => each.requestElements.add(count),
      yielded: () => each.requestYields.add(),
      budgetFull: labeledCounter(writer, 'budgetFull', budgetNames),
      limited: labeledCounter(writer, 'requestsLimited', requestOutcomes),
    };
    this.audit = {
      written: labeledCounter(writer, 'auditEvents', auditStreams),
      dropped: labeledCounter(writer, 'auditEventsDropped', auditStreams),
    };
    this.proxy = {
      request: labeledCounter(writer, 'proxyRequests', proxyRoles),
      bytes: labeledCounter(writer, 'proxyBytes', proxyDirections),
      lost: () => each.proxyLost.add(),
    };
    this.followerReads = {
      redirected: labeledCounter(writer, 'fetchRedirects', redirectTargets),
      fetched: (size) => each.followerFetched.add(size),
    };
  }

  received(size: number): void {
    this.each.received.add(size);
  }

  failed(): void {
    this.each.requestsFailed.add();
  }

  closed(code: number): void {
    this.#closed(reasonOf.get(code) ?? 'protocol');
  }

  stalled(count: number): void {
    this.#closed('stalled', count);
  }

  http(status: number): void {
    this.#writer.counter('httpRequests', Math.min(3, Math.max(0, Math.floor(status / 100) - 2))).add();
  }

  /** Updates the copied-bytes counters from running totals since startup. */
  copied(totals: Readonly<Record<(typeof copySites)[number], number>>): void {
    for (const [index, site] of copySites.entries()) this.#writer.counter('copied', index).raiseTo(totals[site]);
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
    this.started('produce', Math.max(0, messages - messagesCounter.value));
    messagesCounter.raiseTo(messages);
    this.each.received.add(increaseOf('messagesSize'));
    this.each.followerFetched.add(increaseOf('followerFetchedSize'));
    this.each.threadMessages.add(increaseOf('threadMessages'));
    this.#lastFastPath = counters;
    const counter = this.each.kafkaFastPathRequests;
    this.each.kafkaRequests.add(Math.max(0, requests - counter.value));
    counter.raiseTo(requests);
    this.each.produceTime.add(times);
  }
}

/** `values` must be in the order of the metric's series. */
function labeledCounter<Value>(writer: MetricsWriter, key: keyof BoundGatewayMetrics, values: readonly Value[]): Count<Value> {
  const counters = new Map(values.map((value, index) => [value, writer.counter(key, index)]));
  return (value, amount) => counters.get(value)?.add(amount);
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
  const countTime = labeledCounter(writer, 'quotaThrottleTime', rateQuotas);
  return {
    throttled: (quota, delayMs) => {
      countThrottle(quota);
      countTime(quota, delayMs / 1000);
    },
    rejected: labeledCounter(writer, 'quotaRejections', quotaNames),
  };
}

function kafkaServerMetrics(writer: MetricsWriter, each: BoundGatewayMetrics): KafkaServerMetrics {
  const countClosed = labeledCounter(writer, 'kafkaClosed', closeReasons);
  let count = 0;
  return {
    opened: () => {
      each.kafkaOpened.add();
      each.kafkaConnections.set(++count);
    },
    rejected: labeledCounter(writer, 'kafkaRejected', rejectCodes),
    closed: (reason) => {
      countClosed(reason);
      each.kafkaConnections.set(--count);
    },
    request: () => each.kafkaRequests.add(),
  };
}

// Identifies the resource that currently limits the node's throughput, and reports it as a metric.

import { type MetricsBuffer, valuesIn } from '@millrace/common/metrics/buffer';
import { gauge, valuesOf } from '@millrace/common/metrics/definitions';
import type { Collected } from '@millrace/common/metrics/registry';
import { gatewayMetricDefinitions } from '../../gateway/metrics/definitions.js';
import { shardMetrics } from '../../shard/metrics.js';
import { threadMetrics } from '../threads/thread-metrics.js';
import { machineMetrics } from './machine-watch.js';

/** The resources that can be the bottleneck. */
const resources = ['cores', 'data-thread', 'disk', 'memory', 'network', 'clients'] as const;
export type LimitingResource = (typeof resources)[number];

/** Load indicators. Ratios cover the last few seconds, and counts are instantaneous. */
export type LoadIndicators = Readonly<ReturnType<typeof readIndicators>>;

/** Above this utilization, a resource already adds latency. */
const busyThreshold = 0.9;
/** Fraction of connections that must be affected. A single slow or dead client says nothing about the others. */
const connectionShareThreshold = 0.25;

/**
 * Checks cores first and then threads, because any other wait may be caused by them, and a thread that shares its core appears
 * busier than it is. Produced batches wait for the disk in *rings*, which are queues in shared memory. If those are full while
 * threads have spare time, the disk is not keeping up.
 */
export function limitingResource(indicators: LoadIndicators): LimitingResource | undefined {
  if (indicators.coresBusy >= busyThreshold) return 'cores';
  if (indicators.threadBusy >= busyThreshold) return 'data-thread';
  if (indicators.queuedAppends > 0) return 'disk';
  if (indicators.postponedConnections > 0) return 'memory';
  if (indicators.networkBusy >= busyThreshold) return 'network';
  if (isWaitingForJournal(indicators)) return 'disk';
  if (indicators.congestedShare >= connectionShareThreshold) return 'network';
  return indicators.unreadShare >= connectionShareThreshold ? 'clients' : undefined;
}

/**
 * Producers with few requests in flight never fill a ring. They wait for one journal write after another, and the threads
 * idle with them.
 */
function isWaitingForJournal({ journalBusy, threadBusy }: LoadIndicators): boolean {
  return journalBusy >= 0.5 && journalBusy > threadBusy;
}

export const limitMetric = gauge(
  'bottleneck',
  '1 for the resource that is currently the bottleneck, or all 0 if none is saturated. The resources are cores, data-thread, disk, memory, network and clients. The last means that many clients are not reading the data they requested.',
  valuesOf('resource', resources),
);

export function limitMetrics(metricsBuffers: readonly MetricsBuffer[]): readonly Collected[] {
  const limiting = limitingResource(readIndicators(metricsBuffers));
  return [
    {
      metric: limitMetric,
      samples: resources.map((resource) => ({ labels: { resource }, value: limiting === resource ? 1 : 0 })),
    },
  ];
}

function readIndicators(metricsBuffers: readonly MetricsBuffer[]) {
  const sum = (...keys: readonly (keyof typeof gatewayMetricDefinitions)[]) => {
    return keys.flatMap((key) => valuesIn(metricsBuffers, gatewayMetricDefinitions, key)).reduce((all, value) => all + value, 0);
  };
  const connections = Math.max(1, sum('connections', 'kafkaConnections'));
  const congested = sum('congestedSockets');
  // A stalled connection counts as unread unless its socket is known to be congested.
  const unread = Math.max(sum('unreadSockets'), sum('stalled') - congested);
  return {
    /** Utilization of all cores, by any process. */
    coresBusy: Math.max(0, ...valuesIn(metricsBuffers, machineMetrics, 'coresBusy')),
    /** Utilization of the busiest data thread. */
    threadBusy: Math.max(0, ...valuesIn(metricsBuffers, threadMetrics, 'busy')),
    /** Fraction of time in which the busiest journal had a write in flight. */
    journalBusy: Math.max(0, ...valuesIn(metricsBuffers, shardMetrics, 'journalBusy')),
    /** Utilization of the busiest network interface. */
    networkBusy: Math.max(0, ...valuesIn(metricsBuffers, machineMetrics, 'networkBusy')),
    /** Calls waiting for ring space, which shards free as journal and segment writes complete. */
    queuedAppends: sum('queuedAppends'),
    /** Kafka connections whose requests are waiting for memory. */
    postponedConnections: sum('kafkaMemoryBlocked'),
    /** Fraction of connections whose socket is full while data is still in flight on the network. */
    congestedShare: congested / connections,
    /** Fraction of connections whose socket is full because the client is not reading the data that it has received. */
    unreadShare: unread / connections,
  };
}

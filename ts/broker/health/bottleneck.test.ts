import { createMetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { expect, test } from 'vitest';
import { gatewayMetricDefinitions } from '../../gateway/metrics/definitions.js';
import { shardMetrics } from '../../shard/metrics.js';
import { threadMetrics } from '../threads/thread-metrics.js';
import { limitingResource, limitMetrics } from './bottleneck.js';
import { machineMetrics } from './machine-watch.js';

const idle = {
  coresBusy: 0.4,
  threadBusy: 0.4,
  journalBusy: 0.2,
  networkBusy: 0.1,
  queuedAppends: 0,
  postponedConnections: 0,
  congestedShare: 0,
  unreadShare: 0,
};

test.each([
  [{}, undefined],
  // A thread that shares its core appears busier than it is.
  [{ coresBusy: 0.95, threadBusy: 1 }, 'cores'],
  [{ threadBusy: 0.95 }, 'data-thread'],
  [{ queuedAppends: 3 }, 'disk'],
  // The ring is full because the thread has no time to drain it.
  [{ queuedAppends: 3, threadBusy: 1 }, 'data-thread'],
  [{ postponedConnections: 1 }, 'memory'],
  [{ networkBusy: 0.95 }, 'network'],
  [{ congestedShare: 0.3, unreadShare: 0.3 }, 'network'],
  // With one request in flight nothing fills up, yet everything waits for one journal write after another.
  [{ journalBusy: 0.7 }, 'disk'],
  [{ journalBusy: 0.7, threadBusy: 0.8 }, undefined],
  [{ unreadShare: 0.3 }, 'clients'],
  [{ unreadShare: 0.3, journalBusy: 0.7 }, 'disk'],
  [{ congestedShare: 0.3, journalBusy: 0.7 }, 'disk'],
  // Among many readers, one has lost power and another is on a slow link.
  [{ congestedShare: 0.05, unreadShare: 0.05 }, undefined],
])('%j: %s', (indicators, resource) => {
  expect(limitingResource({ ...idle, ...indicators })).toBe(resource);
});

test('uses the busiest thread and journal, and sums waiting work over all gateways', () => {
  const numbered = ['0', '1'];
  const threads = numbered.map((thread) => createMetricsBuffer(threadMetrics, { thread }));
  const gateways = numbered.map((gateway) => createMetricsBuffer(gatewayMetricDefinitions, { gateway }));
  const shards = numbered.map((shard) => createMetricsBuffer(shardMetrics, { shard }));
  const machine = createMetricsBuffer(machineMetrics);
  const metricsBuffers = [machine, ...threads, ...shards, ...gateways];
  const bottlenecks = () => {
    const samples = limitMetrics(metricsBuffers).flatMap(({ samples }) => [...samples].filter(({ value }) => value === 1));
    return samples.map(({ labels }) => labels['resource']);
  };
  const second = <P>([, metricsBuffer]: readonly P[]) => metricsBuffer as P;
  expect(bottlenecks()).toEqual([]);
  new MetricsWriter(second(gateways)).gauge('stalled').set(1);
  expect(bottlenecks()).toEqual(['clients']);
  new MetricsWriter(second(gateways)).gauge('kafkaConnections').set(20);
  expect(bottlenecks()).toEqual([]);
  new MetricsWriter(second(shards)).gauge('journalBusy').set(0.6);
  expect(bottlenecks()).toEqual(['disk']);
  new MetricsWriter(machine).gauge('networkBusy').set(1);
  expect(bottlenecks()).toEqual(['network']);
  new MetricsWriter(second(threads)).gauge('busy').set(0.99);
  expect(bottlenecks()).toEqual(['data-thread']);
  new MetricsWriter(machine).gauge('coresBusy').set(1);
  expect(bottlenecks()).toEqual(['cores']);
});

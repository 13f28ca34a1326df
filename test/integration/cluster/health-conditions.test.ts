// The conditions that take hours or another system to cause, with a manual clock. test/fault/disk/health.long.test.ts causes the
// others.

import { readFileSync } from 'node:fs';
import { createMetricsBuffer } from '@millrace/common/metrics/buffer';
import { storedSeries } from '@millrace/common/metrics/exposition';
import { expect, test } from 'vitest';
import { planMemory } from '../../../ts/broker/config/memory.js';
import { clusterConditions, nodeConditions } from '../../../ts/broker/health/conditions.js';
import { HealthVerdict } from '../../../ts/broker/health/verdict.js';
import type { NodeHealth } from '../../../ts/broker/threads/messages.js';
import { wire } from '../../../ts/broker/threads/wiring.js';
import { backupMetrics } from '../../../ts/services/backup/service/metrics.js';
import { mirrorMetrics } from '../../../ts/services/mirror/metrics.js';
import { registryMetrics } from '../../../ts/services/registry/metrics.js';
import { schedulerMetrics } from '../../../ts/services/scheduler/metrics.js';
import { tierMetrics } from '../../../ts/services/tiering/metrics.js';

const stepMs = 10_000;
const healthyNode = { isStarting: false, drives: [] } as unknown as NodeHealth;

function setUp() {
  const ofServices = [backupMetrics, mirrorMetrics, registryMetrics, schedulerMetrics, tierMetrics].map((each) =>
    createMetricsBuffer(each),
  );
  const metricsBuffers = wire(1, planMemory(64 << 20, 1, 1), ofServices).threads[0]?.metricsBuffers ?? [];
  let nowMs = 0;
  const memory = { residentSize: 100, heapSize: 10, limitSize: 1000, hostFreeShare: 0.5 };
  const verdict = new HealthVerdict({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs, after: () => () => undefined },
    facts: { nodeId: 1, autoCreateTopics: true },
    metricsBuffers,
    history: { forecasts: () => [], failedAtMs: () => undefined },
    stalledDrives: () => new Map(),
    memory: () => memory,
    ask: async () => undefined,
    onChange: () => undefined,
  });
  verdict.node = healthyNode;
  /** Returns the problems after this time. The node has no view, and so no controller. */
  const pass = (durationMs: number, onStep?: () => unknown) => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += stepMs) {
      onStep?.();
      verdict.check();
    }
    return verdict
      .check()
      ?.ofNode.map(({ alert, sinceMs }) => `${alert} since ${sinceMs}`)
      .filter((text) => !text.includes('NoController'));
  };
  const find = (name: string, label?: string) =>
    metricsBuffers
      .flatMap(storedSeries)
      .find(({ metric, labels }) => metric.name === name && (!label || Object.values(labels).includes(label)));
  return { verdict, pass, find, memory };
}

test.each<[string, string, number, string?]>([
  ['OfflinePartitions', 'coordinator_offline_partitions', 1],
  ['TransactionStuck', 'transaction_oldest_age_seconds', 1000],
  ['TransactionStuck', 'shard_oldest_transaction_age_seconds', 1000],
  ['BatchesRejected', 'gateway_batches_rejected', 1, 'batch-too-large'],
  ['RecordsDropped', 'dropped_record_files', 1],
  ['DamagedReplicas', 'damaged_replicas', 1],
  ['DeadLettersFailing', 'gateway_dead_letter_write_failures', 1],
  ['JobsPaused', 'scheduled_jobs_paused', 1],
  ['JobsPaused', 'scheduled_job_pauses', 1],
  ['IsrFlapping', 'shard_isr_shrinks', 1],
  ['JournalFull', 'shard_journal_used_ratio', 0.9],
  ['Busy', 'thread_busy_ratio', 1],
  ['StalledReaders', 'gateway_kafka_connections_closed', 1, 'stalled'],
  ['TieredStorageFailing', 'tier_errors', 1, 'cluster'],
  ['BucketStalled', 'backup_request_errors', 1, 'stalled'],
  ['TieredStorageBehind', 'tier_upload_lag_bytes', 2 ** 34],
  ['BackupOverdue', 'backup_age_seconds', 1],
  ['MirrorStopped', 'mirror_stopped_partitions', 1],
  ['MirrorFailing', 'mirror_failures', 1],
  ['UncleanablePartitions', 'cleaner_uncleanable_partitions', 1],
  ['OrphanedFiles', 'shard_orphaned_partitions', 1],
  ['SchemaRegistryNearlyFull', 'registry_used_bytes', 1],
  ['FailedLogins', 'gateway_logins', 11, 'failed'],
  ['AuditEventsDropped', 'gateway_audit_events_dropped', 1],
])('%s holds while %s shows it, and a single burst stays within its grace period', (name, metricName, value, label) => {
  const { pass, find } = setUp();
  const { metric, words } = find(metricName, label) ?? expect.unreachable();
  const graceMs = nodeConditions[name]?.graceMs ?? 0;
  const raise = () => words.fill(metric.kind === 'counter' ? (words[0] ?? 0) + value : value);
  const clear = () => metric.kind === 'counter' || words.fill(0);
  expect(pass(stepMs)).toEqual([]);
  expect(pass(graceMs + stepMs, raise)).toEqual([`Millrace${name} since ${stepMs}`]);
  expect(pass(1_200_000, clear)).toEqual([]);
  pass(stepMs, raise);
  for (let leftMs = graceMs; leftMs > 0; leftMs -= stepMs) expect(pass(stepMs, clear)).toEqual([]);
});

test.each<[string, object]>([
  ['CertificateExpiresSoon', { peerTls: { expiresAtMs: 13 * 86_400_000 } }],
  ['CertificateReloadFailed', { tls: { expiresAtMs: 15 * 86_400_000, hasReloadFailed: true } }],
  ['DiskFailed', { drives: [{ path: '/data', state: 'failed' }] }],
  ['QueueSkipping', { skipped: [{ group: 'g', topic: 't', reason: 'rejected', count: 1 }] }],
])("%s follows from the node's report", (name, report) => {
  const { verdict, pass } = setUp();
  verdict.node = { ...healthyNode, ...report };
  expect(pass(2 * stepMs)).toEqual([`Millrace${name} since 0`]);
});

test('the alert rules select exactly the conditions that exist', () => {
  const rules = readFileSync(new URL('../../../examples/alerts.yml', import.meta.url), 'utf8');
  const selected = [...rules.matchAll(/alert: Millrace(\w+)\n.*problem="\1"/g)].map(([, name]) => name);
  expect(selected.sort()).toEqual(Object.keys({ ...clusterConditions, ...nodeConditions }).sort());
});

test('a clock that no quorum can confirm, and a few routine rejections, are not problems', () => {
  const { verdict, pass, find } = setUp();
  const { words } = find('gateway_batches_rejected', 'not-leader') ?? expect.unreachable();
  verdict.node = { ...healthyNode, clocks: { nodeId: 1, isConfirmed: false, skewMs: 0, skewed: [] } };
  expect(pass(600_000, () => words.fill((words[0] ?? 0) + 1))).toEqual([]);
});

test.each([{ residentSize: 900 }, { hostFreeShare: 0.01 }])('memory is nearly full with %j', (change) => {
  const { pass, memory } = setUp();
  Object.assign(memory, change);
  expect(pass(60_000)).toEqual(['MillraceMemoryNearlyFull since 0']);
});

import { createMetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { expect, test } from 'vitest';
import { shardMetrics } from '../../shard/metrics.js';
import { threadMetrics } from '../threads/thread-metrics.js';
import { StallDetector } from './stall-detector.js';

function createFixture() {
  const threads = [0, 1].map((thread) => createMetricsBuffer(threadMetrics, { thread: String(thread) }));
  const shards = [0, 1].map((shard) => createMetricsBuffer(shardMetrics, { shard: String(shard) }));
  const wakes = threads.map((metricsBuffer) => new MetricsWriter(metricsBuffer).counter('wakes'));
  const commits = shards.map((metricsBuffer) => new MetricsWriter(metricsBuffer).counter('journalWrites'));
  const busy = shards.map((metricsBuffer) => new MetricsWriter(metricsBuffer).gauge('journalBusy'));
  let next = () => undefined as unknown;
  const clock = {
    monotonicMs: () => 0,
    wallMs: () => 0,
    after: (_: number, callback: () => void) => {
      next = callback;
      return () => undefined;
    },
  };
  const logged: unknown[] = [];
  const watch = new StallDetector(clock, [...threads, ...shards], { error: (fields: unknown) => logged.push(fields) } as never);
  watch.start();
  /** Runs `times` polls, waking the `running` threads before each one. Returns what was logged. */
  const poll = (times: number, running: readonly number[]) => {
    for (let time = 0; time < times; time++) {
      for (const thread of running) wakes[thread]?.add();
      next();
    }
    return logged.splice(0);
  };
  return { poll, commits, busy };
}

test('logs a stalled thread once, and again if it stalls after recovering', () => {
  const { poll } = createFixture();
  expect(poll(3, [0])).toEqual([]);
  expect(poll(20, [0])).toEqual([{ thread: 1 }]);
  expect(poll(1, [0, 1])).toEqual([]);
  expect(poll(20, [0])).toEqual([{ thread: 1 }]);
});

test('logs a stalled journal write, but not an idle or continuously writing shard', () => {
  const { poll, commits, busy } = createFixture();
  const all = [0, 1];
  busy[1]?.set(1);
  for (let time = 0; time < 10; time++) {
    commits[1]?.add();
    expect(poll(2, all)).toEqual([]);
  }
  expect(poll(20, all)).toEqual([{ shard: 1 }]);
});

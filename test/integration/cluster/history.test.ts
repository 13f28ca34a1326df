import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createMetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import { eventText } from '@millrace/protocol/admin/history';
import { expect, onTestFinished, test } from 'vitest';
import { NodeHistory } from '../../../ts/broker/history/node-history.js';
import { RotatingLog } from '../../../ts/broker/history/rotating-log.js';
import { deleteTopic } from '../../../ts/cluster/commands/alter-topic.js';
import { TestCluster } from '../../../ts/cluster/commands/cluster.fixture.js';
import { alterTopicDefaults } from '../../../ts/cluster/commands/topic-defaults.js';
import { gatewayMetricDefinitions } from '../../../ts/gateway/metrics/definitions.js';
import type { HistoryRequest } from '../../../ts/model/ports.js';
import type { TopicUsage } from '../../../ts/native/log.js';
import { count } from '../../../ts/rpc/schema.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

const [minuteMs, hourMs] = [60_000, 3_600_000];

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'history-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The histories of several nodes that share a clock and the metadata. The clock starts at a whole minute. */
class Nodes {
  readonly clock = new ManualClock();
  readonly cluster: TestCluster;
  readonly warnings: unknown[] = [];
  readonly drive = { state: 'online' as DriveState, headroomSize: 1e12 };
  readonly running = new Map<number, { readonly history: NodeHistory; readonly metrics: MetricsWriter }>();
  readonly #folder = newFolder();

  constructor(size: number) {
    this.clock.behindMs = this.clock.wallMs() % minuteMs;
    this.cluster = new TestCluster(size);
    let index = 0;
    this.cluster.onDelta = (delta) => {
      index += 1;
      for (const { history } of this.running.values()) history.onEntry(delta, index);
    };
    onTestFinished(async () => void (await Promise.all([...this.running.keys()].map((nodeId) => this.stop(nodeId)))));
  }

  static async start(size: number): Promise<Nodes> {
    const nodes = new Nodes(size);
    for (const nodeId of nodes.cluster.image.nodes.keys()) await nodes.start(nodeId);
    return nodes;
  }

  dataOf = (nodeId: number) => join(this.#folder, String(nodeId));

  async start(nodeId: number): Promise<void> {
    const [data, buffer] = [this.dataOf(nodeId), createMetricsBuffer(gatewayMetricDefinitions)];
    mkdirSync(data, { recursive: true });
    const history = new NodeHistory({
      nodeId,
      data,
      hasStoppedCleanly: false,
      clock: this.clock,
      log: { warn: (...line: unknown[]) => void this.warnings.push(line[1]) },
      metricsBuffers: [buffer],
      drives: () => [{ id: 7, path: data, shardsCount: 1, totalSize: 2e12, freeSize: 1e12, ...this.drive }],
      topicName: (topicId) => topicId,
      ownLags: ({ lags }) => lags,
      nodeIds: () => this.cluster.image.nodes.keys(),
      ask: async (otherId, query) => JSON.parse(JSON.stringify((await this.running.get(otherId)?.history.respond(query)) ?? {})),
    });
    this.running.set(nodeId, { history, metrics: new MetricsWriter(buffer) });
    await history.start();
  }

  /** A stop only waits for the writes that have begun, so it leaves the files as a kill would. */
  async stop(nodeId: number): Promise<void> {
    await this.running.get(nodeId)?.history.stop();
    this.running.delete(nodeId);
  }

  /** Lets time pass. Every five seconds, each node receives 1000 bytes per second times its ID, and `each` is called for it. */
  run(durationMs: number, each?: (history: NodeHistory, metrics: MetricsWriter, nodeId: number) => void): void {
    for (let ms = 0; ms < durationMs; ms += 5000) {
      for (const [nodeId, { history, metrics }] of this.running) {
        metrics.counter('kafkaReceived').add(5000 * nodeId);
        history.sampler.setGroupLags({ lags: [], omittedCount: 0 });
        each?.(history, metrics, nodeId);
      }
      this.clock.advance(5000);
    }
  }

  async describe(request: HistoryRequest, nodeId = 1) {
    const described = await this.running.get(nodeId)?.history.describe(request);
    if (!described?.ok) throw new Error(JSON.stringify(described));
    return described.value;
  }

  async rates(durationMs: number, points: number) {
    return (await this.describe({ durationMs, points })).points.map(({ receivedRate }) => receivedRate);
  }
}

test('a node that is down is a stated gap, and its figures return with it', async () => {
  const nodes = await Nodes.start(3);
  const startMs = nodes.clock.wallMs();
  nodes.run(90_000);
  await nodes.stop(3);
  nodes.run(90_000);
  const without = await nodes.describe({ durationMs: 3 * minuteMs, points: 3 });
  expect(without.points.map(({ receivedRate }) => receivedRate)).toEqual([3000, 3000, 3000]);
  // Node 3 may have coordinated a group that was far behind.
  expect(without.points.map(({ lagRecords }) => lagRecords)).toEqual([undefined, undefined, undefined]);
  expect(without.gaps).toEqual([{ nodeId: 3, reason: 'no-response', fromMs: startMs, toMs: startMs + 3 * minuteMs }]);
  await nodes.start(3);
  nodes.run(minuteMs);
  expect(await nodes.rates(4 * minuteMs, 4)).toEqual([6000, 4500, 3000, 6000]);
  const { gaps } = await nodes.describe({ durationMs: 4 * minuteMs });
  expect(gaps).toEqual([{ nodeId: 3, reason: 'no-figures', fromMs: startMs + 90_000, toMs: startMs + 180_000 }]);
});

test('an outage that is shorter than a step is stated', async () => {
  const nodes = await Nodes.start(1);
  nodes.run(minuteMs);
  await nodes.stop(1);
  nodes.run(minuteMs);
  await nodes.start(1);
  nodes.run(minuteMs);
  const { gaps } = await nodes.describe({ durationMs: 24 * hourMs, points: 1 });
  expect(gaps).toMatchObject([{ nodeId: 1, reason: 'partial-figures' }]);
});

test('a short burst of a topic that is otherwise too small to be kept counts for its share of the minute', async () => {
  const nodes = await Nodes.start(1);
  nodes.run(2 * minuteMs, (history) => {
    const seconds = nodes.clock.monotonicMs() / 1000;
    const steady = Array.from({ length: 500 }, (_, index) => ({ topicId: `steady-${index}`, appendedSize: seconds }));
    history.sampler.setUsage(nodes, [...steady, { topicId: 'bursty', appendedSize: seconds > 20 ? 60_000 : 0 }] as TopicUsage[]);
  });
  const { points } = await nodes.describe({ topic: 'bursty', durationMs: 2 * minuteMs, points: 2 });
  expect(points.map(({ appendedRate }) => appendedRate)).toEqual([1001, undefined]);
});

test('percentiles are those of all requests, and not an average over the nodes', async () => {
  const nodes = await Nodes.start(2);
  nodes.run(minuteMs, (_, metrics, nodeId) => {
    for (let index = 0; index < (nodeId === 1 ? 1000 : 1); index++)
      metrics.histogram('produceTime').observe(nodeId === 1 ? 0.001 : 4);
  });
  const p99 = async (node?: number) =>
    (await nodes.describe({ durationMs: minuteMs, points: 1, ...(node && { node }) })).points[0]?.produceP99Ms;
  expect(await p99()).toBeLessThanOrEqual(1);
  expect(await p99(2)).toBeGreaterThan(2000);
});

test('a failover of 5,000 partitions is one event, which a flood of config changes does not push out', async () => {
  const nodes = await Nodes.start(3);
  const { cluster } = nodes;
  cluster.create('wide', { partitions: 15_000, replicationFactor: 3 });
  cluster.create('lone', { partitions: 3, replicationFactor: 1 });
  await nodes.stop(3);
  cluster.fence(3);
  nodes.run(5000);
  cluster.commit(alterTopicDefaults(cluster.image, { set: { 'log.retention.ms': '987654' }, reset: [] }));
  const { events } = await nodes.describe({});
  expect(events.map(eventText)).toEqual([
    'node 3 failed over: 5000 partitions got a new leader, 1 partition went offline',
    'the settings of all nodes changed: log.retention.ms',
  ]);
  expect(JSON.stringify(events)).not.toContain('"987654"');
  cluster.commit(deleteTopic(cluster.image, { name: 'wide' }));
  for (let index = 1; index <= 600; index++)
    cluster.commit(alterTopicDefaults(cluster.image, { set: { 'log.retention.ms': String(index) }, reset: [] }));
  const flooded = await nodes.describe({});
  expect([flooded.events[0], flooded.events.length, flooded.eventsDroppedUntilMs]).toEqual([
    events[0],
    501,
    nodes.clock.wallMs(),
  ]);
});

test('of 10,000 topics and groups a sample keeps the largest and the watched, and the others are unknown', async () => {
  const nodes = await Nodes.start(1);
  const names = Array.from({ length: 10_000 }, (_, index) => `name-${index}`);
  const lags = names.map((group, records) => ({ group, topic: 't', isIdle: false, records, seconds: 1 }));
  const report = (history: NodeHistory) => {
    const seconds = nodes.clock.monotonicMs() / 1000;
    history.sampler.setGroupLags({ lags, omittedCount: 0 });
    history.sampler.setUsage(
      nodes,
      names.map((topicId, rate) => ({ topicId, appendedSize: rate * seconds }) as TopicUsage),
    );
  };
  const last = async (name: string) => [
    (await nodes.describe({ topic: name, durationMs: 5000 })).points.at(-1)?.appendedRate,
    (await nodes.describe({ group: name, durationMs: 5000 })).points.at(-1)?.lagRecords,
  ];
  nodes.run(10_000, report);
  expect([await last('name-9999'), await last('name-5')]).toEqual([
    [9999, 9999],
    [undefined, undefined],
  ]);
  nodes.run(5000, report);
  expect(await last('name-5')).toEqual([5, 5]);
  await nodes.stop(1);
  await nodes.start(1);
  const { points, worstGroup } = await nodes.describe({ durationMs: 5000 });
  expect([points[0]?.lagRecords, worstGroup]).toEqual([49_995_000, { groupId: 'name-9999', lagRecords: 9999 }]);
});

test('the lag is unknown, and not zero, while the coordinators load', async () => {
  const nodes = await Nodes.start(1);
  nodes.run(5000, (history) => history.sampler.setGroupLags({ lags: [], omittedCount: 0, isLoading: true }));
  const { points, gaps } = await nodes.describe({ durationMs: 5000 });
  expect([points.at(-1)?.lagRecords, gaps[0]?.reason]).toEqual([undefined, 'partial-lag']);
});

test('a lag that is not known for every group is stated', async () => {
  const nodes = await Nodes.start(1);
  const lags = [5, undefined].map((records, index) => ({
    group: 'g',
    topic: `t${index}`,
    isIdle: false,
    records,
    seconds: undefined,
  }));
  nodes.run(5000, (history) => history.sampler.setGroupLags({ lags, omittedCount: 0 }));
  expect((await nodes.describe({ durationMs: 5000 })).gaps).toMatchObject([{ nodeId: 1, reason: 'partial-lag' }]);
  expect((await nodes.describe({ durationMs: 5000, group: 'g' })).points).toEqual([{ timeMs: expect.any(Number) }]);
});

test('a whole day survives a restart, and gives the time until the drive is full', async () => {
  const nodes = await Nodes.start(1);
  nodes.run(25 * hourMs, () => {
    nodes.drive.headroomSize -= 5_000_000;
  });
  await nodes.stop(1);
  await nodes.start(1);
  // The period starts within a step of four minutes, so it touches 361 of them.
  const { points, gaps, drives } = await nodes.describe({ durationMs: 24 * hourMs });
  expect([points.length, gaps, new Set(points.map(({ receivedRate }) => receivedRate))]).toEqual([361, [], new Set([1000])]);
  expect(drives[0]?.fullInMs).toBe(nodes.drive.headroomSize / 1000);
});

test('a jump of the clock erases nothing and doubles nothing', async () => {
  const nodes = await Nodes.start(1);
  nodes.run(2 * minuteMs);
  nodes.clock.behindMs -= 1000 * hourMs;
  nodes.run(minuteMs);
  nodes.clock.behindMs += 1000 * hourMs + 2 * minuteMs;
  nodes.run(2 * minuteMs);
  expect(await nodes.rates(3 * minuteMs, 3)).toEqual([1000, 1000, 1000]);
  expect(await nodes.rates(3 * minuteMs, 6)).toEqual(Array(6).fill(1000));
});

test('a full drive gets no writes, and the samples are saved once it has room', async () => {
  const nodes = await Nodes.start(1);
  nodes.drive.state = 'full';
  nodes.run(minuteMs);
  await nodes.stop(1);
  expect(readdirSync(nodes.dataOf(1))).toEqual([]);
  await nodes.start(1);
  nodes.run(minuteMs);
  nodes.drive.state = 'online';
  nodes.run(minuteMs);
  await nodes.stop(1);
  await nodes.start(1);
  expect(await nodes.rates(3 * minuteMs, 3)).toEqual([undefined, 1000, 1000]);
});

test('damaged and torn lines are skipped, and files that cannot be written cost one warning', async () => {
  const nodes = await Nodes.start(1);
  const folder = join(nodes.dataOf(1), 'history');
  nodes.run(15_000);
  await nodes.stop(1);
  writeFileSync(
    join(folder, 'recent'),
    readFileSync(join(folder, 'recent'), 'utf8').replace('"receivedRate":1', '"receivedRate":9'),
  );
  appendFileSync(join(folder, 'recent'), '\n123 {"timeMs":');
  await nodes.start(1);
  nodes.run(5000);
  await nodes.stop(1);
  await nodes.start(1);
  expect(await nodes.rates(20_000, 4)).toEqual([undefined, 1000, 1000, 1000]);
  await nodes.stop(1);
  rmSync(folder, { recursive: true });
  writeFileSync(folder, 'not a folder');
  await nodes.start(1);
  nodes.warnings.length = 0;
  nodes.run(10_000);
  expect(await nodes.rates(10_000, 2)).toEqual([1000, 1000]);
  await nodes.stop(1);
  expect(nodes.warnings).toEqual([expect.stringContaining('could not write the history')]);
});

test('the files of a log hold its newest entries and at most twice as many, also across restarts', async () => {
  const path = join(newFolder(), 'log');
  const open = async () => {
    const log = new RotatingLog(path, count, { capacity: 5, lineSizeMax: 16 });
    await log.load();
    return log;
  };
  writeFileSync(path, 'x'.repeat(1000));
  for (let first = 0; first < 24; first += 3) {
    const log = await open();
    for (const entry of [first, first + 1, first + 2]) log.add(entry);
    while (log.hasUnsaved) await log.saveSome();
  }
  expect((await open()).entries).toEqual([19, 20, 21, 22, 23]);
  expect(statSync(path).size + statSync(`${path}.old`).size).toBeLessThanOrEqual(2 * 5 * 16);
});

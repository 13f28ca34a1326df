import { join } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import type { Result } from '@millrace/common/result';
import { isTopicId, type TopicId } from '@millrace/protocol/ids';
import { afterEach, expect, test } from 'vitest';
import { shardOf } from '../../../ts/cluster/assignments/shard-of.js';
import { ControlPlane } from '../../../ts/cluster/control-plane.js';
import { singleNodeEvents, singleNodeOptions } from '../../../ts/cluster/single-node.fixture.js';
import { View, type ViewChange } from '../../../ts/cluster/view.js';
import type { ShardAssignment } from '../../../ts/model/assignment.js';
import { DataDirectory, type DataDirectoryOptions, LogStore } from '../../../ts/native/log.js';
import type { Consensus } from '../../../ts/native/raft.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { millrace } from '../../support/log-command.js';
import { EventRecorder, opened, tickUntil } from '../../support/store.js';

function accepted<T>(result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value;
}

// Tests the control plane over the real metadata log and real stores, on one thread.

removeDirectoriesAfterwards();

const clock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

const runs = new Set<BrokerRun>();

afterEach(() => {
  for (const run of runs) run.kill();
});

/** One run of a broker without listeners: the controller, and a store per shard that applies its assignments. */
class BrokerRun {
  readonly directory: DataDirectory;
  readonly log: Consensus;
  readonly controlPlane: ControlPlane;
  readonly view = new View({ nodeId: 1, autoCreateTopics: true });
  readonly ready: Promise<void>;
  readonly stores: readonly LogStore[];
  readonly events = new EventRecorder();
  readonly #leaderEpochs = new Map<string, number>();
  #lastRequestId = 0;

  constructor(data: string, options: Partial<DataDirectoryOptions> = {}) {
    const shards = 2;
    this.directory = opened(
      DataDirectory.open({ data, shards, journalSize: 1 << 20, batchSizeMax: 1 << 20, clock, nodeId: 1, ...options }),
    );
    this.log = opened(this.directory.takeConsensus());
    this.stores = Array.from({ length: shards }, (_, shard) => opened(LogStore.open(this.directory.id, shard, clock)));
    runs.add(this);
    let onReady: () => void = () => undefined;
    this.ready = new Promise((resolve) => {
      onReady = resolve;
    });
    const startCount = this.directory.report.incarnation;
    this.controlPlane = new ControlPlane(
      singleNodeOptions({ log: this.log, clock, startCount, shardsCount: shards, partitions: 2 }),
      {
        onAssignment: (number, assignment) => setImmediate(() => this.#applyAssignment(number, assignment)),
        onRoles: ({ roles }) => {
          for (const { topicId, partition, leaderEpoch } of roles) this.#leaderEpochs.set(`${topicId}/${partition}`, leaderEpoch);
        },
        onView: (change) => setImmediate(() => this.#applyView(change)),
        onReady,
        ...singleNodeEvents,
        onRemoved: () => undefined,
        onFatal: (reason, message) => {
          throw new Error(`${reason}: ${message}`);
        },
      },
    );
    this.controlPlane.start();
  }

  #applyAssignment(number: number, { shard, host, remove }: ShardAssignment): void {
    const store = this.stores[shard];
    if (!runs.has(this) || store === undefined) return;
    const known = new Map(store.binding.partitions().map((state) => [`${state.topic}/${state.index}`, state]));
    const results = host.map(({ topicId, partition, settings }) => {
      const leaderEpoch = this.#leaderEpochs.get(`${topicId}/${partition}`) ?? -1;
      const found = known.get(`${topicId}/${partition}`);
      if (found !== undefined) expect(found.leaderEpoch).toBeLessThanOrEqual(leaderEpoch);
      const handle = found?.handle ?? this.#create(store, topicId, partition, settings);
      return { topicId, partition, handle };
    });
    for (const { topicId, partition } of remove) {
      const handle = known.get(`${topicId}/${partition}`)?.handle ?? -1;
      this.#lastRequestId += 1;
      expect(store.startOperation(handle, this.#lastRequestId, 'delete')).toBeUndefined();
    }
    tickUntil(store, this.events, () => store.binding.isIdle());
    this.controlPlane.assigned(number, shard, results);
  }

  #create(store: LogStore, topic: string, index: number, config: object): number {
    this.#lastRequestId += 1;
    const [handle = -1] = opened(store.createPartitions(this.#lastRequestId, [{ topic, index, config }]));
    return handle;
  }

  #applyView(change: ViewChange): void {
    this.view.apply(change);
    if (runs.has(this)) this.controlPlane.viewApplied(change.version);
  }

  /** Stops abruptly, like a kill, but within this process. */
  kill(): void {
    runs.delete(this);
    for (const store of this.stores) store.release();
    this.controlPlane.close();
    this.directory.close();
  }
}

async function created(run: BrokerRun, name: string, configs: Record<string, string> = {}): Promise<TopicId> {
  return accepted(await run.controlPlane.commands.createTopic({ name, configs }, false)).topicId;
}

test('topics, configs and partitions survive a restart, under new leader epochs', async () => {
  const data = join(await newDirectory(), 'data');
  const first = new BrokerRun(data);
  await first.ready;
  const id = await created(first, 'clicks', { durability: 'buffered', 'retention.ms': '5000' });
  await created(first, 'gone');
  accepted(await first.controlPlane.commands.addPartitions('clicks', 4, false));
  accepted(await first.controlPlane.commands.deleteTopic('gone'));
  const producer = accepted(await first.controlPlane.commands.allocateProducer());
  const { clusterId } = first.view;
  expect(clusterId).toMatch(/^[\w-]{22}$/);
  first.kill();

  const second = new BrokerRun(data);
  await second.ready;
  expect(second.directory.topics()).toMatchObject([
    { id, name: 'clicks', partitions: 4, settings: { durability: 'buffered', retentionMs: 5000 } },
  ]);
  expect(second.directory.report).toMatchObject({ incarnation: 2, quarantined: [] });
  expect(second.view.topic('clicks')).toMatchObject({
    topicId: id,
    partitions: Array.from({ length: 4 }, () => ({ leaderEpoch: 1 })),
  });
  expect(second.view.configsOf('clicks')).toEqual({ 'flush.messages': '9223372036854775807', 'retention.ms': '5000' });
  expect([second.view.topic('gone'), second.view.clusterId]).toEqual([undefined, clusterId]);
  expect(accepted(await second.controlPlane.commands.allocateProducer()).producerId).toBe(producer.producerId + 1000);
  second.kill();
  expect(millrace(['log', 'verify', data])).toMatchObject({ status: 0, stderr: '' });
});

test('shardOf agrees with native recovery', async () => {
  const directory = opened(
    DataDirectory.open({
      data: join(await newDirectory(), 'data'),
      shards: 7,
      journalSize: 1 << 20,
      batchSizeMax: 1 << 20,
      clock,
    }),
  );
  for (const digit of '0123456789abcdef') {
    const id = `${digit.repeat(31)}5`;
    if (!isTopicId(id)) throw new Error(id);
    for (const partition of [0, 1, 6, 4_294_967_295])
      expect(shardOf(id, partition, 7)).toBe(opened(directory.shardOf(id, partition)));
  }
  directory.close();
});

test('a data directory is bound to its node ID, and its metadata log has one owner', async () => {
  const data = join(await newDirectory(), 'data');
  const run = new BrokerRun(data, { nodeId: 1 });
  await run.ready;
  expect(run.directory.takeConsensus()).toMatchObject({ ok: false, error: { code: 'busy' } });
  run.kill();
  const other = DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 20, clock, nodeId: 2 });
  expect(other).toMatchObject({ ok: false, error: { code: 'wrong-setting', message: expect.stringContaining('node 1') } });
});

// RUSTSEC-2024-0437 is a stack overflow on such input. Decision 0169 relies on this test.
test('a Raft message of a million nested protobuf groups is rejected without overflowing the stack', async () => {
  const run = new BrokerRun(await newDirectory());
  await run.ready;
  const startOfUnknownGroup = Buffer.from([0xa3, 0x01]);
  expect(run.log.step(2, Buffer.alloc(2_000_000, startOfUnknownGroup))).toMatchObject({
    message: 'the message is not a valid Raft message',
  });
});

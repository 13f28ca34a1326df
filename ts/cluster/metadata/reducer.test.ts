import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { logDefaults, settingsOf } from '../../model/config/topic-settings.js';
import { assignAll, assignChanges } from '../assignments/diff.js';
import { allocateProducerIds } from '../commands/allocate-producer-ids.js';
import { addPartitions, alterTopic, deleteTopic } from '../commands/alter-topic.js';
import { nextStart } from '../commands/cluster.fixture.js';
import { createTopic } from '../commands/create-topic.js';
import type { ClusterDefaults, Decision } from '../commands/decision.js';
import { registerNode } from '../commands/register-node.js';
import { emptyImage, type Image, type PartitionImage, unplaced } from './image.js';
import { decodeRecords, encodeRecords, type MetadataRecord } from './records/record.js';
import { type Delta, reduce } from './reducer.js';
import { snapshotRecords } from './snapshot.js';

const defaults: ClusterDefaults = {
  partitions: 2,
  replicationFactor: 1,
  partitionsMax: 60,
};

const startNode = (image: Image, nodeId: number, startCount: number, settings = {}) =>
  registerNode(image, { ...nextStart(image, nodeId, settings), startCount });

type Step =
  | { readonly kind: 'create'; readonly name: string; readonly partitions: number | undefined }
  | { readonly kind: 'grow'; readonly name: string; readonly partitions: number }
  | { readonly kind: 'alter'; readonly name: string; readonly set: Record<string, string>; readonly reset: readonly string[] }
  | { readonly kind: 'delete'; readonly name: string }
  | { readonly kind: 'producer' }
  | { readonly kind: 'start'; readonly by: number };

const name = fc.constantFrom('a', 'b', 'c.d', 'c_d');
const configs = fc.constantFrom<Record<string, string>>(
  {},
  { durability: 'buffered' },
  { 'retention.ms': '5' },
  { 'retention.m': '5' },
);
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    kind: fc.constant('create' as const),
    name,
    partitions: fc.option(fc.integer({ min: -1, max: 30 }), { nil: undefined }),
  }),
  fc.record({ kind: fc.constant('grow' as const), name, partitions: fc.integer({ min: 0, max: 40 }) }),
  fc.record({ kind: fc.constant('alter' as const), name, set: configs, reset: fc.constantFrom([], ['flush.messages'], ['x']) }),
  fc.record({ kind: fc.constant('delete' as const), name }),
  fc.record({ kind: fc.constant('producer' as const) }),
  fc.record({ kind: fc.constant('start' as const), by: fc.integer({ min: 0, max: 3 }) }),
);

function decide(image: Image, step: Step, number: number): Decision<unknown> {
  const topicId = number.toString(16).padStart(32, '0') as TopicId;
  switch (step.kind) {
    case 'create':
      return createTopic(
        image,
        { name: step.name, configs: {}, topicId, ...(step.partitions === undefined ? {} : { partitions: step.partitions }) },
        defaults,
      );
    case 'grow':
      return addPartitions(image, step, defaults);
    case 'alter':
      return alterTopic(image, step);
    case 'delete':
      return deleteTopic(image, step);
    case 'producer':
      return allocateProducerIds(image, 1);
    case 'start':
      return startNode(image, 1, (image.nodes.get(1)?.startCount ?? 0) + step.by);
  }
}

function reduced(image: Image, records: readonly MetadataRecord[]): Delta {
  const result = reduce(image, records);
  expect(result.ok ? 'accepted' : result.error).toBe('accepted');
  if (!result.ok) throw new Error(result.error);
  return result.value;
}

/** Runs the steps. Returns every intermediate image, starting with the empty one, and the records between them. */
function history(steps: readonly Step[]): {
  readonly images: readonly Image[];
  readonly batches: readonly (readonly MetadataRecord[])[];
} {
  const images: Image[] = [emptyImage];
  const batches: (readonly MetadataRecord[])[] = [];
  for (const [number, step] of steps.entries()) {
    const image = images.at(-1) ?? emptyImage;
    const decision = decide(image, step, number);
    if (!decision.ok) continue;
    batches.push(decision.value.records);
    images.push(reduced(image, decision.value.records).after);
  }
  return { images, batches };
}

const steps = fc.array(step, { maxLength: 40 }).map((rest): readonly Step[] => [{ kind: 'start', by: 1 }, ...rest]);

test('the reducer accepts the records of every command, and image invariants hold', async () => {
  await fc.assert(
    fc.property(steps, (given) => {
      const { images } = history(given);
      for (const [at, image] of images.entries()) {
        const topics = [...image.topics.values()];
        expect(new Set(topics.map((topic) => topic.name)).size).toBe(topics.length);
        expect([...image.byName.values()].sort()).toEqual(topics.sort());
        expect(topics.some((topic) => image.deleted.has(topic.topicId))).toBe(false);
        expect(topics.reduce((sum, topic) => sum + topic.partitions.length, 0)).toBe(image.partitionsCount);
        expect(image.partitionsCount).toBeLessThanOrEqual(defaults.partitionsMax);
        for (const topic of topics) expect(topic.settings).toEqual(settingsOf(topic.configs, {}));
        const before = images[at - 1] ?? emptyImage;
        // Deleted topic IDs stay deleted, and producer IDs and leader epochs never decrease.
        for (const id of before.deleted.keys()) expect(image.deleted.has(id)).toBe(true);
        expect(image.producerIdsEnd).toBeGreaterThanOrEqual(before.producerIdsEnd);
        for (const topic of before.topics.values()) {
          const epochs = image.topics.get(topic.topicId)?.partitions.map(({ leaderEpoch }) => leaderEpoch) ?? [];
          for (const [index, epoch] of epochs.entries())
            expect(epoch).toBeGreaterThanOrEqual(topic.partitions[index]?.leaderEpoch ?? 0);
        }
      }
    }),
  );
});

test('a snapshot plus the later records yields the same image as the whole log', async () => {
  await fc.assert(
    fc.property(steps, fc.nat(40), (given, cut) => {
      const { images, batches } = history(given);
      const at = Math.min(cut, batches.length);
      const bytes = encodeRecords(snapshotRecords(images[at] ?? emptyImage));
      const read = decodeRecords(bytes);
      const rest = batches.slice(at).flat();
      const result = reduced(emptyImage, [...(read.ok ? read.value : []), ...rest]).after;
      expect(result).toEqual(images.at(-1));
    }),
  );
});

test('a node start gives all its partitions a leader epoch above those of the starts that the metadata missed', async () => {
  await fc.assert(
    fc.property(steps, (given) => {
      const image = history(given).images.at(-1) ?? emptyImage;
      const startCount = (image.nodes.get(1)?.startCount ?? 0) + 5;
      const started = startNode(image, 1, startCount);
      const after = reduced(image, started.ok ? started.value.records : []).after;
      for (const topic of after.topics.values()) {
        const before = image.topics.get(topic.topicId)?.partitions ?? [];
        expect(topic.partitions).toMatchObject(before.map(() => ({ leader: 1, leaderEpoch: startCount - 1 })));
      }
    }),
  );
});

test('incremental assignments add up to the full assignment at startup', async () => {
  await fc.assert(
    fc.property(steps, (given) => {
      const layout = { nodeId: 1, shardsCount: 3 };
      const hosted = new Map<string, unknown>();
      let image = emptyImage;
      for (const records of history(given).batches) {
        const { before, after, touched } = reduced(image, records);
        for (const { shard, host, remove } of assignChanges(before, after, touched, layout)) {
          for (const partition of host)
            hosted.set(`${partition.topicId}/${partition.partition}`, { shard, settings: partition.settings });
          for (const { topicId, partition } of remove) expect(hosted.delete(`${topicId}/${partition}`)).toBe(true);
        }
        image = after;
      }
      const all = assignAll(image, layout).flatMap(({ shard, host }) => host.map((partition) => ({ shard, ...partition })));
      expect(
        new Map(
          all.map((partition) => [
            `${partition.topicId}/${partition.partition}`,
            { shard: partition.shard, settings: partition.settings },
          ]),
        ),
      ).toEqual(hosted);
    }),
  );
});

const topicId = '1'.repeat(32) as TopicId;
const created: MetadataRecord = {
  type: 'topic-created',
  topicId,
  name: 'a',
  partitions: 2,
  settings: { ...logDefaults, durability: 'buffered' },
};

function changed(state: Partial<PartitionImage>): MetadataRecord {
  const led = { ...unplaced, replicas: [1, 2], isr: [1, 2], leader: 1, partitionEpoch: 1 };
  return { type: 'partitions-changed', topicId, changes: [{ partition: 0, state: { ...led, ...state } }] };
}

const registration = startNode(emptyImage, 1, 1);
const registered = registration.ok ? registration.value.records.filter((record) => record.type === 'node-registered') : [];

test.each<[string, readonly MetadataRecord[]]>([
  ['leader epoch 0 has two leaders', [created, changed({}), changed({ leader: 2, partitionEpoch: 2 })]],
  ['partition epoch 1 follows 1', [created, changed({}), changed({ isr: [1] })]],
  ['the replicas change', [created, changed({}), changed({ replicas: [1, 3], isr: [1], partitionEpoch: 2 })]],
  ['does not match the ISR', [created, changed({ isr: [2] })]],
  ['is not a replica', [created, changed({ elr: [3] })]],
  ['listed twice', [created, changed({ elr: [2] })]],
  ['registers with broker epoch 1 after 1', [...registered, ...registered]],
  [
    'not registered with broker epoch 2',
    [...registered, { type: 'node-state-changed', nodeId: 1, brokerEpoch: 2, state: 'fenced' }],
  ],
  ['invalid value', [{ type: 'topic-defaults-set', staticSettings: { 'log.retention.hours': 'x' }, dynamicSettings: {} }]],
  [
    'version decreases',
    [
      { type: 'metadata-version-set', version: 2 },
      { type: 'metadata-version-set', version: 1 },
    ],
  ],
  [
    'overlaps an earlier one',
    [
      { type: 'producer-ids-taken', nodeId: 1, end: 1000 },
      { type: 'producer-ids-taken', nodeId: 2, end: 1000 },
    ],
  ],
  ['used twice', [created, { ...created, name: 'b' }]],
  ['created twice', [created, { ...created, topicId: '2'.repeat(32) as TopicId }]],
  ['used twice', [created, { type: 'topic-deleted', topicId }, created]],
  ['does not exist', [{ type: 'topic-deleted', topicId }]],
  ['does not exist', [{ type: 'topic-grown', topicId, partitions: 3 }]],
  ['does not exist', [{ type: 'topic-configs-set', topicId, configs: {} }]],
  ['has no partition 2', [created, { type: 'partitions-changed', topicId, changes: [{ partition: 2, state: unplaced }] }]],
  ['decreases to 3', [created, changed({ leaderEpoch: 4 }), changed({ leaderEpoch: 3, partitionEpoch: 2 })]],
  ['invalid node ID 0', registered.map((record) => ({ ...record, node: { ...record.node, nodeId: 0 } }))],
  [
    'decreases from 6 to 5',
    [
      { type: 'producer-ids-taken', nodeId: 1, end: 6 },
      { type: 'producer-ids-taken', nodeId: 1, end: 5 },
    ],
  ],
  [
    'changes from x to y',
    [
      { type: 'cluster-named', clusterId: 'x' },
      { type: 'cluster-named', clusterId: 'y' },
    ],
  ],
  ['partitions', [{ ...created, partitions: 2 ** 32 - 1 }]],
])('rejects inconsistent records: %s', (reason, records) => {
  expect(reduce(emptyImage, records)).toEqual({ ok: false, error: expect.stringContaining(reason) });
});

test('only the 50,000 most recently deleted topics are remembered', () => {
  const idOf = (number: number) => String(number).padStart(32, '0') as TopicId;
  const deleted = new Map(Array.from({ length: 50_000 }, (_, index) => [idOf(index + 1), 't']));
  const topicId = idOf(50_001);
  const reduced = reduce({ ...emptyImage, deleted }, [
    { type: 'topic-created', topicId, name: 't', partitions: 0, settings: logDefaults },
    { type: 'topic-deleted', topicId },
  ]);
  expect([1, 2, 50_001].map((number) => reduced.ok && reduced.value.after.deleted.has(idOf(number)))).toEqual([
    false,
    true,
    true,
  ]);
});

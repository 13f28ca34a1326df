import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { logDefaults } from '../../../model/config/topic-settings.js';
import { unplaced } from '../image.js';
import { FieldWriter } from './fields.js';
import { kindNumbers } from './generated/schema.js';
import { decodeRecords, encodeRecords, type MetadataRecord } from './record.js';

const topicId = '000102030405060708090a0b0c0d0e0f' as TopicId;

const examples: { readonly [T in MetadataRecord['type']]: Extract<MetadataRecord, { type: T }> } = {
  'topic-created': { type: 'topic-created', topicId, name: 'clicks.é', partitions: 3, settings: logDefaults },
  'topic-grown': { type: 'topic-grown', topicId, partitions: 5 },
  'topic-configured': {
    type: 'topic-configured',
    topicId,
    settings: {
      durability: 'buffered',
      batchSizeMax: 1_048_588,
      segmentSizeMax: 2 ** 32 + 1,
      segmentAgeMaxMs: Number.MAX_SAFE_INTEGER,
      indexInterval: 4097,
      isLogAppendTime: true,
      validatesRecords: true,
      retentionMs: -1,
      retentionSize: 7,
    },
  },
  'topic-deleted': { type: 'topic-deleted', topicId },
  'topic-configs-set': {
    type: 'topic-configs-set',
    topicId,
    configs: { 'segment.ms': '5', 'flush.messages': '9223372036854775807' },
  },
  'node-started': { type: 'node-started', nodeId: 1, startCount: 12 },
  'producer-ids-taken': { type: 'producer-ids-taken', nodeId: 1, end: 3000 },
  'cluster-named': { type: 'cluster-named', clusterId: 'AAECAwQFBgcICQoLDA0ODw' },
  'node-registered': {
    type: 'node-registered',
    node: {
      nodeId: 2,
      brokerEpoch: 7,
      state: 'active',
      directoryId: 'directory',
      formerDirectoryIds: ['former'],
      memberId: 2 ** 40,
      runId: 'run',
      startCount: 3,
      shardsCount: 4,
      metadataVersions: { min: 1, max: 2 },
      version: '1.2.3',
      rack: undefined,
      peer: 'b:9093',
      gateway: 'b:9080',
      kafka: ['b:9092', 'c:9092'],
      settings: { 'log.retention.hours': '5' },
    },
  },
  'node-state-changed': { type: 'node-state-changed', nodeId: 2, brokerEpoch: 7, state: 'fenced' },
  'node-departure-set': { type: 'node-departure-set', nodeId: 2, departure: 'removing', throttle: 2 ** 33 },
  'node-disk-changed': { type: 'node-disk-changed', nodeId: 2, isFull: true },
  'node-links-set': { type: 'node-links-set', nodeId: 2, failingLinks: [{ to: 3, dropsLargePackets: true }] },
  'node-removed': { type: 'node-removed', nodeId: 2, brokerEpoch: 7 },
  'recovery-set': {
    type: 'recovery-set',
    recovery: { producerIdsStart: 2 ** 32, formerClusterIds: ['old'], replicationFactors: [{ topicId, factor: 3 }] },
  },
  'voters-chosen': { type: 'voters-chosen', choice: { count: 3, nodeIds: [1, 4, 7] } },
  'partitions-changed': {
    type: 'partitions-changed',
    topicId,
    changes: [
      {
        partition: 128,
        state: {
          replicas: [1, 2, 3, 4, 2 ** 31 - 1],
          isr: [1],
          elr: [2],
          lastKnownElr: [3],
          failed: [4],
          emptied: [2 ** 31 - 1],
          leader: 1,
          leaderEpoch: 127,
          partitionEpoch: 16_384,
          uncleanEpoch: 5,
        },
      },
      { partition: 1, state: { ...unplaced, replicas: [2, 1], reassignment: { original: [1], target: [2], throttle: 2 ** 33 } } },
      { partition: 2, state: { ...unplaced, replicas: [1, 2], reassignment: { original: [1], target: [1, 2] } } },
      { partition: 0, state: unplaced },
    ],
  },
  'node-configs-set': { type: 'node-configs-set', nodeId: 2, configs: { 'leader.replication.throttled.rate': '5' } },
  'replica-shards-set': { type: 'replica-shards-set', topicId, partition: 3, shards: { 2: 7 } },
  'topic-defaults-set': {
    type: 'topic-defaults-set',
    staticSettings: { 'log.retention.hours': '5' },
    dynamicSettings: { 'min.insync.replicas': '3' },
  },
  'metadata-version-set': { type: 'metadata-version-set', version: 1 },
  'rebalance-set': { type: 'rebalance-set', limits: { movesPerNodeMax: 4, throttle: 2 ** 32 + 1 } },
  'topic-changed': { type: 'topic-changed', topicId, isReadByKey: true, bufferedUntilEpoch: 7 },
  'group-configs-set': { type: 'group-configs-set', groupId: 'billing', configs: { 'share.auto.offset.reset': 'earliest' } },
  'security-entry-set': { type: 'security-entry-set', table: 'users', key: 'alice', value: '{}' },
  'node-drives-set': {
    type: 'node-drives-set',
    nodeId: 2,
    drives: [{ id: 7, path: '/mnt/a', state: 'full', shardsCount: 3, totalSize: 2 ** 40, freeSize: 5, isDraining: true }],
  },
  'replica-drives-set': {
    type: 'replica-drives-set',
    topicId,
    changes: [
      { partition: 1, nodeId: 2, drive: 7 },
      { partition: 3, nodeId: 2, drive: 7, target: 8 },
    ],
  },
};

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

/** Encodes and decodes the records. The order of map entries is not preserved. */
function decoded(records: readonly MetadataRecord[]): readonly MetadataRecord[] {
  const result = decodeRecords(encodeRecords(records));
  expect(result).toMatchObject({ ok: true });
  return result.ok ? result.value : [];
}

// These bytes exist on users' disks, so if this test fails, fix the code and not the golden file. The Rust tests read the
// same file.
test('the encoding of every record kind matches the golden file', async () => {
  const lines = Object.entries(examples).map(([name, record]) => `${name} ${hex(encodeRecords([record]))}\n`);
  await expect(lines.join('')).toMatchFileSnapshot('../../../../test/fixtures/metadata-records.txt');
});

test('a sequence of records round-trips', () => {
  expect(decoded(Object.values(examples))).toEqual(Object.values(examples));
  expect(decoded([])).toEqual([]);
});

test('reports an unknown kind as a newer version, and a wrong record length as corruption', () => {
  const whole = encodeRecords(Object.values(examples));
  const unknown = Uint8Array.from([77, 0, 0, 0, 0, 0]);
  expect(decodeRecords(unknown)).toMatchObject({
    ok: false,
    error: { reason: 'newer', message: expect.stringContaining('kind 77') },
  });
  const longer = Uint8Array.from([4, 0, 17, 0, 0, 0, ...new Uint8Array(17)]);
  expect(decodeRecords(longer)).toMatchObject({ ok: false, error: { reason: 'corrupt' } });
  expect(decodeRecords(whole.subarray(0, -1))).toMatchObject({ ok: false, error: { reason: 'corrupt' } });
});

function decodeMessage(type: keyof typeof kindNumbers, bytes: readonly number[]) {
  const fields = new FieldWriter().u16(kindNumbers[type]).u32(bytes.length).raw(Uint8Array.from(bytes));
  return decodeRecords(fields.bytes);
}

test.each<[string, keyof typeof kindNumbers, readonly number[], string]>([
  ['an unknown field', 'node-started', [0x08, 1, 0x18, 1], 'newer'],
  ['an unknown field in a nested message', 'voters-chosen', [0x0a, 2, 0x18, 1], 'newer'],
  ['an unknown enum value', 'node-state-changed', [0x18, 9], 'newer'],
  ['a missing message', 'voters-chosen', [], 'corrupt'],
  ['a missing topic ID', 'topic-changed', [], 'corrupt'],
  ['a short topic ID', 'topic-changed', [0x0a, 1, 7], 'corrupt'],
  ['a string that is not UTF-8', 'cluster-named', [0x0a, 1, 0xff], 'corrupt'],
  ['a list that is longer than its record', 'voters-chosen', [0x0a, 7, 0x12, 0xff, 0xff, 0xff, 0xff, 0x0f, 1], 'corrupt'],
  ['the integer 2^53', 'producer-ids-taken', [0x10, ...Array(7).fill(0x80), 0x10], 'corrupt'],
])('rejects a record with %s', (_, type, bytes, reason) => {
  expect(decodeMessage(type, bytes)).toMatchObject({ ok: false, error: { reason } });
});

test('a 64-bit field keeps every safe integer, and no field accepts a number that it would change', async () => {
  const taken = (end: number, nodeId = 1): readonly MetadataRecord[] => [{ type: 'producer-ids-taken', nodeId, end }];
  const roundTrips = (end: number) => void expect(decoded(taken(end))).toEqual(taken(end));
  await fc.assert(fc.property(fc.maxSafeNat(), roundTrips), { examples: [[Number.MAX_SAFE_INTEGER]] });
  for (const records of [taken(2 ** 53), taken(-1), taken(0.5), taken(1, 2 ** 32)])
    expect(() => encodeRecords(records)).toThrow('is not an integer from 0 to');
});

test('an optional field tells an empty value from an absent one', () => {
  const entry = { type: 'security-entry-set', table: 'acls', key: '' } as const;
  expect(decoded([entry, { ...entry, value: '' }])).toStrictEqual([entry, { ...entry, value: '' }]);
});

test('strings and map keys keep a byte order mark and the name __proto__', () => {
  const configs = Object.fromEntries([['__proto__', '\ufeffé']]);
  const records = [{ type: 'group-configs-set', groupId: '\ufeffg', configs } as const];
  expect(JSON.stringify(decoded(records))).toBe(JSON.stringify(records));
});

test('arbitrary bytes decode to records or an error, and never throw', async () => {
  const seeds = Object.values(examples).map((record) => encodeRecords([record]));
  const mutated = fc
    .tuple(fc.constantFrom(...seeds), fc.array(fc.tuple(fc.nat(200), fc.nat(255)), { maxLength: 4 }))
    .map(([seed, changes]) => {
      const bytes = Uint8Array.from(seed);
      for (const [at, value] of changes) bytes[at % bytes.length] = value;
      return bytes;
    });
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array({ maxLength: 200 }), mutated), (bytes) => {
      const first = decodeRecords(bytes);
      if (first.ok) expect(decodeRecords(encodeRecords(first.value))).toEqual(first);
    }),
    { numRuns: 2000 },
  );
});

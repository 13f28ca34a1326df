import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { createAcls, deleteAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { describeCluster } from '@millrace/protocol/kafka/schema/cluster';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { createTopics, deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { describeProducers } from '@millrace/protocol/kafka/schema/transaction-admin';
import { initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaHarness, versionsOf } from '../../support/kafka/harness.js';
import { batchOf } from '../../support/store.js';

removeDirectoriesAfterwards();

let data = '';
let harness: KafkaHarness;
beforeAll(async () => {
  data = join(await newDirectory(), 'data');
  harness = await KafkaHarness.open(data);
});
afterAll(() => harness.close());

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

async function create(name: string, configs: Readonly<Record<string, string>> = {}) {
  const pairs = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  const request = { name, numPartitions: 2, replicationFactor: 1, assignments: [], configs: pairs };
  const { topics } = await harness.request(createTopics, 7, { topics: [request] });
  expect(topics).toMatchObject([{ errorCode: 0 }]);
}

function append(topic: string, values: readonly string[], partition = 0, producer?: BatchProducer): Promise<void> {
  return new Promise((resolve, reject) => {
    const entries = [{ topic, partition, batch: producedBatch(values, producer) }];
    harness.operations.produce.start(
      { acks: 'all', timeoutMs: 10_000, minDurability: undefined, createsTopics: true, entries },
      ([result]) => {
        if (result?.ok) resolve();
        else reject(new Error(JSON.stringify(result)));
      },
    );
  });
}

interface BatchProducer {
  readonly producerId: number | bigint;
  readonly producerEpoch: number;
  readonly baseSequence: number;
}

function producedBatch(values: readonly string[], producer: BatchProducer | undefined): Uint8Array {
  const batch = batchOf(values);
  if (producer === undefined) return batch;
  const view = new DataView(batch.buffer);
  view.setBigInt64(layout.producerId, BigInt(producer.producerId));
  view.setInt16(layout.producerEpoch, producer.producerEpoch);
  view.setInt32(layout.baseSequence, producer.baseSequence);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

async function remove(topic: string, offset: number, version = 2, partitionIndex = 0) {
  const { topics } = await harness.request(deleteRecords, version, {
    topics: [{ name: topic, partitions: [{ partitionIndex, offset }] }],
    timeoutMs: 1000,
  });
  expect(topics[0]?.name).toBe(topic);
  const { lowWatermark, errorCode } = topics[0]?.partitions[0] ?? {};
  return [errorCode, lowWatermark];
}

test('DeleteRecords advances the log start in every version, and it persists across a restart', async () => {
  await create('shortened');
  for (let count = 0; count < 10; count += 1) await append('shortened', ['a']);
  for (const version of versionsOf(deleteRecords))
    expect(await remove('shortened', version + 1, version)).toEqual([0, version + 1]);
  // The log start never moves back.
  expect(await remove('shortened', 1)).toEqual([0, 3]);
  expect(await remove('shortened', 11)).toEqual([code('OFFSET_OUT_OF_RANGE'), -1]);
  expect(await remove('shortened', -2)).toEqual([code('OFFSET_OUT_OF_RANGE'), -1]);
  expect(await remove('shortened', Number.MAX_SAFE_INTEGER)).toEqual([code('OFFSET_OUT_OF_RANGE'), -1]);
  expect(await remove('shortened', 7)).toEqual([0, 7]);
  harness.close();
  harness = await KafkaHarness.open(data);
  expect(await remove('shortened', 0)).toEqual([0, 7]);
  expect(await remove('shortened', -1)).toEqual([0, 10]);
  await append('shortened', ['b']);
  expect(await remove('shortened', -1)).toEqual([0, 11]);
});

test('concurrent DeleteRecords requests on one partition all succeed', async () => {
  await create('crowded');
  for (let count = 0; count < 20; count += 1) await append('crowded', ['a']);
  const results = await Promise.all(Array.from({ length: 20 }, (_, index) => remove('crowded', index + 1)));
  for (const [index, [errorCode, lowWatermark = 0]] of results.entries()) {
    expect(errorCode).toBe(0);
    expect(lowWatermark).toBeGreaterThan(index);
  }
  expect(await remove('crowded', 0)).toEqual([0, 20]);
});

test('DeleteRecords and a concurrent durability change both succeed', async () => {
  await create('busy');
  await append('busy', ['a', 'b', 'c']);
  const change = { set: { durability: 'buffered' }, reset: [] };
  const results = Array.from({ length: 3 }, (_, index) => remove('busy', index + 1));
  const altered = await harness.operations.commands.alterTopic('busy', change, false);
  expect(altered.ok).toBe(true);
  expect((await Promise.all(results)).map(([errorCode]) => errorCode)).toEqual([0, 0, 0]);
  await append('busy', ['d']);
  expect(harness.operations.routing.topic('busy')?.durability).toBe('buffered');
});

test('DeleteRecords rejects compact-only topics and unknown partitions', async () => {
  await create('compacted', { 'cleanup.policy': 'compact' });
  await create('both', { 'cleanup.policy': 'compact,delete' });
  await create('neither', { 'cleanup.policy': '' });
  expect(await remove('compacted', 0)).toEqual([code('POLICY_VIOLATION'), -1]);
  expect(await remove('both', 0)).toEqual([0, 0]);
  expect(await remove('neither', 0)).toEqual([0, 0]);
  expect(await remove('absent', 0)).toEqual([code('UNKNOWN_TOPIC_OR_PARTITION'), -1]);
  expect(await remove('both', 0, 2, 2)).toEqual([code('UNKNOWN_TOPIC_OR_PARTITION'), -1]);
});

test('InitProducerId returns a unique id in every version, even when given an old one', async () => {
  const ids = new Set<number>();
  for (const version of versionsOf(initProducerId)) {
    const response = await harness.request(initProducerId, version, { transactionalId: null, transactionTimeoutMs: 0 });
    expect(response).toMatchObject({ errorCode: 0, producerEpoch: 0 });
    ids.add(response.producerId);
  }
  const [producerId = 0] = ids;
  const again = { transactionalId: null, transactionTimeoutMs: 0, producerId, producerEpoch: 3 };
  ids.add((await harness.request(initProducerId, 4, again)).producerId);
  expect(ids.size).toBe(7);
});

test.each([
  ['orders', 5, -1, 'INVALID_REQUEST'],
  ['', -1, -1, 'INVALID_REQUEST'],
  [null, 5, -1, 'INVALID_REQUEST'],
  [null, -1, 5, 'INVALID_REQUEST'],
] as const)(
  'InitProducerId rejects transactional id %j, id %j and epoch %j with %s',
  async (transactionalId, id, epoch, error) => {
    const request = { transactionalId, transactionTimeoutMs: 1000, producerId: id, producerEpoch: epoch };
    const response = await harness.request(initProducerId, 5, request);
    expect(response).toMatchObject({ errorCode: code(error), producerId: -1, producerEpoch: -1 });
  },
);

test('DescribeProducers lists the producers that wrote to a partition', async () => {
  await create('produced');
  const query = async (partition: number, name = 'produced') => {
    const { topics } = await harness.request(describeProducers, 0, { topics: [{ name, partitionIndexes: [partition] }] });
    return topics[0]?.partitions[0];
  };
  expect(await query(0)).toEqual({ partitionIndex: 0, errorCode: 0, errorMessage: null, activeProducers: [] });
  await append('produced', ['a', 'b'], 0, { producerId: 71, producerEpoch: 2, baseSequence: 5 });
  await append('produced', ['c'], 0, { producerId: 72, producerEpoch: 0, baseSequence: 0 });
  await append('produced', ['d'], 0);
  const commonFields = { coordinatorEpoch: -1, currentTxnStartOffset: -1, lastTimestamp: 1000 };
  expect((await query(0))?.activeProducers).toEqual([
    { producerId: 72, producerEpoch: 0, lastSequence: 0, ...commonFields },
    { producerId: 71, producerEpoch: 2, lastSequence: 6, ...commonFields },
  ]);
  expect((await query(1))?.activeProducers).toEqual([]);
  const often = Array.from({ length: 1000 }, () => ({ name: 'produced', partitionIndexes: [0, 0] }));
  const once = await harness.request(describeProducers, 0, { topics: often });
  expect(once.topics.map(({ partitions }) => partitions.length)).toEqual([1]);
  // A client can use any 64-bit producer id, and that must not break the response.
  await append('produced', ['e'], 1, { producerId: 2n ** 62n, producerEpoch: 0, baseSequence: 0 });
  expect((await query(1))?.activeProducers).toMatchObject([{ producerId: Number.MAX_SAFE_INTEGER, lastSequence: 0 }]);
  for (const rejected of [await query(9), await query(0, 'absent')]) {
    expect(rejected).toMatchObject({ errorCode: code('UNKNOWN_TOPIC_OR_PARTITION'), activeProducers: [] });
  }
});

test('OffsetForLeaderEpoch returns the end of an epoch and checks the current one, in every version', async () => {
  await create('epochs');
  await append('epochs', ['a', 'b']);
  const now = harness.operations.routing.topic('epochs')?.partitions[0]?.leaderEpoch ?? -1;
  const query = async (leaderEpoch: number, currentLeaderEpoch = -1, version = 4, topic = 'epochs', partition = 0) => {
    const partitions = [{ partition, currentLeaderEpoch, leaderEpoch }];
    const { topics } = await harness.request(offsetForLeaderEpoch, version, { topics: [{ topic, partitions }] });
    const { errorCode, leaderEpoch: found, endOffset } = topics[0]?.partitions[0] ?? {};
    return [errorCode, found, endOffset];
  };
  for (const version of versionsOf(offsetForLeaderEpoch)) expect(await query(now, now, version)).toEqual([0, now, 2]);
  expect(await query(now)).toEqual([0, now, 2]);
  expect(await query(now + 1)).toEqual([0, -1, -1]);
  expect(await query(now, now + 1)).toEqual([code('UNKNOWN_LEADER_EPOCH'), -1, -1]);
  expect(await query(now, -1, 4, 'absent')).toEqual([code('UNKNOWN_TOPIC_OR_PARTITION'), -1, -1]);
  expect(await query(now, -1, 4, 'epochs', 9)).toEqual([code('UNKNOWN_TOPIC_OR_PARTITION'), -1, -1]);
  harness.close();
  harness = await KafkaHarness.open(data);
  await append('epochs', ['c']);
  const later = harness.operations.routing.topic('epochs')?.partitions[0]?.leaderEpoch ?? -1;
  expect(later).toBeGreaterThan(now);
  expect(await query(now)).toEqual([0, now, 2]);
  expect(await query(later)).toEqual([0, later, 3]);
  expect(await query(now, now)).toEqual([code('FENCED_LEADER_EPOCH'), -1, -1]);
});

test('ListOffsets resolves the special timestamps, and returns -1 for the tiered storage ones', async () => {
  await create('places');
  await append('places', ['a', 'b', 'c']);
  await remove('places', 1);
  const partitions = [-1, -2, -4, -5, -6].map((timestamp) => ({ partitionIndex: 0, timestamp }));
  const { topics } = await harness.request(listOffsets, 11, {
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name: 'places', partitions }],
  });
  const response = topics[0]?.partitions.map(({ errorCode, offset }) => [errorCode, offset]);
  expect(response).toEqual([3, 1, 1, -1, -1].map((offset) => [0, offset]));
});

test('ListOffsets rejects a special timestamp that the version does not support', async () => {
  await create('strange');
  await append('strange', ['a']);
  const query = async (version: number, timestamp: number) => {
    const requested = [{ name: 'strange', partitions: [{ partitionIndex: 0, timestamp }] }];
    const { topics } = await harness.request(listOffsets, version, { replicaId: -1, isolationLevel: 0, topics: requested });
    return topics[0]?.partitions[0]?.errorCode;
  };
  expect(await query(7, -3)).toBe(0);
  expect(await query(6, -3)).toBe(code('UNSUPPORTED_VERSION'));
  expect(await query(11, -7)).toBe(code('UNSUPPORTED_VERSION'));
});

test('DescribeLogDirs returns partition sizes and free space, in every version', async () => {
  await create('weighed');
  await append('weighed', ['x'.repeat(1000)], 1);
  const query = async (version: number, topics: readonly { topic: string; partitions: readonly number[] }[] | null) =>
    (await harness.request(describeLogDirs, version, { topics })).results;
  for (const version of versionsOf(describeLogDirs)) {
    const [result, ...others] = await query(version, [
      { topic: 'weighed', partitions: [1, 0, 9] },
      { topic: 'absent', partitions: [0] },
    ]);
    expect(others).toEqual([]);
    expect(result).toMatchObject({ errorCode: 0, logDir: data });
    expect(result?.topics.map(({ name }) => name)).toEqual(['weighed']);
    const [one, zero, ...rest] = result?.topics[0]?.partitions ?? [];
    expect(rest).toEqual([]);
    expect(one).toMatchObject({ partitionIndex: 1, offsetLag: 0, isFutureKey: false });
    expect(one?.partitionSize).toBeGreaterThan(1000);
    expect(zero).toMatchObject({ partitionIndex: 0, partitionSize: 0 });
    expect([result?.totalBytes, result?.usableBytes]).toEqual(version >= 4 ? [1000, 5] : [-1, -1]);
  }
  const names = [...harness.operations.routing.view.topics()].map(({ name }) => name).sort();
  expect((await query(4, null))[0]?.topics.map(({ name }) => name).sort()).toEqual(names);
  expect((await query(4, []))[0]?.topics).toEqual([]);
  harness.rejection = { error: 'storage-failed' };
  expect(await query(4, null)).toMatchObject([{ errorCode: code('KAFKA_STORAGE_ERROR'), topics: [] }]);
  harness.rejection = undefined;
});

test('DescribeLogDirs returns all partitions when there are more than it queries at once', async () => {
  const result = await harness.operations.commands.createTopic({ name: 'wide', partitions: 150, configs: {} }, false);
  expect(result.ok).toBe(true);
  const { results } = await harness.request(describeLogDirs, 4, { topics: null });
  const wide = results[0]?.topics.find(({ name }) => name === 'wide');
  expect(wide?.partitions.map(({ partitionIndex }) => partitionIndex)).toEqual(Array.from({ length: 150 }, (_, index) => index));
});

test('DescribeCluster describes the cluster in every version', async () => {
  for (const version of versionsOf(describeCluster)) {
    const response = await harness.request(describeCluster, version, {
      includeClusterAuthorizedOperations: version > 0,
      includeFencedBrokers: version > 1,
    });
    expect(response).toMatchObject({
      errorCode: 0,
      clusterId: harness.operations.routing.view.clusterId,
      controllerId: 1,
      brokers: [{ brokerId: 1, host: 'broker.example', port: 19092, rack: null, isFenced: false }],
      clusterAuthorizedOperations: version > 0 ? 8096 : -0x80000000,
    });
  }
  const query = async (endpointType: number) =>
    (
      await harness.request(describeCluster, 2, {
        includeClusterAuthorizedOperations: false,
        includeFencedBrokers: false,
        endpointType,
      })
    ).errorCode;
  expect(await query(2)).toBe(code('MISMATCHED_ENDPOINT_TYPE'));
  expect(await query(3)).toBe(code('UNSUPPORTED_ENDPOINT_TYPE'));
});

test('SASL requests return ILLEGAL_SASL_STATE on a listener without security', async () => {
  for (const version of versionsOf(saslHandshake)) {
    const response = await harness.request(saslHandshake, version, { mechanism: 'PLAIN' });
    expect(response).toEqual({ errorCode: code('ILLEGAL_SASL_STATE'), mechanisms: [] });
  }
  for (const version of versionsOf(saslAuthenticate)) {
    const response = await harness.request(saslAuthenticate, version, { authBytes: new Uint8Array([1]) });
    expect(response).toMatchObject({ errorCode: code('ILLEGAL_SASL_STATE') });
  }
});

test('ACL requests return SECURITY_DISABLED, like Kafka without an authorizer', async () => {
  const any = { operation: 1, permissionType: 1 };
  const filter = { ...any, resourceTypeFilter: 1, resourceNameFilter: null, principalFilter: null, hostFilter: null };
  const none = { errorCode: code('SECURITY_DISABLED') };
  for (const version of versionsOf(describeAcls)) {
    expect(await harness.request(describeAcls, version, filter)).toMatchObject({ ...none, resources: [] });
    expect(await harness.request(deleteAcls, version, { filters: [filter, filter] })).toMatchObject({
      filterResults: [none, none],
    });
    const creation = { ...any, resourceType: 2, resourceName: 'any', principal: 'User:any', host: '*' };
    expect(await harness.request(createAcls, version, { creations: [creation] })).toMatchObject({ results: [none] });
  }
});

test('ApiVersions advertises the supported APIs', async () => {
  const { apiKeys } = await harness.request(apiVersions, 4, { clientSoftwareName: 'test', clientSoftwareVersion: '1' });
  const keys = apiKeys.map(({ apiKey }) => apiKey);
  expect(keys).toEqual(
    expect.arrayContaining([3, 17, 18, 19, 20, 21, 22, 23, 29, 30, 31, 32, 33, 35, 36, 37, 44, 60, 61, 74, 75]),
  );
});

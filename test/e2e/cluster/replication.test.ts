import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { deleteRecords } from '@millrace/protocol/kafka/schema/topics';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';

// What the Rust simulation of replication cannot reach: the binding, real sockets and the TypeScript half of a shard. The
// tests share one cluster and run in order.

let cluster: KafkaCluster;
const largeSize = 5 << 20;

removeDirectoriesAfterwards();
afterAll(killAll);
beforeAll(async () => {
  cluster = await KafkaCluster.start();
  await cluster.createTopic('t', [1, 2, 3], { 'max.message.bytes': String(largeSize + 1000), 'min.insync.replicas': '3' });
});

async function append(valueSize: number) {
  const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value: new Uint8Array(valueSize) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: batch }] }];
  const { responses } = await cluster.request(1, produce, { acks: -1, timeoutMs: 30_000, topicData }, 9);
  return responses[0]?.partitionResponses[0];
}

test('a batch that is larger than a receive chunk is committed by all replicas, and the metrics count it', async () => {
  await eventually(async () => expect(await append(1)).toMatchObject({ errorCode: 0 }));
  expect(await append(largeSize)).toMatchObject({ errorCode: 0, baseOffset: 1 });
  const total = async (nodeId: number, name: string) => totalOf(name, await metricsOf(cluster.processes.node(nodeId).url));
  await eventually(async () => {
    expect(await total(1, 'millrace_replication_sent_batches_total')).toBe(4);
    expect(await total(2, 'millrace_replication_received_bytes_total')).toBeGreaterThan(largeSize);
  });
});

test('records stay deleted when the leader dies as soon as it has responded to DeleteRecords', async () => {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }];
  const deleted = await cluster.request(1, deleteRecords, { topics, timeoutMs: 30_000 });
  await cluster.kill(1);
  expect(deleted.topics[0]?.partitions[0]).toMatchObject({ errorCode: 0, lowWatermark: 1 });
  await eventually(async () => expect([2, 3]).toContain((await cluster.partitionOf('t'))?.leaderId));
  const leader = (await cluster.partitionOf('t'))?.leaderId ?? 0;
  const earliest = { replicaId: -1, topics: [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: -2 }] }] };
  await eventually(async () => {
    const { topics } = await cluster.request(leader, listOffsets, earliest);
    expect(topics[0]?.partitions[0]).toMatchObject({ errorCode: 0, offset: 1 });
  });
});

import * as sdk from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { createTopic, type Durability, type MillraceNode } from '../harness/node.js';
import { batchOf } from '../load/batches.js';
import { KafkaConnection } from '../load/kafka/connection.js';
import { createTopic as createKafkaTopic } from '../load/kafka/topics.js';

/** A workload sends each request only after the previous response, so its counts do not depend on speed. */
export interface Workload {
  readonly name: string;
  /** Returns the number of batches and batch bytes that passed through the node. */
  readonly run: (node: MillraceNode) => Promise<WorkDone>;
}

export interface WorkDone {
  readonly batches: number;
  readonly bytes: number;
}

const recordSize = 100;
const timeoutMs = 30_000;

function produceByKafka(name: string, durability: Durability, records: number, batches: number): Workload {
  return {
    name,
    run: async (node) => {
      const topic = name.replaceAll(' ', '-');
      await createKafkaTopic(node.kafka, { name: topic, partitions: 1, configs: { durability } });
      const client = await KafkaConnection.open(node.kafka);
      const batch = batchOf(records, recordSize);
      for (let index = 0; index < batches; index++) {
        const topicData = [{ name: topic, partitionData: [{ index: 0, records: batch }] }];
        const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs, topicData });
        if (responses[0]?.partitionResponses[0]?.errorCode !== 0) throw new Error(`${name}: a batch was rejected`);
      }
      client.close();
      return { batches, bytes: batches * batch.length };
    },
  };
}

/** Reads what another workload wrote, one fetch at a time. */
function fetchByKafka(name: string, from: string, records: number): Workload {
  return {
    name,
    run: async (node) => {
      const client = await KafkaConnection.open(node.kafka);
      const batch = batchOf(records, recordSize);
      let [batches, bytes] = [0, 0];
      for (;;) {
        const partitions = [{ partition: 0, fetchOffset: batches * records, partitionMaxBytes: 1 << 20 }];
        const topics = [{ topic: from.replaceAll(' ', '-'), partitions }];
        const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20, topics, forgottenTopicsData: [], rackId: '' };
        const { responses } = await client.request(fetchApi, 11, request);
        const size = responses[0]?.partitions[0]?.records?.length ?? 0;
        if (size === 0) break;
        batches += size / batch.length;
        bytes += size;
      }
      client.close();
      return { batches, bytes };
    },
  };
}

/** Fetches through the SDK, one batch per request, so that the node's JavaScript handles every batch. */
function fetchByWebSocket(name: string, from: string, records: number, batches: number): Workload {
  return {
    name,
    run: async (node) => {
      const client = await sdk.connect(node.address);
      const topic = from.replaceAll(' ', '-');
      for (let index = 0; index < batches; index++) {
        const { next } = await lowLevel.fetch(client, { topic, partition: 0, offset: index * records, maxBytes: 1 });
        if (next.offset !== (index + 1) * records) throw new Error(`${name}: no batch at ${index * records}`);
      }
      await client.close();
      return { batches, bytes: batches * batchOf(records, recordSize).length };
    },
  };
}

/** Produces through the SDK, one batch per request. */
function produceByWebSocket(name: string, durability: Durability, records: number, batches: number): Workload {
  return {
    name,
    run: async (node) => {
      const topic = name.replaceAll(' ', '-');
      await createTopic(node, topic, durability);
      const client = await sdk.connect(node.address);
      const producer = client.producer();
      await producer.partitionCount(topic);
      const [timestamp, value] = [Date.now(), new Uint8Array(recordSize)];
      let bytes = 0;
      for (let index = 0; index < batches; index++) {
        const batch = new BatchWriter();
        for (let record = 0; record < records; record++) batch.append(timestamp, null, value);
        bytes += batch.size;
        producer.writeBatch(topic, 0, batch);
        await producer.flush();
      }
      await client.close();
      return { batches, bytes };
    },
  };
}

/** Publishes through the SDK to a subscriber that receives each record before the next is sent. */
function publishByWebSocket(name: string, count: number): Workload {
  return {
    name,
    run: async (node) => {
      const topic = name.replaceAll(' ', '-');
      await createTopic(node, topic, 'buffered');
      const [sender, reader] = [await sdk.connect(node.address), await sdk.connect(node.address)];
      const producer = sender.producer({ lingerMs: 0 });
      const arrivals = reader.consumer({ topics: [topic], from: 'beginning' })[Symbol.asyncIterator]();
      const value = new Uint8Array(recordSize);
      for (let index = 0; index < count; index++) {
        await producer.send({ topic, value });
        await arrivals.next();
      }
      await Promise.all([sender.close(), reader.close()]);
      return { batches: count, bytes: count * batchOf(1, recordSize).length };
    },
  };
}

const recordsPerFullBatch = 600;

const fullBatchCount = 400;

/** The order matters: some workloads read what the first one wrote. */
export const workloads: readonly Workload[] = [
  produceByKafka('produce full batches', 'fsync', recordsPerFullBatch, fullBatchCount),
  produceByKafka('produce single records', 'buffered', 1, 2000),
  fetchByKafka('fetch full batches', 'produce full batches', recordsPerFullBatch),
  fetchByWebSocket('fetch single batches', 'produce full batches', recordsPerFullBatch, fullBatchCount),
  publishByWebSocket('publish single records', 2000),
  produceByWebSocket('produce full batches by WebSocket', 'buffered', recordsPerFullBatch, fullBatchCount),
];

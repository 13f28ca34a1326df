import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { sleep } from '../../harness/scenario.js';
import type { KafkaBroker } from '../../peers/kafka.js';
import { batchOf } from '../batches.js';
import { KafkaConnection } from './connection.js';
import { createTopic } from './topics.js';
import { synced } from './variant.js';

const topic = 'first';
/** A Produce version that both brokers support. */
const version = 9;
const timeoutMs = 30_000;
/**
 * UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE and NOT_LEADER_OR_FOLLOWER: the broker is up, but its partitions are not
 * ready yet.
 */
const retriableErrors = new Set([3, 5, 6]);
const retryDelayMs = 5;

/**
 * Returns the seconds from a freshly started broker's exec to its first durable acknowledgement. Formatting a new directory
 * with Kafka's storage tool happens earlier and is not counted.
 */
export async function secondsToAck({ address, readyMs }: KafkaBroker): Promise<number> {
  const startTime = performance.now();
  await createTopic(address, { name: topic, partitions: 1, configs: synced });
  const connection = await KafkaConnection.open(address);
  while (retriableErrors.has(await produceOne(connection))) await sleep(retryDelayMs);
  connection.close();
  return (readyMs + performance.now() - startTime) / 1000;
}

async function produceOne(connection: KafkaConnection): Promise<number> {
  const topicData = [{ name: topic, partitionData: [{ index: 0, records: batchOf(1, 12) }] }];
  const { responses } = await connection.request(produce, version, { acks: -1, timeoutMs, topicData });
  const errorCode = responses[0]?.partitionResponses[0]?.errorCode;
  if (errorCode !== undefined && (errorCode === 0 || retriableErrors.has(errorCode))) return errorCode;
  throw new Error(`the first record was rejected with error code ${errorCode}`);
}

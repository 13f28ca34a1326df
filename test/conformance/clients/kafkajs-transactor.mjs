import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { respondToAll } from './lines.mjs';

// The kafkajs driver for test/support/transactions/transactors.mjs. Arguments: the directory where kafkajs is installed, and
// the broker addresses.

const [home = '', addresses = ''] = process.argv.slice(2);
const { Kafka, logLevel, Partitioners } = createRequire(join(home, 'package.json'))('kafkajs');

const retry = { initialRetryTime: 50, maxRetryTime: 400, retries: 50 };
const kafka = new Kafka({ brokers: addresses.split(','), logLevel: logLevel.NOTHING, retry });
const admin = kafka.admin();

/** @type {any} */
let producer;
/** @type {any} */
let transaction;
/** @type {any} */
let reader;
/** @type {object[]} */
let records = [];

await respondToAll({
  async init({ id, timeoutMs }) {
    await producer?.disconnect();
    const createPartitioner = Partitioners.DefaultPartitioner;
    producer = kafka.producer({ transactionalId: id, transactionTimeout: timeoutMs, createPartitioner, retry });
    await producer.connect();
    // kafkajs sends InitProducerId only with its first transaction.
    await (await producer.transaction()).abort();
  },
  async begin() {
    transaction = await producer.transaction();
  },
  commit: () => transaction.commit(),
  abort: () => transaction.abort(),
  async send({ writes }) {
    const topicMessages = writes.map((/** @type {any} */ { topic, ...message }) => ({ topic, messages: [message] }));
    await transaction.sendBatch({ topicMessages });
  },
  sendOffset: ({ group, topic, offset }) =>
    transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic, partitions: [{ partition: 0, offset: `${offset}` }] }] }),
  /** kafkajs cannot ask for stable offsets, so this may lag behind a commit. */
  async committed({ group, topic }) {
    await admin.connect();
    const [{ partitions }] = await admin.fetchOffsets({ groupId: group, topics: [topic] });
    return Number(partitions.find((/** @type {any} */ { partition }) => partition === 0).offset);
  },
  async assign({ topic, isolation }) {
    await reader?.disconnect();
    const own = /** @type {object[]} */ ([]);
    records = own;
    const readUncommitted = isolation === 'read_uncommitted';
    reader = kafka.consumer({ groupId: `reader-${Math.random()}`, readUncommitted, maxWaitTimeInMs: 100, retry });
    await reader.connect();
    await reader.subscribe({ topic, fromBeginning: true });
    await reader.run({
      eachMessage: async (/** @type {any} */ { partition, message }) =>
        own.push({ partition, offset: Number(message.offset), value: message.value.toString() }),
    });
  },
  poll: () => sleep(10).then(() => records.splice(0)),
});

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

// Tests unusual journal sizes.

removeDirectoriesAfterwards();
afterEach(killAll);

const MiB = 1 << 20;

/** Produces one record of `size` bytes and returns the partition's response. */
async function produceOfSize(kafka: KafkaSocket, size: number) {
  const partitionData = [{ index: 0, records: batchOf(['x'.repeat(size)]) }];
  const { responses } = await kafka.request(produce, 9, {
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name: 'large', partitionData }],
  });
  return responses[0]?.partitionResponses[0];
}

test('a batch larger than the journal is rejected with a message and does not block later batches', async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--journal', '8MiB']);
  const client = await connect(node.gateway);
  await client.admin.createTopic('large', { partitions: 1, configs: { 'max.message.bytes': String(16 * MiB) } });
  const kafka = await KafkaSocket.open(node.kafka);
  const rejection = {
    errorCode: kafkaErrors.MESSAGE_TOO_LARGE.code,
    errorMessage: expect.stringMatching(/maximum for this node, 83\d{5} bytes$/),
  };
  expect(await produceOfSize(kafka, 9 * MiB)).toMatchObject(rejection);
  expect(await produceOfSize(kafka, 7 * MiB)).toMatchObject({ errorCode: 0, baseOffset: 0 });
  expect((await client.producer().send({ topic: 'large', value: 'small' })).offset).toBe(1);
  kafka.close();
  await client.close();
  const warnings = node.log
    .map((line) => JSON.parse(line))
    .filter(({ msg }) => msg.startsWith('the journal is too small for a batch'));
  expect(warnings).toMatchObject([{ level: 40, journal: 8 * MiB, messageSizeMax: 16 * MiB }]);
  expect(await node.kill('SIGTERM')).toBe(0);
});

test('a journal grows to its configured size, rounded down to whole blocks', async () => {
  // The size is not a multiple of the block size.
  const options = ['--journal', '3000000', '--message-size-max', '1MiB'];
  const data = join(await newDirectory(), 'data');
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  await client.admin.createTopic('large', { partitions: 1 });
  const producer = client.producer();
  const value = 'x'.repeat(900_000);
  // Only the journal of the partition's shard grows, and only while its checkpoints lag.
  const sizeAfterBurst = async () => {
    await Promise.all(Array.from({ length: 24 }, () => producer.send({ topic: 'large', value })));
    return Math.max(...readdirSync(join(data, 'journal')).map((name) => statSync(join(data, 'journal', name)).size));
  };
  const configured = Math.floor(3_000_000 / 4096) * 4096;
  await expect.poll(sizeAfterBurst, { timeout: 20_000 }).toBe(configured);
  expect(await sizeAfterBurst()).toBe(configured);
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});

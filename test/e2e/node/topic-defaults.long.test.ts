import { join } from 'node:path';
import { connect } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

// Tests the node's default topic settings, from the command line down to the log.

removeDirectoriesAfterwards();
afterEach(killAll);

const options = ['--journal', '1MiB'];

async function codeOfProduce(kafka: string, name: string, size: number): Promise<number | undefined> {
  const client = await KafkaSocket.open(kafka);
  const partitionData = [{ index: 0, records: batchOf(['x'.repeat(size)]) }];
  const { responses } = await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData: [{ name, partitionData }] });
  client.close();
  return responses[0]?.partitionResponses[0]?.errorCode;
}

test('changed defaults apply to existing topics that do not override them', async () => {
  const data = join(await newDirectory(), 'data');
  const first = await startNode(data, options);
  const client = await connect(first.gateway);
  await client.producer().send({ topic: 'silent', value: 'made by producing' });
  await client.admin.createTopic('own', { partitions: 1, configs: { 'max.message.bytes': '5000' } });
  await client.close();
  expect(await codeOfProduce(first.kafka, 'silent', 3000)).toBe(0);
  expect(await first.kill('SIGTERM')).toBe(0);

  const second = await startNode(data, [...options, '--message-max-bytes', '2000', '--log-retention-hours', '3']);
  expect(await codeOfProduce(second.kafka, 'silent', 1000)).toBe(0);
  expect(await codeOfProduce(second.kafka, 'silent', 3000)).toBe(kafkaErrors.MESSAGE_TOO_LARGE.code);
  expect(await codeOfProduce(second.kafka, 'own', 3000)).toBe(0);
  const described = await commandsAt(second.gateway).run(['topic', 'describe', 'silent']);
  expect(described.stdout).toMatch(/max\.message\.bytes +2000 +node/);
  expect(described.stdout).toMatch(/retention\.ms +10800000 +node/);
  expect(await second.kill('SIGKILL')).toBeNull();

  const third = await startNode(data, options);
  expect(await codeOfProduce(third.kafka, 'silent', 3000)).toBe(0);
  expect(await third.kill('SIGTERM')).toBe(0);
});

test('warns when the default replication factor cannot be met, and when the offsets topic cannot be created', async () => {
  const settings = ['--default-replication-factor', '3', '--partitions-max', '1'];
  const node = await startNode(join(await newDirectory(), 'data'), [...options, ...settings]);
  const client = await KafkaSocket.open(node.kafka);
  const find = () => client.request(findCoordinator, 4, { keyType: 0, coordinatorKeys: ['g'] });
  await find();
  await find();
  client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  const warnings = node.log.map((line) => JSON.parse(line)).filter(({ level }) => level === 40);
  const messages = warnings.map(({ msg }) => msg).filter((text) => /replication|consumer group/.test(text));
  expect(messages).toEqual([
    expect.stringMatching(/^default\.replication\.factor/),
    expect.stringMatching(/^consumer groups are unavailable/),
  ]);
});

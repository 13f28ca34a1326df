import { type Client, connect, text } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { abortMarkerAt, emptyBatchAt } from '@millrace/protocol/records/batches';
import { attributeBits } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { eagerCleaner, eagerCompaction, patience } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchAt, comparable, ImportedLog, produceByKafka } from '../../support/imports.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

let client: Client;
let kafka: KafkaSocket;
const far = 2 ** 45;

removeDirectoriesAfterwards();
beforeAll(async () => {
  const node = await startNode(await newDirectory(), [...smallInternalTopics, ...eagerCleaner]);
  client = await connect(node.url);
  kafka = await KafkaSocket.open(node.kafka);
});
afterAll(async () => {
  kafka?.close();
  await client?.destroy();
  killAll();
});

async function readOnlyLog(topic: string, configs = {}): Promise<ImportedLog> {
  await client.admin.createTopic(topic, { partitions: 1, configs: { 'read.only': 'true', ...configs } });
  return new ImportedLog(client, topic);
}

test("imported batches keep their offsets and bytes, whatever the topic's rules", async () => {
  const rules = { 'max.message.bytes': '10', 'compression.type': 'gzip', 'message.timestamp.type': 'LogAppendTime' };
  const log = await readOnlyLog('bytes', rules);
  const small = Array.from({ length: 2000 }, (_, index) =>
    batchAt(far + index, 'v', { attributes: attributeBits.logAppendTime }),
  );
  const oversize = [batchAt(far + 3000, 'x'.repeat(9 << 20)), emptyBatchAt(2 * far)];
  expect(await Promise.all([log.import(0, small), log.import(far + 2000, oversize)])).toEqual([far + 2000, 2 * far + 1]);
  expect((await log.stored()) === comparable([...small, ...oversize])).toBe(true);
});

test('a live consumer and a reader pass gaps and empty batches', async () => {
  const log = await readOnlyLog('gaps');
  await log.import(0, [emptyBatchAt(far - 1)]);
  await client.admin.deleteRecords('gaps', 0, far);
  await log.import(far, [batchAt(far + 5, 'a')]);
  const seen: string[] = [];
  for await (const { offset, value } of client.consumer({
    topics: ['gaps'],
    from: 'beginning',
    valueDeserializer: text.deserialize,
  })) {
    seen.push(`${offset}:${value}`);
    if (value === 'c') break;
    if (value === 'a') await log.import(far + 6, [batchAt(far + 9, 'b'), emptyBatchAt(far + 20), batchAt(2 * far, 'c')]);
  }
  await log.import(2 * far + 1, [emptyBatchAt(3 * far)]);
  expect(seen).toEqual([`${far + 5}:a`, `${far + 9}:b`, `${2 * far}:c`]);
  expect(await log.records()).toEqual(seen);
  const below = client.admin.fetchBatches({ topic: 'gaps', partition: 0, offset: 0 });
  await expect(below).rejects.toMatchObject({ code: 'offset-out-of-range' });
});

test('an import stores nothing at another log end or topic ID, and nothing from an invalid batch on', async () => {
  const log = await readOnlyLog('invalid');
  await expect(log.import(1, [batchAt(1, 'a')])).rejects.toMatchObject({ code: 'offset-conflict' });
  const stale = { topic: 'invalid', topicId: '1'.repeat(32), partition: 0, expectedEndOffset: 0, batches: batchAt(0, 'a') };
  await expect(client.admin.importBatches(stale)).rejects.toMatchObject({ code: 'stale-topic-id' });
  const corrupt = [batchAt(0, 'a'), batchAt(1, 'b').fill(7, -2), batchAt(2, 'c')];
  await expect(log.import(0, corrupt)).rejects.toMatchObject({ code: 'corrupt-batch' });
  await expect(log.import(1, [batchAt(1, 'b').subarray(0, 65)])).rejects.toMatchObject({ code: 'corrupt-batch' });
  await expect(log.import(1, [batchAt(0, 'b')])).rejects.toMatchObject({ code: 'invalid-batch' });
  await log.import(1, [batchAt(1, 'd')]);
  expect(await log.records()).toEqual(['0:a', '1:d']);
});

test('read.only switches between producers and imports, and an imported producer ID does not affect a local one', async () => {
  const log = await readOnlyLog('switch');
  const first = batchAt(0, 'a', { producerId: 7n, producerEpoch: 0, baseSequence: 0 });
  await log.import(0, [first]);
  await expect(client.producer().send({ topic: 'switch', value: 'no' })).rejects.toMatchObject({ code: 'read-only-topic' });
  await client.admin.alterTopicConfigs('switch', { 'read.only': null });
  await expect(log.import(1, [batchAt(1, 'no')])).rejects.toMatchObject({ code: 'policy-violation' });
  expect(await produceByKafka(kafka, 'switch', first)).toMatchObject({ errorCode: 0, baseOffset: 1 });
  expect(await produceByKafka(kafka, 'switch', first)).toMatchObject({ errorCode: 0, baseOffset: 1 });
  await client.admin.alterTopicConfigs('switch', { 'read.only': 'true' });
  expect(await produceByKafka(kafka, 'switch', batchAt(0, 'no'))).toMatchObject({ errorCode: kafkaErrors.POLICY_VIOLATION.code });
  expect(await log.import(2, [batchAt(2, 'b')])).toBe(3);
});

test('an imported transaction holds committed readers back until its marker is imported', async () => {
  const log = await readOnlyLog('open');
  const inTransaction = { producerId: 0n, producerEpoch: 3, baseSequence: 0, attributes: attributeBits.transactional };
  await log.import(0, [batchAt(0, 'a'), batchAt(4, 'aborted', inTransaction), batchAt(5, 'b')]);
  expect(await log.records('read_committed')).toEqual(['0:a']);
  expect(await client.admin.listOpenTransactions('open', 0)).toEqual([{ producerId: 0, producerEpoch: 3, firstOffset: 4 }]);
  expect(await client.admin.listTransactions()).toEqual([]);
  await log.import(6, [abortMarkerAt(6, 0, 3)]);
  expect(await log.records('read_committed')).toEqual(['0:a', '5:b']);
  expect(await client.admin.listOpenTransactions('open', 0)).toEqual([]);
});

test('a transaction that its importer left open can be aborted as a hanging one', async () => {
  const log = await readOnlyLog('left');
  const inTransaction = { producerId: 900_000n, producerEpoch: 3, baseSequence: 0, attributes: attributeBits.transactional };
  await log.import(0, [batchAt(0, 'aborted', inTransaction), batchAt(1, 'a')]);
  await client.admin.alterTopicConfigs('left', { 'read.only': null });
  await client.admin.abortTransaction({ topic: 'left', partition: 0, firstOffset: 0 });
  expect(await log.records('read_committed')).toEqual(['1:a']);
});

test('a local transaction that wrote before the topic became read-only still commits', async () => {
  await client.admin.createTopic('frozen', { partitions: 1 });
  await client.producer({ transactionalId: 'frozen' }).transaction(async (transaction) => {
    await transaction.send({ topic: 'frozen', value: 'a' });
    await client.admin.alterTopicConfigs('frozen', { 'read.only': 'true' });
  });
  await expect.poll(() => new ImportedLog(client, 'frozen').records('read_committed'), patience).toEqual(['0:a']);
});

test('compaction of an imported log removes aborted and superseded records, across any gap', async () => {
  const log = await readOnlyLog('compacted', { ...eagerCompaction, 'max.compaction.lag.ms': '50' });
  const key = Buffer.from('k');
  const inTransaction = { key, producerId: 1n, producerEpoch: 0, baseSequence: 0, attributes: attributeBits.transactional };
  await log.import(0, [emptyBatchAt(2), batchAt(5, 'old', { key }), batchAt(far, 'new', { key })]);
  await log.import(far + 1, [batchAt(far + 3, 'aborted', inTransaction), abortMarkerAt(2 * far, 1, 0), emptyBatchAt(3 * far)]);
  await expect.poll(() => log.records('read_uncommitted'), patience).toEqual([`${far}:new`]);
});

test('a search by time and a queue pass gaps and empty batches', async () => {
  const log = await readOnlyLog('queued');
  await log.import(0, [emptyBatchAt(7), batchAt(far, 'a'), emptyBatchAt(far + 9), batchAt(2 * far, 'b')]);
  expect(await client.admin.listOffsets('queued', { time: 1 })).toMatchObject([{ offset: far }]);
  const offsets: number[] = [];
  for await (const record of client.queue({ group: 'queued', topics: ['queued'], from: 'beginning' })) {
    await record.acknowledge();
    if (offsets.push(record.offset) === 2) break;
  }
  expect(offsets).toEqual([far, 2 * far]);
});

test('an import cannot open more than 4096 transactions, but can still continue and end them', async () => {
  const log = await readOnlyLog('many');
  const common = { producerEpoch: 0, baseSequence: 0, attributes: attributeBits.transactional };
  const write = (offset: number, producerId: number) => batchAt(offset, 'v', { ...common, producerId: BigInt(producerId) });
  const tooMany = Array.from({ length: 4097 }, (_, index) => write(index, index));
  await expect(log.import(0, tooMany)).rejects.toThrow('already has 4096 open transactions');
  expect(await log.import(4096, [write(4096, 0), abortMarkerAt(4097, 0, 0), write(4098, 4096)])).toBe(4099);
});

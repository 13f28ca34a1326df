import { type Client, connect } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { abortMarkerAt } from '@millrace/protocol/records/batches';
import { attributeBits } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt, runCommand } from '../../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchAt, comparable, ImportedLog, produceByKafka } from '../../support/imports.js';
import { eventually, KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';
import { RegistryRest } from '../../support/registry/rest.js';
import { expectValidationOnEveryPath, validatedConfigs, withSchemaId } from '../../support/registry/schema-validation.js';
import { smallInternalTopics } from '../../support/transactions.js';

// Node 1 is every topic's preferred leader. The tests share one cluster and run in order.

let cluster: KafkaCluster;
let clients: Client[] = [];
const readOnly = { 'read.only': 'true' };
const far = 2 ** 45;
const clientOf = (nodeId: number) => clients[nodeId - 1] as Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  cluster = await KafkaCluster.start(smallInternalTopics);
  clients = await Promise.all(cluster.processes.gateways.map((gateway) => connect(gateway)));
}, 120_000);
afterAll(async () => {
  await Promise.all(clients.map((client) => client.destroy()));
  killAll();
});

test('of three imports at the same log end through three nodes, exactly one is stored, and whole', async () => {
  await cluster.createTopic('rivals', [1, 2, 3], readOnly);
  const winners: Uint8Array[] = [];
  for (let end = 0; end < 300; end += 6) {
    const attempts = clients.map((client) => {
      const batches = [0, 1, 5].map((delta) => batchAt(end + delta, `node ${client.nodeId}`));
      return new ImportedLog(client, 'rivals').import(end, batches).then(() => winners.push(...batches));
    });
    const rejected = (await Promise.allSettled(attempts)).filter(({ status }) => status === 'rejected');
    expect(rejected).toMatchObject(Array(2).fill({ reason: { code: 'offset-conflict' } }));
  }
  expect(await new ImportedLog(clientOf(2), 'rivals').stored()).toBe(comparable(winners));
});

test('the leader validates the schema IDs of forwarded batches, and notices a deletion on another node', async () => {
  await cluster.createTopic('validated', [1, 2, 3], validatedConfigs);
  const id = await expectValidationOnEveryPath(cluster.processes.node(2).url, clientOf(3), cluster.socket(1));
  const registry = new RegistryRest(cluster.processes.node(3).url);
  await registry.ok('DELETE /subjects/validated-value');
  await registry.ok('DELETE /subjects/validated-value?permanent=true');
  const send = () => produceByKafka(cluster.socket(1), 'validated', batchAt(0, withSchemaId(id)));
  await expect.poll(send, untilSettled).toMatchObject({ errorCode: kafkaErrors.INVALID_RECORD.code });
});

test('an imported log survives a failover and a lost disk, and its producer IDs never affect a local producer', async () => {
  await cluster.createTopic('copy', [1, 2, 3], readOnly);
  const { admin } = clientOf(3);
  const log = new ImportedLog(clientOf(3), 'copy');
  const producer = { producerId: 7n, producerEpoch: 0, baseSequence: 0 };
  const inTransaction = { ...producer, producerEpoch: 5, attributes: attributeBits.transactional };
  const batches = [batchAt(far, 'a', producer), batchAt(2 * far, 'aborted', inTransaction)];
  const end = await log.import(0, batches);

  await cluster.kill(1);
  await eventually(async () => expect(await log.stored()).toBe(comparable(batches)));
  expect(await admin.listOpenTransactions('copy', 0)).toEqual([{ producerId: 7, producerEpoch: 5, firstOffset: 2 * far }]);
  await log.import(end, [abortMarkerAt(end + 9, 7, 5)]);
  await admin.alterTopicConfigs('copy', { 'read.only': null });
  const expectStoredOnce = async (leader: number) => {
    const send = () => produceByKafka(cluster.socket(leader), 'copy', batchAt(0, 'b', producer));
    await expect.poll(send, untilSettled).toMatchObject({ errorCode: 0, baseOffset: end + 10 });
    expect(await log.records('read_committed')).toEqual([`${far}:a`, `${end + 10}:b`]);
  };
  await expectStoredOnce((await cluster.partitionOf('copy', 3))?.leaderId ?? 0);

  cluster.processes.wipe(1);
  await cluster.restart(1);
  await cluster.untilPartition('copy', { isrNodes: expect.arrayContaining([1, 2, 3]) });
  await admin.electLeaders();
  await cluster.untilPartition('copy', { leaderId: 1 });
  await expectStoredOnce(1);
});

test('neither the scrub nor an offline check takes imported gaps for damage', async () => {
  await commandsAt(cluster.processes.node(2).gateway).out(['cluster', 'scrub', '--start', '--wait']);
  await cluster.kill(3, 'SIGTERM');
  expect(await runCommand(['log', 'verify', cluster.processes.dataOf(3)])).toMatchObject({ status: 0 });
});

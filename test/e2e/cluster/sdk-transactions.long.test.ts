import { execFileSync } from 'node:child_process';
import { connect, TransactionAbortedError, text } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { holdOpen, smallInternalTopics } from '../../support/transactions.js';
import { coordinatorOf, Ledger } from './ledger.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 60_000 };

test("every commit succeeds exactly once while the coordinator or the client's node is killed at different moments of it", {
  timeout: 220_000,
}, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: smallInternalTopics });
  const client = await connect(cluster.gateways);
  const ledger = await Ledger.create(client, 'ledger');
  await ledger.transfer();
  for (const [round, delayMs] of [0, 1, 2, 4, 8, 16].entries()) {
    const nodeId = round % 3 === 2 ? (client.nodeId ?? 1) : await coordinatorOf(client, 'ledger');
    let isDead = false;
    const kill = async () => {
      await cluster.node(nodeId).kill('SIGKILL');
      isDead = true;
    };
    await ledger.transfer(() => setTimeout(kill, delayMs));
    while (!isDead) await ledger.transfer();
    await ledger.transfer();
    await cluster.start(nodeId);
    await expect.poll(async () => (await client.admin.describeCluster()).unhealthy, patience).toEqual([]);
  }
  await ledger.verify();
  await expect.poll(() => client.admin.listTransactions(), patience).toEqual([]);
  await client.close();
});

test('a producer that was frozen until the coordinator timed its transaction out is not fenced', async () => {
  const node = await startNode(await newDirectory(), smallInternalTopics);
  const client = await connect(node.gateway);
  const producer = client.producer({ transactionalId: 'frozen', transactionTimeoutMs: 2000 });
  const frozen = producer.transaction(async (tx) => {
    await tx.send({ topic: 't', value: 'late' });
    // This blocks the thread, so the commit is sent before the SDK's own timer can fire.
    const wait = `until curl -s ${node.url}/api/v1/transactions/frozen | grep CompleteAbort; do sleep 0.2; done`;
    execFileSync('sh', ['-c', wait], patience);
  });
  await expect(frozen).rejects.toBeInstanceOf(TransactionAbortedError);
  await expect(frozen).rejects.toMatchObject({ retriable: true, cause: { code: 'producer-fenced' } });
  await producer.transaction((tx) => tx.send({ topic: 't', value: 'in time' }));
  const { records } = await fetch(client, { topic: 't', partition: 0, offset: 0, valueDeserializer: text.deserialize });
  expect([...records]).toMatchObject([{ value: 'in time' }]);
  await client.close();
});

test('after its coordinator has lost its data, a transaction is listed as hanging, and the printed command aborts it', {
  timeout: 120_000,
}, async () => {
  const options = ['--transaction-state-log-num-partitions', '1', '--transaction-state-log-replication-factor', '1'];
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  const client = await connect(cluster.gateways, { closeTimeoutMs: 0 });
  const cli = commandsAt(cluster.gateways.join(','));
  await holdOpen(client.producer({ transactionalId: 'lost', transactionTimeoutMs: 600_000 }), [{ topic: 't', value: 'open' }]);
  await client.producer().send({ topic: 't', value: 'behind' });
  const coordinator = await coordinatorOf(client, 'lost');
  await cluster.node(coordinator).kill('SIGKILL');
  const states = async () => (await client.admin.listTransactions()).map(({ state }) => state);
  await expect.poll(states, patience).toEqual(['Unknown']);

  cluster.wipe(coordinator);
  await cluster.start(coordinator);
  await client.admin.electLeaders({ type: 'unclean' });
  await expect.poll(states, patience).toEqual(['Hanging']);
  const listed = await cli.out(['txn', 'list', '--hanging']);
  expect(listed).toMatch(/\n- +Hanging .* 1 +2\n/);
  const [, command = ''] = /millrace (txn abort .*)/.exec(listed) ?? [];
  expect(await cli.out(command.split(' '))).toBe('aborted the hanging transaction at offset 0 of t-0\n');
  expect(await cli.out(['consume', 't', '--from', 'beginning', '--max', '1'])).toBe('behind\n');
  expect(await states()).toEqual([]);
  await client.destroy();
});

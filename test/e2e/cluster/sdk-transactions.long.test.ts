import { afterAll, expect, test } from 'vitest';
import { connect } from '../../../ts/sdk/node/index.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';
import { coordinatorOf, Ledger } from './ledger.js';

removeDirectoriesAfterwards();
afterAll(killAll);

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
    await expect.poll(async () => (await client.admin.describeCluster()).unhealthy, { timeout: 60_000 }).toEqual([]);
  }
  await ledger.verify();
  await expect.poll(() => client.admin.listTransactions(), { timeout: 20_000 }).toEqual([]);
  await client.close();
});
